"""The most that the runtime charges the fee payer of a transaction, in lamports."""

from transactions.solana.messages import Message
from transactions.solana.programs import COMPUTE_BUDGET, PRECOMPILES, SYSTEM

LAMPORTS_PER_SIGNATURE = 5000
_MAX_UNITS = 1_400_000
# Without a limit, each instruction adds compute units: few if its program is built into the runtime (SIMD-0170).
# Other built-in programs count as ordinary ones, because some of them are being replaced by ordinary ones.
_UNITS, _BUILTIN_UNITS = 200_000, 3000
_BUILTINS = (SYSTEM, COMPUTE_BUDGET)
_LIMIT, _PRICE = "SetComputeUnitLimit", "SetComputeUnitPrice"
# The instructions of Compute Budget by their first byte: name, and bytes of data.
_SETTINGS = {
    b"\1": ("RequestHeapFrame", 5),
    b"\2": (_LIMIT, 5),
    b"\3": (_PRICE, 9),
    b"\4": ("SetLoadedAccountsDataSizeLimit", 5),
}


def transaction_fee(message: Message) -> int:
    """Return the fee for signatures and priority. Raise Unreadable for a malformed or repeated compute budget."""
    verified = sum(each.data[0] for each in message.instructions if each.program in PRECOMPILES and each.data)
    # A validator ignores Compute Budget in format v1. It counts here in every format, which can only raise the bound.
    return LAMPORTS_PER_SIGNATURE * (len(message.signers) + verified) + message.priority_fee + _price_of_units(message)


def _price_of_units(message: Message) -> int:
    """Return the price times the limit of compute units. The runtime charges for the limit, not for what is used."""
    budget = _budget(message)
    default = sum(_BUILTIN_UNITS if each.program in _BUILTINS else _UNITS for each in message.instructions)
    micro_lamports = budget.get(_PRICE, 0) * min(budget.get(_LIMIT, default), _MAX_UNITS)
    return -(-micro_lamports // 1_000_000)


def _budget(message: Message) -> dict[str, int]:
    budget: dict[str, int] = {}
    for instruction in message.instructions:
        if instruction.program != COMPUTE_BUDGET:
            continue
        if instruction.data[:1] not in _SETTINGS:
            raise instruction.refusal("is of an unknown kind, so the fee is unknown")
        name, size = _SETTINGS[instruction.data[:1]]
        instruction.require(name, size=size)
        if name in budget:
            raise instruction.refusal(f"repeats {name}")
        budget[name] = int.from_bytes(instruction.data[1:], "little")
    return budget
