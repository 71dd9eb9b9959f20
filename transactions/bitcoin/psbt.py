"""The parser of PSBTs of version 0 and 2. It decides whether a PSBT is well-formed, and knows no key."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from transactions.bitcoin.fields import (
    AGAIN,
    MAX_INPUTS,
    MAX_OUTPUTS,
    Fields,
    Global,
    In,
    Out,
    has,
    key,
    number_at,
    split,
    version_of,
)
from transactions.bitcoin.validation import validated
from transactions.effects import Unreadable
from transactions.libraries import wally

Tx = Any  # a transaction of wallycore. Each call makes its own, so that threads share none

MAX_MONEY = 21_000_000 * 10**8  # satoshi


class Psbt(NamedTuple):
    """A well-formed PSBT: its unsigned transaction, and its maps. Without inputs or outputs, `tx` is None."""

    tx: Tx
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
    inputs, outputs = _counts(maps[0])
    for count, limit, name in ((inputs, MAX_INPUTS, "inputs"), (outputs, MAX_OUTPUTS, "outputs")):
        if count > limit:
            raise Unreadable(f"the PSBT has {count:,} {name}, but the limit is {limit}: split the payment")
    if len(maps) != 1 + inputs + outputs:
        fault = "is truncated" if len(maps) <= inputs + outputs else "has bytes after its last output"
        raise Unreadable(f"the PSBT {fault}: {AGAIN}")
    spent, paid = maps[1 : 1 + inputs], maps[1 + inputs :]
    _check_amounts(spent, paid)
    parsed = validated(maps, inputs)
    return Psbt(_unsigned(parsed, spent) if inputs and outputs else None, spent, paid)


def transaction(data: bytes, name: str, flags: int = 0) -> Tx:
    """Return the transaction that has exactly these bytes. `name` is for the error."""
    try:
        tx = wally.tx_from_bytes(data, flags)
        if wally.tx_to_bytes(tx, flags or wally.WALLY_TX_FLAG_USE_WITNESS) == data:
            return tx
    except ValueError:
        pass
    raise Unreadable(f"{name} is malformed, or has an amount above 21 million BTC: {AGAIN}")


def _counts(header: Fields) -> tuple[int, int]:
    """Return the numbers of inputs and outputs that the global map states."""
    version = version_of(header)
    if version == 0:
        if key(Global.UNSIGNED_TX) not in header:
            raise Unreadable(f"the version 0 PSBT has no unsigned transaction: {AGAIN}")
        flags = wally.WALLY_TX_FLAG_ALLOW_PARTIAL | wally.WALLY_TX_FLAG_PRE_BIP144
        tx = transaction(header[key(Global.UNSIGNED_TX)], "the unsigned transaction", flags)
        return wally.tx_get_num_inputs(tx), wally.tx_get_num_outputs(tx)
    if version != 2:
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
    raise Unreadable(f"the version 2 PSBT has no valid {kind.name}: {AGAIN}")


def _check_amounts(inputs: list[Fields], outputs: list[Fields]) -> None:
    """Name an amount above 21 million BTC, which wallycore would refuse without a reason."""
    for part, maps, kind in (("input", inputs, In.WITNESS_UTXO), ("output", outputs, Out.AMOUNT)):
        for index, fields in enumerate(maps):
            if int.from_bytes(fields.get(key(kind), b"")[:8], "little") > MAX_MONEY:
                raise Unreadable(f"{part} {index}: its amount is negative or above 21 million BTC: {AGAIN}")


def _unsigned(parsed: Any, inputs: list[Fields]) -> Tx:
    """Return the transaction of wallycore's PSBT. Version 2 has it in pieces, and its inputs choose the locktime."""
    try:
        tx = wally.psbt_extract(parsed, wally.WALLY_PSBT_EXTRACT_NON_FINAL)
    except ValueError:
        kinds = {(has(each, In.REQUIRED_TIME), has(each, In.REQUIRED_HEIGHT)) for each in inputs}
        if {(True, False), (False, True)} <= kinds:
            raise Unreadable("the inputs mix time-based and height-based locktimes: spend them separately") from None
        raise Unreadable(f"the outputs total more than 21 million BTC: {AGAIN}") from None
    for index, fields in enumerate(inputs):
        stated = fields.get(key(In.OUTPUT_INDEX))
        # wallycore clears the two highest bits, which Liquid uses as flags. That would sign for another coin.
        if stated is not None and int.from_bytes(stated, "little") != wally.tx_get_input_index(tx, index):
            raise Unreadable(f"input {index}: its previous output index is too large for any transaction: {AGAIN}")
    return tx
