"""Arithmetic modulo q, the order of secp256k1, on numpy arrays of scalars.

A scalar is stored as 32 bytes, big-endian. Matrix products use 16 limbs of 16 bits (float64), sums and reductions use 8
words of 32 bits (int64). The most significant limb or word comes first. Matrix products are exact, because every
partial sum is an integer below 2^53. With Python's integers, a signature would take more than twice as long.

The time does not depend on secret values, except in `reduce` for fewer than 1 of 2^31 rows.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from mpc.params import SCALAR_LENGTH, Q

Bytes = NDArray[np.uint8]
Limbs = NDArray[np.float64]
Words = NDArray[np.int64]

_LIMBS: Final = SCALAR_LENGTH // 2
_WORDS: Final = SCALAR_LENGTH // 4
_WORD_MAX: Final = 2**32 - 1

# Allocate and free one large block here. After that, glibc reuses memory for smaller arrays instead of requesting it
# from the kernel, which saves up to 0.3 ms for each signature.
_KEPT_BY_ALLOCATOR: Final = 2**24
np.empty(_KEPT_BY_ALLOCATOR, np.uint8)

# 2^256 − q, which is equal to 2^256 modulo q but has only five words. `reduce` replaces multiples of 2^256 by multiples
# of this number.
_FOLD_WORDS: Final = 5
_FOLD: Final = np.frombuffer((2**256 - Q).to_bytes(4 * _FOLD_WORDS, "big"), ">u4").astype(np.int64)[:, None]


def limbs(scalars: Bytes) -> Limbs:
    """Convert 32-byte scalars, an array uint8 (rows, 32·k), to limbs below 2^16, an array float64 (rows, 16·k)."""
    return scalars.view(">u2").astype(np.float64)


def words(scalars: Bytes) -> Words:
    """Convert 32-byte scalars, an array uint8 (…, 32·k), to words below 2^32, an array int64 (…, 8·k)."""
    return scalars.view(">u4").astype(np.int64)


def scalar_words(scalars: Sequence[int]) -> Words:
    """Convert k integers, each in 0 … 2^256 − 1, to words below 2^32, an array int64 (8·k,)."""
    return words(np.frombuffer(b"".join([s.to_bytes(SCALAR_LENGTH, "big") for s in scalars]), np.uint8))


def all_reduced(scalars: Bytes) -> bool:
    """Return whether all 32-byte scalars in an array uint8 (rows, 32·k) are below q.

    Use it only for public values, because its time depends on them.
    """
    high = scalars.view(np.uint32).reshape(-1, _WORDS)  # the byte order doesn't matter, because 2^32 − 1 is FF FF FF FF
    suspects = high[high[:, 0] == _WORD_MAX]
    return all(int.from_bytes(row.tobytes(), "big") < Q for row in suspects)


def reduce(values: Words) -> bytes:
    """Reduce numbers modulo q. Each row of `values`, int64 (rows, 8), is one number. Return 32 bytes for each.

    Each word must be between −2^54 and 2^54. A few rare numbers take longer, because Python integers reduce them.
    """
    word = values.T.copy()
    quotient = (word[0] + (word[1] >> 32)) >> 32
    word[0] -= quotient << 32
    word[-_FOLD_WORDS:] += quotient * _FOLD
    for _ in range(2):
        carry = word[1:] >> 32
        word[1:] &= _WORD_MAX
        word[:-1] += carry
    # In these rows carries are left, or the value may still be ≥ q. For arrays of booleans numpy would use AVX-512,
    # after which many processors run a third slower for a millisecond.
    abnormal = (np.bitwise_or.reduce(word) | (word[0] + 1)) >> 32
    for row in np.flatnonzero(abnormal):
        value = sum(int(digit) << (32 * i) for i, digit in enumerate(word[::-1, row])) % Q
        word[:, row] = scalar_words([value])
    return word.T.astype(">u4").tobytes()


def combination(coefficients: Sequence[int]) -> Limbs:
    """Return a matrix, float64 (16·k, 8), that computes a weighted sum of each row of k scalars.

    ``coefficients``: the k weights. Multiply `limbs(rows)` by the matrix and pass the result to `reduce`. Use at
    most three weights, and the third must be 1. Then float64 computes all sums exactly, because they are below
    32·(2^16 − 1)·(2^32 − 1) + 2^33 < 2^53.
    """
    shifted: list[int] = []
    for c in reversed(coefficients):
        power = c
        for _ in range(_LIMBS):
            shifted.append(power)
            power = (power << 16) % Q
    return scalar_words(shifted[::-1]).astype(np.float64).reshape(-1, _WORDS)


def inner_products(weights: Limbs, scalars: Limbs) -> list[int]:
    """Return the weighted sum of each of k columns of scalars, modulo q. Each row has one weight.

    `weights`: the limbs of the weights, float64 (16, rows). `scalars`: the limbs of the scalars, each below 2^17,
    float64 (rows, 16·k). There may be 2^16 rows at most.
    """
    products = (weights @ scalars).reshape(_LIMBS, -1, _LIMBS).swapaxes(0, 1)
    # As in long multiplication, shift each row by one more column than the row above, and add up the columns. To shift
    # the rows, write them with 32 numbers each, and read the same memory as rows of 31.
    skewed = np.zeros((len(products), _LIMBS, 2 * _LIMBS))
    skewed[:, :, :_LIMBS] = products
    columns = 2 * _LIMBS - 1
    diagonals = skewed.reshape(len(products), -1)[:, : _LIMBS * columns].reshape(-1, _LIMBS, columns).sum(axis=1)
    return [_evaluate(diagonal) for diagonal in diagonals.astype(np.int64).tolist()]


def subset_sum(weights: Limbs, bits: Bytes) -> int:
    """Return the sum modulo q of the weights whose bit is 1.

    `weights`: their limbs, float64 (16, rows). `bits`: uint8 (rows,).
    """
    return _evaluate(np.einsum("lr,r", weights, bits.astype(np.float64)).astype(np.int64).tolist())


def _evaluate(terms: Sequence[int]) -> int:
    """Return the number with these limbs, modulo q. The most significant limb is first. Limbs may exceed 16 bits."""
    value = 0
    for term in terms:
        value = (value << 16) + term
    return value % Q
