"""Canonical RLP (Ethereum Yellow Paper, appendix B), in which each transaction has exactly one encoding.

The `rlp` package limits neither the depth nor the number of items, and anyone who can request a signature chooses the
input. Within `MAX_SIZE`, its version 5.0 took 110 MB of memory for 900 nested lists, raised RecursionError for 1,800,
and needed over 40 times as long as this module for 131,000 items. Checking those limits first would be a decoder too.
"""

from collections.abc import Iterator, Sequence
from itertools import count

from transactions.ethereum.errors import NotATransaction

Item = bytes | list["Item"]
Encodable = bytes | int | Sequence["Encodable"]

MAX_SIZE = 1 << 17  # maximum length of a transaction in bytes; Ethereum nodes forward no larger ones
# Limits the time to parse. No valid transaction has more RLP items: the most are 3 in the 23 bytes of an access entry.
MAX_ITEMS = MAX_SIZE // 7


def encode(item: Encodable) -> bytes:
    """Return the encoding of bytes, of a number that is not negative, or of a sequence of such items."""
    if isinstance(item, int):
        item = _digits(item)
    if not isinstance(item, bytes):
        return _with_length(b"".join(map(encode, item)), 0xC0)
    return item if len(item) == 1 and item[0] < 0x80 else _with_length(item, 0x80)


def decode(encoded: bytes) -> tuple[Item, bytes]:
    """Return the first item and the bytes after it. Raise NotATransaction if it is not canonical, or too complex."""
    item, rest = _decode(memoryview(encoded), count())
    return item, bytes(rest)


def _digits(number: int) -> bytes:
    return number.to_bytes((number.bit_length() + 7) // 8)


def _with_length(payload: bytes, base: int) -> bytes:
    if len(payload) <= 55:
        return bytes([base + len(payload)]) + payload
    size = _digits(len(payload))
    return bytes([base + 55 + len(size)]) + size + payload


def _decode(encoded: memoryview, counter: Iterator[int], depth: int = 0) -> tuple[Item, memoryview]:
    """Decode the first RLP item. Return the item and the bytes after it.

    ``counter`` counts the items of the whole transaction.
    """
    if not encoded or depth > 4:
        raise NotATransaction("the transaction is truncated, or nested too deeply")
    if next(counter) >= MAX_ITEMS:
        raise NotATransaction(f"it has more than {MAX_ITEMS:,} RLP items")
    first = encoded[0]
    if first < 0x80:
        return bytes(encoded[:1]), encoded[1:]
    payload, rest = _payload(encoded, 0x80 if first < 0xC0 else 0xC0)
    if first < 0xC0:
        if len(payload) == 1 and payload[0] < 0x80:
            raise NotATransaction("a single byte below 0x80 must be encoded without a length")
        return bytes(payload), rest
    items: list[Item] = []
    while payload:
        item, payload = _decode(payload, counter, depth + 1)
        items.append(item)
    return items, rest


def _payload(encoded: memoryview, base: int) -> tuple[memoryview, memoryview]:
    """Return the content of the first RLP item, and the bytes after the item.

    ``base`` stands for the item's type: 0x80 for bytes, 0xC0 for a list.
    """
    size, start = encoded[0] - base, 1
    if size > 55:
        start = 1 + size - 55
        digits = encoded[1:start]
        if len(digits) != size - 55 or digits[0] == 0:
            raise NotATransaction("a length is truncated, or has leading zeros")
        size = int.from_bytes(digits, "big")
        if size <= 55:
            raise NotATransaction("an item of at most 55 bytes must have its length in the short form")
    end = start + size
    if end > len(encoded):
        raise NotATransaction("an item is truncated")
    return encoded[start:end], encoded[end:]
