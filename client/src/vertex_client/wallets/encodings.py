"""Base58, with and without Bitcoin's checksum, and the Bech32 form of SegWit addresses."""

import hashlib

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
BECH32 = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
BECH32_GENERATOR = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)
BECH32M = 0x2BC830A3


def to_base58(data: bytes) -> str:
    """Return bytes in Base58. Each leading zero byte becomes a 1."""
    number, text = int.from_bytes(data), ""
    while number:
        number, digit = divmod(number, len(BASE58))
        text = BASE58[digit] + text
    return "1" * (len(data) - len(data.lstrip(b"\0"))) + text


def from_base58(text: str) -> bytes:
    """Return the bytes in a text that has only characters of BASE58."""
    number = 0
    for character in text:
        number = number * len(BASE58) + BASE58.index(character)
    return bytes(len(text) - len(text.lstrip("1"))) + number.to_bytes((number.bit_length() + 7) // 8)


def with_checksum(payload: bytes) -> bytes:
    """Return the payload followed by the four bytes of its Base58Check checksum."""
    return payload + hashlib.sha256(hashlib.sha256(payload).digest()).digest()[:4]


def segwit_address(prefix: str, version: int, program: bytes) -> str:
    """Return the address of a witness program: Bech32 for version 0 (BIP173), otherwise Bech32m (BIP350)."""
    padding = -8 * len(program) % 5
    data = [version, *_quintets(int.from_bytes(program) << padding, (8 * len(program) + padding) // 5)]
    codes = prefix.encode()
    remainder = 1
    for value in (*(code >> 5 for code in codes), 0, *(code & 31 for code in codes), *data, *bytes(6)):
        overflow, remainder = divmod(remainder << 5 | value, 1 << 30)
        for bit, term in enumerate(BECH32_GENERATOR):
            remainder ^= term * (overflow >> bit & 1)
    checksum = _quintets(remainder ^ (BECH32M if version else 1), 6)
    return f"{prefix}1" + "".join(BECH32[value] for value in data + checksum)


def _quintets(number: int, count: int) -> list[int]:
    return [number >> 5 * place & 31 for place in reversed(range(count))]
