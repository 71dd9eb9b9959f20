"""Bit vectors and bit matrices in numpy. Bits inside bytes are little-endian everywhere."""

from typing import Final

import numpy as np
from numpy.typing import NDArray

Bytes = NDArray[np.uint8]

# Shifts and masks that transpose an 8 × 8 bit matrix, stored in a uint64 with one byte for each row.
_SWAPS: Final = ((7, 0x00AA00AA00AA00AA), (14, 0x0000CCCC0000CCCC), (28, 0x00000000F0F0F0F0))


def unpack(data: bytes) -> Bytes:
    """Return the bits of data, as an array of 0 and 1."""
    return np.unpackbits(np.frombuffer(data, np.uint8), bitorder="little")


def pack(bits: Bytes) -> bytes:
    """Pack bits, each 0 or 1, into bytes. This is the inverse of `unpack`."""
    return np.packbits(bits, bitorder="little").tobytes()


def masks(bits: Bytes) -> Bytes:
    """Turn 0 into 0x00 and 1 into 0xFF, for selection without a branch."""
    return np.uint8(0) - bits  # np.negative would use AVX-512, which slows many processors down for a while


def swap(bits: Bytes, left: Bytes, right: Bytes) -> tuple[Bytes, Bytes]:
    """Swap left[i] and right[i], uint8 (n, width), where bits[i] is 1.

    No branch or memory access depends on the bits.
    """
    difference = (left ^ right) & masks(bits)[:, None]
    return left ^ difference, right ^ difference


def transpose(matrix: Bytes) -> Bytes:
    """Transpose a bit matrix of r rows and c columns (multiples of 8): from uint8 (r, c/8) to uint8 (c, r/8)."""
    rows, width = matrix.shape
    blocks = matrix.reshape(rows // 8, 8, width).swapaxes(1, 2).copy().view("<u8")
    for shift, mask in _SWAPS:
        moved = blocks >> np.uint64(shift)
        moved ^= blocks
        moved &= np.uint64(mask)
        blocks ^= moved
        moved <<= np.uint64(shift)
        blocks ^= moved
    return blocks.view(np.uint8).reshape(rows // 8, width, 8).transpose(1, 2, 0).reshape(8 * width, rows // 8)


def product(matrix: Bytes, rows: Bytes) -> Bytes:
    """Multiply a bit matrix by rows of 128 bits, over GF(2).

    Shapes, all uint8: matrix (m, k/8), rows (k, 16), result (m, 16). The matrix must be public, because memory accesses
    depend on it. The rows may be secret.
    """
    count, width = matrix.shape
    fours = np.ascontiguousarray(rows).view(np.uint64).reshape(2 * width, 4, 2).swapaxes(0, 1).reshape(4, -1)
    table = np.zeros((16, 4 * width), np.uint64)
    for bit in range(4):
        np.bitwise_xor(table[: 1 << bit], fours[bit], out=table[1 << bit : 2 << bit])
    index = np.empty((width, 2, count), np.uint8)
    np.bitwise_and(matrix.T, np.uint8(15), out=index[:, 0])
    np.right_shift(matrix.T, np.uint8(4), out=index[:, 1])
    by_group = table.view("V16").T.ravel()  # the 16 sums of the first four rows, then those of the next four, …
    starts = np.arange(0, len(by_group), 16).reshape(width, 2, 1)
    terms = by_group.take(index + starts).view(np.uint64).reshape(2 * width, -1)
    sums: NDArray[np.uint64] = np.bitwise_xor.reduce(terms, axis=0)
    return sums.view(np.uint8).reshape(count, 16)


def parities(matrix: Bytes, vector: Bytes) -> Bytes:
    """Multiply a bit matrix, uint8 (m, k/8), by a bit vector, uint8 (k/8,), over GF(2). Return m bits, 0 or 1."""
    folded: Bytes = np.bitwise_xor.reduce(matrix & vector, axis=1)
    return np.bitwise_count(folded) & np.uint8(1)
