"""The addresses and names of the programs that the reader knows. They are the same on all of Solana's networks."""

SYSTEM = "11111111111111111111111111111111"
COMPUTE_BUDGET = "ComputeBudget111111111111111111111111111111"
TOKEN = "TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA"  # noqa: S105
TOKEN_2022 = "TokenzQdBNbLqP5VEhdkAS6EPFLC1PHnBqCXEpPxuEb"  # noqa: S105
ASSOCIATED_TOKEN = "ATokenGPvbdGVxr1b2hvZbsiqW5xWH25efTNsLJA8knL"  # noqa: S105
MEMO = "MemoSq4gqABAXKb96qnH8TysNcWxMyWCqXgDLGmfcHr"
MEMO_1 = "Memo1UhkJRfHyvLMcVucJwxXeuD728EqVDDwQDxFMNo"

TOKEN_PROGRAMS = (TOKEN, TOKEN_2022)
# The mints of wrapped SOL. Closing one of their accounts turns its tokens into SOL.
WRAPPED_SOL = {
    TOKEN: "So11111111111111111111111111111111111111112",
    TOKEN_2022: "9pan9bMn5HatX4EJdBwg9VgCa7Uz5HL8N1m5D3NdXejP",
}
# The runtime itself verifies the signatures in their data, and charges for each.
PRECOMPILES = {
    "Ed25519SigVerify111111111111111111111111111": "Ed25519",
    "KeccakSecp256k11111111111111111111111111111": "Secp256k1",
    "Secp256r1SigVerify1111111111111111111111111": "Secp256r1",
}
KNOWN_PROGRAMS = {
    SYSTEM: "System",
    COMPUTE_BUDGET: "Compute Budget",
    TOKEN: "Token",
    TOKEN_2022: "Token-2022",
    ASSOCIATED_TOKEN: "Associated Token Account",
    MEMO: "Memo",
    MEMO_1: "Memo",
    **PRECOMPILES,
}
