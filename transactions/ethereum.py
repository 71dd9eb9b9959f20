"""A strict parser of unsigned Ethereum transactions: legacy (with and without EIP-155) and EIP-1559.

It accepts only canonical RLP (Ethereum Yellow Paper, appendix B), in which each transaction has exactly one encoding.
So the rules check the same transaction that Ethereum will execute.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from itertools import count

from Crypto.Hash import keccak

Item = bytes | list["Item"]

MAX_SIZE = 1 << 17  # maximum length of a transaction in bytes; Ethereum nodes forward no larger ones
# Limits the time to parse. No valid transaction has more RLP items: the most are 3 in the 23 bytes of an access entry.
MAX_ITEMS = MAX_SIZE // 7
_OTHER_TYPES = {1: "EIP-2930, with an access list", 3: "EIP-4844, with blobs", 4: "EIP-7702, with authorizations"}
_ADDRESS = 20
_WORD = 32


class NotATransaction(ValueError):
    """The error for bytes that are not an unsigned transaction of a supported type."""


class Unsupported(NotATransaction):
    """The error for bytes that may be a transaction, but whose type or size this parser doesn't support."""


@dataclass(frozen=True)
class Transaction:
    """An unsigned transaction.

    ``to`` is None if the transaction creates a contract. ``chain_id`` is None in a legacy transaction without EIP-155.
    ``value`` and ``max_fee`` (gas limit times the highest price) are in wei.
    """

    chain_id: int | None
    to: bytes | None
    value: int
    max_fee: int
    data: bytes

    @property
    def cost(self) -> int:
        """The most wei that the sender can lose: the value plus the highest fee.

        The fee is included, because a thief who proposes the block receives the fee, and could set it very high.
        """
        return self.value + self.max_fee


@lru_cache(maxsize=8)  # because several rules parse the same transaction, each time a call is checked
def parse_transaction(message: bytes) -> Transaction:
    """Parse an unsigned transaction. Raise NotATransaction if the bytes are not a transaction of a supported type."""
    if not message:
        raise NotATransaction("it is empty")
    if len(message) > MAX_SIZE:
        raise Unsupported(f"the message has {len(message):,} bytes, and the limit for a transaction is {MAX_SIZE:,}")
    if message[0] == 2:
        return _dynamic_fee(_fields(message[1:], (9,)))
    if message[0] >= 0xC0:
        return _legacy(_fields(message, (6, 9)))
    if message[0] < 0x80 and message[1:2] >= b"\xc0":  # a type and an RLP list (EIP-2718)
        known = f" ({_OTHER_TYPES[message[0]]})" if message[0] in _OTHER_TYPES else ""
        raise Unsupported(
            f"transactions of type {message[0]}{known} are not supported: send a legacy one, or type 2 (EIP-1559)"
        )
    raise NotATransaction("it is not an RLP list, with or without a type")


def describe(transaction: Transaction) -> dict[str, str | int]:
    """Return a transaction's chain, recipient, value, highest fee and data size, for people who decide about it."""
    return {
        "chain": transaction.chain_id if transaction.chain_id is not None else "any",
        "to": f"0x{transaction.to.hex()}" if transaction.to is not None else "a new contract",
        "value": format_ether(transaction.value),
        "fee_at_most": format_ether(transaction.max_fee),
        "bytes_of_data": len(transaction.data),
    }


def checksum_address(address: bytes) -> str:
    """Return an address (20 bytes) as wallets show it: `0x` and hex, whose capital letters are a checksum (EIP-55)."""
    digits = address.hex()
    hashed = keccak.new(digest_bits=256, data=digits.encode()).hexdigest()
    return "0x" + "".join(digit.upper() if bit >= "8" else digit for digit, bit in zip(digits, hashed, strict=False))


def format_ether(wei: int) -> str:
    """Return an amount of wei as text in ETH."""
    whole, rest = divmod(wei, 10**18)
    return f"{whole}.{rest:018d}".rstrip("0").rstrip(".") + " ETH"


def _dynamic_fee(fields: list[Item]) -> Transaction:
    chain, nonce, tip, fee, gas, to, value, data, access = fields
    for each in (nonce, tip):
        _number(each)
    _check_access(access)
    return Transaction(_number(chain), _to(to), _number(value), _number(gas) * _number(fee), _bytes(data))


def _legacy(fields: list[Item]) -> Transaction:
    nonce, price, gas, to, value, data, *replay = fields
    _number(nonce)
    chain = None
    if replay:
        chain = _number(replay[0])
        if not chain or _bytes(replay[1]) or _bytes(replay[2]):
            raise NotATransaction("the last three fields must be a chain id above 0 and two empty fields")
    return Transaction(chain, _to(to), _number(value), _number(gas) * _number(price), _bytes(data))


def _fields(encoded: bytes, counts: tuple[int, ...]) -> list[Item]:
    item, rest = _decode(memoryview(encoded), count())
    if rest or not isinstance(item, list) or len(item) not in counts:
        raise NotATransaction("the transaction has the wrong number of fields")
    return item


def _bytes(item: Item) -> bytes:
    if isinstance(item, list):
        raise NotATransaction("a field is a list instead of bytes")
    return item


def _number(item: Item) -> int:
    digits = _bytes(item)
    if len(digits) > _WORD or digits[:1] == b"\0":
        raise NotATransaction("a number has leading zeros, or more than 256 bits")
    return int.from_bytes(digits, "big")


def _to(item: Item) -> bytes | None:
    address = _bytes(item)
    if len(address) not in (0, _ADDRESS):
        raise NotATransaction("an address must have 20 bytes")
    return address or None


def _check_access(item: Item) -> None:
    """Raise NotATransaction if this is not an access list (EIP-2930): a list of [address, [storage key, …]]."""
    entries = item if isinstance(item, list) else None
    if entries is None:
        raise NotATransaction("the access list is not a list")
    for entry in entries:
        if not isinstance(entry, list) or len(entry) != 2 or not isinstance(entry[1], list):
            raise NotATransaction("each entry of the access list must be an address and a list of keys")
        if len(_bytes(entry[0])) != _ADDRESS or any(len(_bytes(key)) != _WORD for key in entry[1]):
            raise NotATransaction("an address or a key of the access list has the wrong length")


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
