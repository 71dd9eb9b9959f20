"""The instructions that maintain the signer's accounts, and give nothing to another account.

Each function accepts only the exact form in which that holds. Any other form stays an unread instruction.
"""

from transactions.solana import programs
from transactions.solana.addresses import parse_address
from transactions.solana.messages import Instruction

REVOKE, CLOSE, WITHDRAW_NONCE, CREATE_NONCE = "Revoke", "CloseAccount", "WithdrawNonceAccount", "CreateNonceAccount"
_CREATE, _CREATE_WITH_SEED, _WITHDRAW, _INITIALIZE = (number.to_bytes(4, "little") for number in (0, 3, 5, 6))
_AS_NONCE = (80).to_bytes(8, "little") + bytes(32)  # a nonce account's size, and its owner, the System program
_SEED = 44  # its offset, after the instruction's number, the base and the seed's length


def upkeep_of(instruction: Instruction, signer: str) -> str | None:
    """Return the name of an instruction that revokes a delegate, or empties an account into the signer's own."""
    data, places = instruction.data, [index for index, each in enumerate(instruction.accounts) if each == signer]
    if instruction.program in programs.TOKEN_PROGRAMS:
        # The programs ignore further accounts, because the signer is no multisig.
        if data == b"\x05" and places[:1] == [1]:  # account, owner
            return REVOKE
        if data == b"\x09" and places[:2] == [1, 2]:  # account, destination, owner
            return CLOSE
    elif instruction.program == programs.SYSTEM and data[:-8] == _WITHDRAW and places == [1, 4]:
        return WITHDRAW_NONCE  # account, destination, two system variables, authority
    return None


def nonce_deposit(create: Instruction, initialize: Instruction, signer: str) -> int | None:
    """Return the lamports that the signer pays if two successive instructions make a nonce account of its own.

    Nothing may come between them, because until the second one, the new account's key can withdraw the deposit.
    """
    if not create.program == initialize.program == programs.SYSTEM or len(create.accounts) < 2:
        return None
    payer, account = create.accounts[:2]
    if account in (None, signer) or initialize.accounts[:1] != (account,):
        return None
    if initialize.data != _INITIALIZE + parse_address(signer):
        return None
    data = create.data
    start = {_CREATE: 4, _CREATE_WITH_SEED: _SEED + int.from_bytes(data[_SEED - 8 : _SEED], "little")}.get(data[:4])
    if start is None or data[start + 8 :] != _AS_NONCE:
        return None
    return int.from_bytes(data[start : start + 8], "little") if payer == signer else 0
