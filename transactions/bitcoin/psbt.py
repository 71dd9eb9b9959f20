"""The parser of PSBTs of version 0 and 2. It decides whether a PSBT is well-formed, and knows no key."""

from bisect import bisect_left
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

import wallycore as wally

from transactions.bitcoin.fields import (
    AGAIN,
    MAX_INPUTS,
    MAX_OUTPUTS,
    Fields,
    Global,
    In,
    Out,
    join,
    key,
    number_at,
    split,
)
from transactions.effects import Unreadable

Tx = Any  # a transaction of wallycore. Each call makes its own, so that threads share none

_KNOWN_FLAGS = wally.WALLY_PSBT_TXMOD_INPUTS | wally.WALLY_PSBT_TXMOD_OUTPUTS | wally.WALLY_PSBT_TXMOD_SINGLE
_REQUIRED_IN_V2 = {
    "the global map": (Global.VERSION, Global.TX_VERSION, Global.INPUT_COUNT, Global.OUTPUT_COUNT),
    "input": (In.PREVIOUS_TXID, In.OUTPUT_INDEX),
    "output": (Out.AMOUNT, Out.SCRIPT),
}


class Psbt(NamedTuple):
    """A well-formed PSBT: its unsigned transaction, and its maps."""

    tx: Tx
    header: Fields
    inputs: list[Fields]
    outputs: list[Fields]


@contextmanager
def at(place: str) -> Iterator[None]:
    """Put a place, such as "input 3", before the text of an Unreadable. Inputs and outputs count from 0."""
    try:
        yield
    except Unreadable as error:
        raise Unreadable(f"{place}: {error}") from None


def parse(data: bytes) -> Psbt:
    """Return a well-formed PSBT. Raise only Unreadable."""
    maps = split(data)
    header = maps[0]
    inputs, outputs = _counts(header)
    for count, limit, name in ((inputs, MAX_INPUTS, "inputs"), (outputs, MAX_OUTPUTS, "outputs")):
        if count > limit:
            raise Unreadable(f"the PSBT has {count:,} {name}, and the limit is {limit}: split the payment")
    if len(maps) != 1 + inputs + outputs:
        fault = "is cut off" if len(maps) <= inputs + outputs else "has bytes after its last output"
        raise Unreadable(f"the PSBT {fault}: {AGAIN}")
    parsed = _parsed(maps)
    if parsed is None:
        raise Unreadable(f"{_fault(maps, inputs)}: {AGAIN}")
    try:
        tx = wally.psbt_extract(parsed, wally.WALLY_PSBT_EXTRACT_NON_FINAL) if inputs and outputs else None
    except ValueError:
        raise Unreadable("the inputs require both a time and a height as locktime: spend them separately") from None
    return Psbt(tx, header, maps[1 : 1 + inputs], maps[1 + inputs :])


def transaction(data: bytes, name: str, flags: int = 0) -> Tx:
    """Return the transaction that has exactly these bytes. `name` is for the error."""
    try:
        tx = wally.tx_from_bytes(data, flags)
        if wally.tx_to_bytes(tx, flags or wally.WALLY_TX_FLAG_USE_WITNESS) == data:
            return tx
    except ValueError:
        pass
    raise Unreadable(f"{name} is malformed: {AGAIN}")


def _counts(header: Fields) -> tuple[int, int]:
    """Return the numbers of inputs and outputs that the global map states."""
    version = header.get(key(Global.VERSION), bytes(4))
    if version == bytes(4):
        if key(Global.UNSIGNED_TX) not in header:
            raise Unreadable(f"the PSBT of version 0 has no unsigned transaction: {AGAIN}")
        flags = wally.WALLY_TX_FLAG_ALLOW_PARTIAL | wally.WALLY_TX_FLAG_PRE_BIP144
        tx = transaction(header[key(Global.UNSIGNED_TX)], "the unsigned transaction", flags)
        return wally.tx_get_num_inputs(tx), wally.tx_get_num_outputs(tx)
    if version != (2).to_bytes(4, "little"):
        raise Unreadable("the PSBT has an unknown version: export it as version 0 or 2")
    return _count(header, Global.INPUT_COUNT), _count(header, Global.OUTPUT_COUNT)


def _count(header: Fields, kind: Global) -> int:
    value = header.get(key(kind), b"")
    try:
        count, end = number_at(value, 0)
        if end == len(value):
            return count
    except Unreadable:
        pass
    raise Unreadable(f"the PSBT of version 2 has no valid {kind.name}: {AGAIN}")


def _parsed(maps: list[Fields]) -> Any:
    """Return wallycore's PSBT, or None if wallycore refuses it."""
    header = dict(maps[0])
    # BIP370 allows undefined flags, and wallycore doesn't. No flag changes what is signed.
    if len(flags := header.get(key(Global.TX_MODIFIABLE), b"")) == 1:
        header[key(Global.TX_MODIFIABLE)] = bytes([flags[0] & _KNOWN_FLAGS])
    try:
        return wally.psbt_from_bytes(join([header, *maps[1:]]), wally.WALLY_PSBT_PARSE_FLAG_STRICT)
    except ValueError:
        return None


def _fault(maps: list[Fields], inputs: int) -> str:
    """Return which field wallycore refuses. It gives no reason, so bisection finds the first field that it can't add."""
    places = [("the global map", ""), *(("input", f" {index}") for index in range(inputs))]
    places += [("output", f" {index}") for index in range(len(maps) - len(places))]
    if maps[0].get(key(Global.VERSION), bytes(4)) == bytes(4):
        required = [{key(Global.UNSIGNED_TX)}, *(set() for _ in maps[1:])]
    else:
        required = [{key(kind) for kind in _REQUIRED_IN_V2[part]} for part, _ in places]
    for (part, index), fields, names in zip(places, maps, required, strict=True):
        if missing := names - fields.keys():
            return f"{part}{index} lacks the field of type {min(missing)[0]:#04x}"
    optional = [(place, name) for place, fields in enumerate(maps) for name in fields if name not in required[place]]

    def refused_with(count: int) -> bool:
        left_out = set(optional[count:])
        kept = [{k: v for k, v in fields.items() if (place, k) not in left_out} for place, fields in enumerate(maps)]
        return _parsed(kept) is None

    count = bisect_left(range(len(optional)), True, key=refused_with)
    if not count:
        return "the unsigned transaction has a signature, an amount above 21 million BTC or a malformed field"
    place, name = optional[count - 1]
    return f"{''.join(places[place])} has a field of type {name[0]:#04x} that is malformed or doesn't fit this PSBT"
