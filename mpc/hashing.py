"""The two hashes of all protocols: `TH` (32 bytes) and `XOF` (any length).

Both hash a tag, which names the purpose, and a list of parts. Each purpose needs a tag of its own. The
length (4 bytes, big-endian) stands before the tag's full name and before each part, so that different inputs have
different encodings:

    len(name) ‖ name ‖ len(part_1) ‖ part_1 ‖ …        with name = "vertex-mpc/<FORMAT>/<tag>"
"""

import hashlib
from collections.abc import Iterator
from functools import cache
from typing import Final

import numpy as np
from numpy.typing import NDArray

from mpc.params import FORMAT, HASH_LENGTH

Bytes = NDArray[np.uint8]

_LENGTH: Final = 4
_SIZES: Final = tuple(size.to_bytes(_LENGTH, "big") for size in range(256))  # encoded lengths, cached for speed
_COUNTERS: Final = tuple(bytes((counter,)) for counter in range(256))


@cache
def _tagged(tag: str) -> bytes:
    name = f"vertex-mpc/{FORMAT}/{tag}".encode()
    return len(name).to_bytes(_LENGTH, "big") + name


def encode(tag: str, *parts: bytes) -> bytes:
    """Return the input of `TH` and `XOF`: the tag and the length-prefixed parts."""
    pieces = [_tagged(tag)]
    for part in parts:
        size = len(part)
        pieces.append(_SIZES[size] if size < len(_SIZES) else size.to_bytes(_LENGTH, "big"))
        pieces.append(part)
    return b"".join(pieces)


def TH(tag: str, *parts: bytes) -> bytes:
    """Return SHA-256 of the tag and the length-prefixed parts: 32 bytes."""
    return hashlib.sha256(encode(tag, *parts)).digest()


def XOF(n: int, tag: str, *parts: bytes) -> bytes:
    """Return the first n bytes of SHAKE-128 of the tag and the length-prefixed parts.

    A short output is a prefix of a longer one, so the same tag and parts must not be used with two lengths.
    """
    return hashlib.shake_128(encode(tag, *parts)).digest(n)


def encode_rows(tag: str, *parts: bytes | Bytes) -> list[bytes]:
    """Return `encode(tag, …)` for each of many rows of parts. This is faster than calling `encode` for each row.

    Each part is a uint8 array (rows, width) with a value for each row, or bytes that are the same in all rows. At least
    one part must be an array.
    """
    [rows] = {len(part) for part in parts if isinstance(part, np.ndarray)}
    template = encode(tag, *(bytes(part.shape[1]) if isinstance(part, np.ndarray) else part for part in parts))
    buffer = np.empty((rows, len(template)), np.uint8)
    buffer[:] = np.frombuffer(template, np.uint8)
    at = len(_tagged(tag))
    for part in parts:
        width = part.shape[1] if isinstance(part, np.ndarray) else len(part)
        at += _LENGTH + width
        if isinstance(part, np.ndarray):
            buffer[:, at - width : at] = part
    inputs: list[bytes] = buffer.view(f"V{len(template)}").ravel().tolist()
    return inputs


def th_rows(tag: str, *parts: bytes | Bytes) -> Bytes:
    """Return `TH` of each row of parts, as an array uint8 (rows, 32). See `encode_rows` for the parts."""
    digests = b"".join([state.digest() for state in map(hashlib.sha256, encode_rows(tag, *parts))])
    return np.frombuffer(digests, np.uint8).reshape(-1, HASH_LENGTH)


def xof_rows(n: int, tag: str, *parts: bytes | Bytes) -> Bytes:
    """Return `XOF` of each row of parts, as an array uint8 (rows, n). See `encode_rows` for the parts."""
    digests = b"".join([state.digest(n) for state in map(hashlib.shake_128, encode_rows(tag, *parts))])
    return np.frombuffer(digests, np.uint8).reshape(-1, n)


def xof_counted(n: int, encoded: bytes) -> Iterator[bytes]:
    """Yield n bytes of `XOF` for each value of a counter from 0 to 255.

    `encoded`: the output of `encode`. The counter replaces its last byte.
    """
    stem = encoded[:-1]
    for counter in _COUNTERS:
        yield hashlib.shake_128(stem + counter).digest(n)
