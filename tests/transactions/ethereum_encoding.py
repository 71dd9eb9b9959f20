"""An RLP encoder that shares no code with the product, and valid and malformed unsigned Ethereum transactions."""

from transactions.ethereum import MAX_ITEMS, MAX_SIZE

TO = bytes.fromhex("35" * 20)
ETHER = 10**18
Rlp = bytes | int | list["Rlp"]


def rlp(item: Rlp) -> bytes:
    """Encode an item in Ethereum's RLP format (Yellow Paper, appendix B)."""
    if isinstance(item, list):
        return _with_length(b"".join(map(rlp, item)), 0xC0)
    text = item.to_bytes((item.bit_length() + 7) // 8, "big") if isinstance(item, int) else item
    return text if len(text) == 1 and text[0] < 0x80 else _with_length(text, 0x80)


def _with_length(body: bytes, base: int) -> bytes:
    if len(body) <= 55:
        return bytes([base + len(body)]) + body
    size = len(body).to_bytes((len(body).bit_length() + 7) // 8, "big")
    return bytes([base + 55 + len(size)]) + size + body


def dynamic(**changed: Rlp) -> bytes:
    """Return an unsigned EIP-1559 transaction."""
    fields: dict[str, Rlp] = {"chain": 1, "nonce": 7, "tip": 10**9, "fee": 2 * 10**9, "gas": 21_000}
    fields |= {"to": TO, "value": ETHER, "data": b"", "access": []}
    return b"\x02" + rlp(list((fields | changed).values()))


def legacy(*replay: Rlp, **changed: Rlp) -> bytes:
    fields: dict[str, Rlp] = {"nonce": 0, "price": 5, "gas": 21_000, "to": TO, "value": 3, "data": b""}
    return rlp([*(fields | changed).values(), *replay])


EIP_155 = legacy(1, b"", b"", price=20 * 10**9, value=ETHER)
FIELDS = dynamic(data=b"\1" * 60)[3:]  # the encoded fields, without the bytes for type and length
NESTED = rlp([])
for _ in range(1500):
    NESTED = _with_length(NESTED, 0xC0)
REFUSED: dict[str, bytes] = {
    "empty": b"",
    "too long": bytes([0xC0]) * (MAX_SIZE + 1),
    "a string": b"\x83abc",
    "an EIP-2930 transaction": b"\x01" + rlp([1, 0, 1, 1, TO, 1, b"", []]),
    "last byte missing": EIP_155[:-1],
    "a byte after the end": EIP_155 + b"\0",
    "an item after the list": b"\x02" + dynamic()[1:] + b"\x80",
    "too few fields": rlp([1, 2, 3]),
    "one field too many": b"\x02" + rlp([1, 7, 1, 1, 1, TO, 1, b"", [], b""]),
    "chain 0": legacy(0, b"", b""),
    "already signed": legacy(1, b"\1", b"\1"),
    "an address of 19 bytes": dynamic(to=TO[1:]),
    "a value of 33 bytes": dynamic(value=b"\1" * 33),
    "a number with a leading zero": dynamic(value=b"\0\1"),
    "a zero byte for the number zero": dynamic(nonce=b"\0"),
    "a list for a number": dynamic(value=[]),
    "a string for the access list": dynamic(access=b""),
    "an access entry without storage keys": dynamic(access=[[TO]]),
    "a storage key of 31 bytes": dynamic(access=[[TO, [bytes(31)]]]),
    "a single byte with a length prefix": b"\xc2\x81\x01",
    "the long form of a length for a short item": b"\xf8\x01\x01",
    "a length with leading zeros": b"\x02" + _with_length(FIELDS.replace(b"\xb8\x3c", b"\xb9\0\x3c"), 0xC0),
    "a length beyond the end": b"\xff" + b"\xff" * 8 + b"\1",
    "nested too deeply": b"\x02" + NESTED,
    "too many items": dynamic(access=[b""] * MAX_ITEMS),
}
