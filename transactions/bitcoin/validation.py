"""The strict check of a PSBT's fields by wallycore. It gives no reason, so bisection finds the refused field."""

from bisect import bisect_left
from collections.abc import Container
from typing import Any

from transactions.bitcoin.fields import AGAIN, Fields, Global, In, Modifiable, Out, join, key, version_of
from transactions.effects import Unreadable
from transactions.libraries import wally

_KNOWN_FLAGS = Modifiable.INPUTS | Modifiable.OUTPUTS | Modifiable.HAS_SIGHASH_SINGLE
# The fields that the global map, each input and each output must have, by the PSBT's version.
_REQUIRED: dict[int, tuple[tuple[Global | In | Out, ...], ...]] = {
    0: ((Global.UNSIGNED_TX,), (), ()),
    2: (
        (Global.VERSION, Global.TX_VERSION, Global.INPUT_COUNT, Global.OUTPUT_COUNT),
        (In.PREVIOUS_TXID, In.OUTPUT_INDEX),
        (Out.AMOUNT, Out.SCRIPT),
    ),
}
_BAD_TRANSACTION = {
    0: "the unsigned transaction has a signature script, or outputs of more than 21 million BTC",
    2: "the transaction's version is below 2, or a field for a coin, an amount or a script is malformed",
}


def validated(maps: list[Fields], inputs: int) -> Any:
    """Return wallycore's PSBT for the maps of version 0 or 2. Raise Unreadable, which names the place of the fault."""
    parsed = _parsed(maps)
    if parsed is None:
        raise Unreadable(f"{_fault(maps, inputs)}: {AGAIN}")
    return parsed


def _parsed(maps: list[Fields]) -> Any:
    """Return wallycore's PSBT, or None if wallycore refuses it."""
    # wallycore refuses an extended key whose depth differs from its origin's, which wallets invent. Nothing reads it.
    header = {name: value for name, value in maps[0].items() if not _is_extended_key(name, value)}
    # BIP370 allows undefined flags, and wallycore doesn't. No flag changes what is signed.
    if len(flags := header.get(key(Global.TX_MODIFIABLE), b"")) == 1:
        header[key(Global.TX_MODIFIABLE)] = bytes([flags[0] & _KNOWN_FLAGS])
    try:
        return wally.psbt_from_bytes(join([header, *maps[1:]]), wally.WALLY_PSBT_PARSE_FLAG_STRICT)
    except ValueError:
        return None


def _is_extended_key(name: bytes, origin: bytes) -> bool:
    return name[0] == Global.XPUB and len(name) == 1 + wally.BIP32_SERIALIZED_LEN and len(origin) % 4 == 0


def _fault(maps: list[Fields], inputs: int) -> str:
    version, outputs = version_of(maps[0]), len(maps) - 1 - inputs
    names = ["the global map", *(f"input {i}" for i in range(inputs)), *(f"output {i}" for i in range(outputs))]
    of_header, of_input, of_output = _REQUIRED[version]
    bare: list[Fields] = []
    for name, fields, kinds in zip(names, maps, [of_header, *[of_input] * inputs, *[of_output] * outputs], strict=True):
        if missing := [kind.name for kind in kinds if key(kind) not in fields]:
            return f"{name} is missing the {missing[0]} field"
        bare.append({key(kind): fields[key(kind)] for kind in kinds})
    if _parsed(bare) is None:
        return _BAD_TRANSACTION[version]

    def refused(places: Container[int], count: int | None = None) -> bool:
        """Return whether the bare PSBT is refused with the first `count` fields of these maps."""
        added = [dict(list(fields.items())[:count]) if place in places else {} for place, fields in enumerate(maps)]
        return _parsed([fields | more for fields, more in zip(bare, added, strict=True)]) is None

    suspects = range(len(maps))
    while half := len(suspects) // 2:  # each step adds half as many fields as the one before
        suspects = suspects[:half] if refused(suspects[:half]) else suspects[half:]
    keys = list(maps[suspects[0]])
    if not refused(suspects):
        return "the PSBT has fields that contradict each other"
    count = bisect_left(range(len(keys)), True, key=lambda count: refused(suspects, count))
    return f"{names[suspects[0]]} has a field of type {keys[count - 1][0]:#04x} that is malformed or out of place"
