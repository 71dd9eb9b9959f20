"""The effects of single instructions.

A program can use the signer's signature only if its instruction lists the signer's account. So an instruction has no
effect only if it is known in full, with every place in which that account appears. Any other is an `other`.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from transactions.chains import SOLANA
from transactions.effects import Effect
from transactions.solana import programs
from transactions.solana.addresses import token_account
from transactions.solana.messages import Instruction
from transactions.solana.upkeep import CREATE_NONCE, nonce_deposit, upkeep_of
from transactions.texts import why_invisible

_TRANSFER, _ADVANCE_NONCE = b"\2\0\0\0", b"\4\0\0\0"  # of the System program
_TRANSFER_CHECKED = b"\x0c"
_WITH_FEE = b"\x1a\1"  # TransferCheckedWithFee of Token-2022. The mint's fee is a part of the amount
_CREATE = (b"", b"\0", b"\1")  # Create in its old and its new form, and CreateIdempotent
# A Token-2022 account grows with its mint's extensions. With all that a mint can demand today it has 195 bytes.
_MAX_ACCOUNT_SIZE = {programs.TOKEN: 165, programs.TOKEN_2022: 256}
_ACCOUNT_OVERHEAD, _RENT_PER_BYTE = 128, 6960  # bytes, lamports


class InstructionReading(NamedTuple):
    """The part of a transaction's reading that comes from one instruction."""

    effect: Effect | None = None
    rent: int = 0  # the most lamports that the signer pays for a new token account
    deposit: int = 0  # the lamports that the signer pays into a new nonce account of its own
    owner: tuple[str, str] | None = None  # a token account and its owner. The transaction fails if it has another
    memo: str | None = None
    funded: str | None = None  # the account that gets the rent. None also if it comes from a lookup table


def outcomes_of(instructions: Sequence[Instruction], signer: str) -> list[InstructionReading]:
    """Return what each instruction does to the signer. Raise Unreadable if a known one can't be read."""
    outcomes = [_outcome(instruction, signer) for instruction in instructions]
    for index, (first, second) in enumerate(pairwise(instructions)):
        if (deposit := nonce_deposit(first, second, signer)) is not None:
            outcomes[index : index + 2] = InstructionReading(deposit=deposit), _upkeep(second, CREATE_NONCE)
    return outcomes


def _outcome(instruction: Instruction, signer: str) -> InstructionReading:
    program, data = instruction.program, instruction.data
    if program == programs.SYSTEM and data.startswith(_TRANSFER):
        return _transfer(instruction, signer)
    if program == programs.SYSTEM and data.startswith(_ADVANCE_NONCE) and instruction.number == 1:
        return _durable_nonce(instruction)
    if program in programs.TOKEN_PROGRAMS and data.startswith(_TRANSFER_CHECKED):
        instruction.require("TransferChecked", size=10, accounts=4)
        return _token_transfer(instruction, signer, amount=data[1:9])
    if program == programs.TOKEN_2022 and data.startswith(_WITH_FEE):
        instruction.require("TransferCheckedWithFee", size=19, accounts=4)
        return _token_transfer(instruction, signer, amount=data[2:10])
    if program == programs.ASSOCIATED_TOKEN and data in _CREATE:
        return _new_token_account(instruction, signer)
    if program in (programs.MEMO, programs.MEMO_1):
        return _memo(instruction)
    if program == programs.COMPUTE_BUDGET or program in programs.PRECOMPILES:
        return InstructionReading()  # they only change the fee
    name = upkeep_of(instruction, signer)
    return _upkeep(instruction, name) if name else _other(instruction, signer)


def _upkeep(instruction: Instruction, name: str) -> InstructionReading:
    """Return an `other` effect with a `type`, which is the form that stored events have for upkeep."""
    selector, account = f"0x{instruction.data[:4].hex()}", instruction.accounts[0] or ""
    return InstructionReading(
        Effect(kind="other", chain=SOLANA, contract=instruction.program, selector=selector, type=name, account=account)
    )


def _other(instruction: Instruction, signer: str) -> InstructionReading:
    owner, selector = signer if signer in instruction.accounts else "", f"0x{instruction.data[:8].hex()}"
    return InstructionReading(
        Effect(kind="other", chain=SOLANA, contract=instruction.program, selector=selector, owner=owner)
    )


def _transfer(instruction: Instruction, signer: str) -> InstructionReading:
    """Read a transfer of SOL. The program ignores further accounts, such as the references of Solana Pay."""
    instruction.require("Transfer", size=12, accounts=2)
    if instruction.accounts[0] != signer:
        return InstructionReading()
    amount = int.from_bytes(instruction.data[4:], "little")
    return InstructionReading(
        Effect(kind="transfer", chain=SOLANA, amount=amount, to=instruction.account(1, "the recipient"))
    )


def _durable_nonce(instruction: Instruction) -> InstructionReading:
    """Read the first instruction of a transaction that never expires, whichever account is the nonce's authority."""
    instruction.require("AdvanceNonceAccount", size=4, accounts=1)
    return InstructionReading(
        Effect(kind="durable_nonce", chain=SOLANA, contract=instruction.account(0, "the nonce account"))
    )


def _token_transfer(instruction: Instruction, signer: str, amount: bytes) -> InstructionReading:
    """Read a checked transfer, whose accounts are source, mint, destination and authority.

    The program verifies that the source has this mint, so the effect doesn't depend on the source. Further accounts
    are the members of a multisig, or go to a mint's transfer hook, which gets the authority without its signature.
    """
    if instruction.accounts[3] != signer:
        return _other(instruction, signer) if signer in instruction.accounts else InstructionReading()
    destination = instruction.account(2, "the recipient's token account")
    transfer = Effect(
        kind="transfer",
        chain=SOLANA,
        asset=instruction.account(1, "the mint"),
        amount=int.from_bytes(amount, "little"),
        to=destination,
        contract=instruction.program,
        token_account=destination,
    )
    return InstructionReading(transfer)


def _new_token_account(instruction: Instruction, signer: str) -> InstructionReading:
    """Read the creation of an associated token account: payer, account, owner, mint, System and the token program."""
    instruction.require("Create", size=len(instruction.data), accounts=6)
    payer, account, owner, mint, *rest = instruction.accounts
    # The token program decides the account's size, and so its rent.
    program = instruction.account(5, "the token program") if payer == signer else rest[1]
    if program not in _MAX_ACCOUNT_SIZE or signer in (account, mint, *rest):
        return _other(instruction, signer)
    rent = (_ACCOUNT_OVERHEAD + _MAX_ACCOUNT_SIZE[program]) * _RENT_PER_BYTE if payer == signer else 0
    if owner and mint and account == token_account(owner, mint, program):
        return InstructionReading(rent=rent, owner=(account, owner), funded=account)
    return InstructionReading(rent=rent, funded=account)


def _memo(instruction: Instruction) -> InstructionReading:
    if fault := why_invisible(instruction.data):
        raise instruction.refusal(fault)
    return InstructionReading(memo=instruction.data.decode())
