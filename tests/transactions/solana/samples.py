"""Small builders of Solana's instructions and messages. Addresses are text, as in effects.

`message(transfer(BOB, 5))` is a payment by SIGNER, and `message(transfer(BOB, 5, source=a), payer=a)` one by `a`.
"""

from collections.abc import Sequence
from hashlib import sha256

from solders import compute_budget, system_program
from solders.address_lookup_table_account import AddressLookupTableAccount
from solders.hash import Hash
from solders.instruction import AccountMeta, Instruction
from solders.keypair import Keypair
from solders.message import Message, MessageV0, MessageV1, TransactionConfig, to_bytes_versioned
from solders.pubkey import Pubkey

from transactions.solana import token_account
from transactions.solana.programs import ASSOCIATED_TOKEN, MEMO, SYSTEM, TOKEN, TOKEN_2022

__all__ = ["TOKEN", "TOKEN_2022"]

FORMATS = ("legacy", "v0", "v1")
SIGNATURE_FEE, TOKEN_RENT, TOKEN_2022_RENT = 5000, 2_039_280, 2_672_640  # lamports. The last is an upper bound
NONCE_RENT = 1_447_680
BLOCKHASH = Hash(sha256(b"block").digest())


def keypair(name: str) -> Keypair:
    return Keypair.from_seed(sha256(name.encode()).digest())


def address(name: str) -> str:
    return str(keypair(name).pubkey())


def raw(text: str) -> bytes:
    return bytes(key(text))


key = Pubkey.from_string
SIGNER, ALICE, BOB, MINT, NONCE, PROGRAM, TABLE = map(
    address, ("signer", "alice", "bob", "mint", "nonce", "program", "table")
)


def call(program: str, data: bytes = b"", *accounts: str, signers: Sequence[str] = ()) -> Instruction:
    """Return any instruction. All its accounts are writable."""
    return Instruction(key(program), data, [AccountMeta(key(each), each in signers, True) for each in accounts])


def transfer(to: str, lamports: int, source: str = SIGNER) -> Instruction:
    return system_program.transfer({"from_pubkey": key(source), "to_pubkey": key(to), "lamports": lamports})


def token_transfer(
    to: str, amount: int, owner: str = SIGNER, mint: str = MINT, program: str = TOKEN, decimals: int = 6
) -> Instruction:
    """Return TransferChecked between the associated token accounts of `owner` and `to`."""
    source, destination = (token_account(each, mint, program) for each in (owner, to))
    data = b"\x0c" + amount.to_bytes(8, "little") + bytes([decimals])
    return call(program, data, source, mint, destination, owner, signers=[owner])


def create_token_account(
    owner: str, payer: str = SIGNER, mint: str = MINT, program: str = TOKEN, data: bytes = b"\1"
) -> Instruction:
    """Return CreateIdempotent for the associated token account of `owner`."""
    written = [AccountMeta(key(payer), True, True), AccountMeta(key(token_account(owner, mint, program)), False, True)]
    others = [AccountMeta(key(each), False, False) for each in (owner, mint, SYSTEM, program)]
    return Instruction(key(ASSOCIATED_TOKEN), data, written + others)


def transfer_with_fee(to: str, amount: int, fee: int, mint: str = MINT, program: str = TOKEN_2022) -> Instruction:
    plain = token_transfer(to, amount, mint=mint, program=program)
    return Instruction(plain.program_id, b"\x1a\1" + plain.data[1:] + fee.to_bytes(8, "little"), plain.accounts)


def revoke(mint: str = MINT, program: str = TOKEN) -> Instruction:
    return call(program, b"\5", token_account(SIGNER, mint, program), SIGNER, signers=[SIGNER])


def close_account(to: str = SIGNER, mint: str = MINT, program: str = TOKEN) -> Instruction:
    return call(program, b"\x09", token_account(SIGNER, mint, program), to, SIGNER, signers=[SIGNER])


def create_nonce(lamports: int = NONCE_RENT, authority: str = SIGNER, nonce: str = NONCE) -> Sequence[Instruction]:
    return system_program.create_nonce_account(key(SIGNER), key(nonce), key(authority), lamports)


def withdraw_nonce(to: str = SIGNER, nonce: str = NONCE, authority: str = SIGNER) -> Instruction:
    accounts = {"nonce_pubkey": key(nonce), "authorized_pubkey": key(authority), "to_pubkey": key(to)}
    return system_program.withdraw_nonce_account(accounts | {"lamports": NONCE_RENT})


def advance_nonce(nonce: str = NONCE, authority: str = SIGNER) -> Instruction:
    return system_program.advance_nonce_account({"nonce_pubkey": key(nonce), "authorized_pubkey": key(authority)})


def memo(text: str) -> Instruction:
    return call(MEMO, text.encode())


def unit_price(micro_lamports: int) -> Instruction:
    return compute_budget.set_compute_unit_price(micro_lamports)


def unit_limit(units: int) -> Instruction:
    return compute_budget.set_compute_unit_limit(units)


def message(
    *instructions: Instruction,
    payer: str = SIGNER,
    version: str = "legacy",
    priority_fee: int | None = None,
    table: Sequence[str] = (),
    blockhash: Hash = BLOCKHASH,
) -> bytes:
    """Return the bytes that are signed. A `priority_fee` selects format v1, and the accounts of a lookup `table` v0."""
    if version == "v1" or priority_fee is not None:
        config = TransactionConfig(priority_fee, compute_unit_limit=1_400_000, loaded_accounts_data_size_limit=1 << 26)
        return to_bytes_versioned(MessageV1.try_compile(key(payer), instructions, blockhash, config))
    if version == "v0" or table:
        tables = [AddressLookupTableAccount(key(TABLE), [key(each) for each in table])]
        return to_bytes_versioned(MessageV0.try_compile(key(payer), instructions, tables, blockhash))
    return to_bytes_versioned(Message.new_with_blockhash(instructions, key(payer), blockhash))
