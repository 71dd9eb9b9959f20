"""The outer form of a PSBT: a list of maps from keys to values, with the types of the fields that the reader uses.

wallycore judges the fields. This module exists because wallycore accepts trailing bytes and padded lengths, has no
access to taproot's derivations, and drops or reorders data when it writes a PSBT. It also bounds wallycore's work.
"""

from collections.abc import Sequence
from enum import IntEnum

from transactions.effects import Unreadable
from transactions.libraries import wally

MAGIC = b"psbt\xff"
MAX_PSBT = 500_000  # bytes
MAX_FIELDS = 32  # of one map, because wallycore compares each key with all others
MAX_INPUTS = 200
MAX_OUTPUTS = 300
AGAIN = "export the PSBT from the wallet again"

Fields = dict[bytes, bytes]  # a key is its type and its data


class Global(IntEnum):
    """The types of a PSBT's global fields."""

    UNSIGNED_TX = 0x00
    XPUB = 0x01
    TX_VERSION = 0x02
    INPUT_COUNT = 0x04
    OUTPUT_COUNT = 0x05
    TX_MODIFIABLE = 0x06
    VERSION = 0xFB


class Modifiable(IntEnum):
    """The bits of the field `TX_MODIFIABLE` (BIP370)."""

    INPUTS = 0x01
    OUTPUTS = 0x02
    HAS_SIGHASH_SINGLE = 0x04


class In(IntEnum):
    """The types of an input's fields."""

    NON_WITNESS_UTXO = 0x00
    WITNESS_UTXO = 0x01
    PARTIAL_SIG = 0x02
    SIGHASH_TYPE = 0x03
    REDEEM_SCRIPT = 0x04
    WITNESS_SCRIPT = 0x05
    BIP32_DERIVATION = 0x06
    FINAL_SCRIPTSIG = 0x07
    FINAL_SCRIPTWITNESS = 0x08
    PREVIOUS_TXID = 0x0E
    OUTPUT_INDEX = 0x0F
    REQUIRED_TIME = 0x11
    REQUIRED_HEIGHT = 0x12
    TAP_KEY_SIG = 0x13
    TAP_SCRIPT_SIG = 0x14
    TAP_LEAF_SCRIPT = 0x15
    TAP_BIP32_DERIVATION = 0x16
    TAP_INTERNAL_KEY = 0x17
    TAP_MERKLE_ROOT = 0x18


class Out(IntEnum):
    """The types of an output's fields."""

    REDEEM_SCRIPT = 0x00
    WITNESS_SCRIPT = 0x01
    BIP32_DERIVATION = 0x02
    AMOUNT = 0x03
    SCRIPT = 0x04
    TAP_INTERNAL_KEY = 0x05
    TAP_TREE = 0x06
    TAP_BIP32_DERIVATION = 0x07


def key(kind: int, data: bytes = b"") -> bytes:
    """Return the key of a field."""
    return bytes([kind]) + data


def has(fields: Fields, *kinds: int) -> bool:
    """Return whether a map has a field of one of these types."""
    return any(name[0] in kinds for name in fields)


def version_of(header: Fields) -> int:
    """Return the version that a PSBT's global map states."""
    return int.from_bytes(header.get(key(Global.VERSION), b""), "little")


def split(psbt: bytes) -> list[Fields]:
    """Return a PSBT's maps: the global one, then the inputs', then the outputs'. `join` gives the same bytes again."""
    if len(psbt) > MAX_PSBT:
        raise Unreadable(f"the PSBT has {len(psbt):,} bytes, but the limit is {MAX_PSBT:,}: spend fewer coins at once")
    if not psbt.startswith(MAGIC):
        raise Unreadable("the data is not a PSBT: export the transaction from the wallet in PSBT format")
    maps: list[Fields] = []
    position = len(MAGIC)
    while position < len(psbt) or not maps:
        if len(maps) > MAX_INPUTS + MAX_OUTPUTS:
            limits = f"{MAX_INPUTS} inputs or {MAX_OUTPUTS} outputs"
            raise Unreadable(f"the PSBT has more than {limits}: split the payment")
        try:
            fields, position = _map(psbt, position)
        except Unreadable as error:
            raise Unreadable(f"the PSBT's map at byte {position:,} {error}: {AGAIN}") from None
        maps.append(fields)
    return maps


def join(maps: Sequence[Fields]) -> bytes:
    """Return the PSBT that has these maps."""
    parts = [MAGIC]
    for fields in maps:
        parts += [piece for field in fields.items() for part in field for piece in (_size(len(part)), part)]
        parts.append(b"\0")
    return b"".join(parts)


def number_at(data: bytes, position: int) -> tuple[int, int]:
    """Return the compact size at a position, and the position after it. It must have its shortest form."""
    if position >= len(data):
        raise Unreadable("is truncated")
    if data[position] < 0xFD:
        return data[position], position + 1
    end = position + 1 + 2 ** (data[position] - 0xFC)
    if end > len(data):
        raise Unreadable("is truncated")
    number = int.from_bytes(data[position + 1 : end], "little")
    if _size(number) != data[position:end]:
        raise Unreadable("has a number that is not minimally encoded")
    return number, end


def _map(psbt: bytes, position: int) -> tuple[Fields, int]:
    fields: Fields = {}
    while True:
        name, position = _sized(psbt, position)
        if not name:
            return fields, position
        kind, _ = number_at(name, 0)  # wallycore would read a padded type as the plain one
        if name in fields:
            raise Unreadable(f"has a field of type {kind:#04x} twice")
        if len(fields) == MAX_FIELDS:
            raise Unreadable(f"has more than {MAX_FIELDS} fields")
        fields[name], position = _sized(psbt, position)


def _sized(psbt: bytes, position: int) -> tuple[bytes, int]:
    size, start = number_at(psbt, position)
    if start + size > len(psbt):
        raise Unreadable("is truncated")
    return psbt[start : start + size], start + size


def _size(number: int) -> bytes:
    return bytes([number]) if number < 0xFD else bytes(wally.varint_to_bytes(number))
