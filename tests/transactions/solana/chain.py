"""Solana's runtime in this process (LiteSVM), with funded accounts and a mint of each token program."""

from collections import Counter

from solders.account import Account
from solders.litesvm import LiteSVM
from solders.message import from_bytes_versioned
from solders.signature import Signature
from solders.token.state import Mint, TokenAccount, TokenAccountState
from solders.transaction import VersionedTransaction
from solders.transaction_metadata import FailedTransactionMetadata

from tests.transactions.solana import samples as s
from transactions.effects import Reading
from transactions.solana import token_account
from transactions.solana.programs import SYSTEM

MINTS = {s.TOKEN: s.MINT, s.TOKEN_2022: s.address("mint of 2022")}
SOL, TOKENS = 10**9, 10**15
_AMOUNT = slice(64, 72)  # of a token account's data


class Chain:
    """SIGNER and ALICE have SOL and both tokens. Without `verifies`, every other account signs too."""

    def __init__(self, *, verifies: bool = True) -> None:
        self.svm = LiteSVM().with_blockhash_check(False).with_transaction_history(0).with_sigverify(verifies)
        self.keys = {s.key(s.address(name)): s.keypair(name) for name in ("signer", "alice", "nonce")}
        for program, mint in MINTS.items():
            self.put(mint, program, bytes(Mint(None, 2 * TOKENS, 6, True)))
        for owner in (s.SIGNER, s.ALICE):
            self.put(owner, SYSTEM, b"", 10**6 * SOL)
            for program, mint in MINTS.items():
                held = TokenAccount(s.key(mint), s.key(owner), TOKENS, None, TokenAccountState.Initialized, None, 0)
                self.put(token_account(owner, mint, program), program, bytes(held))

    def put(self, address: str, program: str, data: bytes, lamports: int = SOL) -> None:
        self.svm.set_account(s.key(address), Account(lamports, data, s.key(program)))

    def put_table(self, addresses: list[str]) -> None:
        """Make TABLE an active lookup table with these addresses."""
        never_deactivated = (1).to_bytes(4, "little") + b"\xff" * 8
        data = never_deactivated.ljust(56, b"\0") + b"".join(map(s.raw, addresses))
        self.put(s.TABLE, "AddressLookupTab1e1111111111111111111111111", data)
        self.svm.warp_to_slot(self.svm.get_clock().slot + 1)

    def lamports(self, address: str) -> int:
        return self.svm.get_balance(s.key(address)) or 0

    def tokens(self, owner: str, program: str) -> int:
        account = self.svm.get_account(s.key(token_account(owner, MINTS[program], program)))
        return int.from_bytes(account.data[_AMOUNT], "little") if account else 0

    def balances(self, owner: str) -> Counter[str]:
        """Return what an account has of each asset, by the names that effects use."""
        return Counter({"": self.lamports(owner), **{mint: self.tokens(owner, each) for each, mint in MINTS.items()}})

    def run(self, raw: bytes) -> str | None:
        """Sign exactly these bytes, and execute them. Return the error, or None."""
        message = from_bytes_versioned(raw)
        signers = message.account_keys[: message.header.num_required_signatures]
        signatures = [
            self.keys[each].sign_message(raw) if each in self.keys else Signature.default() for each in signers
        ]
        result = self.svm.send_transaction(VersionedTransaction.populate(message, signatures))
        return f"{result.err()} {result.meta().logs()}" if isinstance(result, FailedTransactionMetadata) else None


def taken(reading: Reading) -> Counter[str]:
    """Return the most that a transaction takes of each asset, by its effects."""
    amounts: Counter[str] = Counter()
    for effect in reading.effects:
        amounts[effect.asset] += effect.amount
    return +amounts
