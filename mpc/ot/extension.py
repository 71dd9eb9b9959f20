"""OT extension: ξ new oblivious transfers for each multiplication, computed from the pair's stored state.

The protocol is SoftSpokenOT (cryptography.md, section 5):

    Bob   → Alice   64 corrections, and two values to check them

Afterwards both have a row of 16 bytes for each transfer. The two rows are equal if Bob's secret choice is 0. If it is
1, their XOR is Alice's secret Δ.

`psid` (32 bytes) is the id of one multiplication. Two multiplications with the same id would reveal the difference of
their inputs.

With each check, a cheating Bob can learn bits of Δ, which all sessions of the pair use. So the caller must check the
messages of a pair one at a time. It must store a failure durably before it sends anything else.
"""

import hmac
from typing import Final

import numpy as np
from numpy.typing import NDArray

from mpc.errors import CheckFailed, Malformed
from mpc.hashing import TH, XOF, xof_rows
from mpc.ot.bits import masks, pack, parities, product, transpose, unpack
from mpc.ot.state import AliceState, BobState
from mpc.params import (
    BASE_OTS,
    CHECK_BITS,
    CHOICES_LENGTH,
    EXTENDED_LENGTH,
    EXTENSION_LENGTH,
    GROUPS,
    HASH_LENGTH,
    LEAVES,
    XI,
)

Bytes = NDArray[np.uint8]

_ALL: Final = np.tile(np.arange(LEAVES, dtype=np.uint8), (GROUPS, 1))
_DISTANCES: Final = np.arange(1, LEAVES, dtype=np.uint8)
_GROUP: Final = np.arange(GROUPS, dtype=np.uint8)


def extend(state: BobState, psid: bytes, choices: bytes) -> tuple[Bytes, bytes]:
    """Return Bob's rows, uint8 (ξ, 16), and his message.

    `choices`: `EXTENDED_LENGTH` new random bytes. The first ξ bits are Bob's secret choices. The other 128 hide
    these choices in the value that Alice checks.
    """
    seeds = _rows(psid, _ALL, state.leaves)
    corrections = np.bitwise_xor.reduce(seeds, axis=1) ^ np.frombuffer(choices, np.uint8)
    columns = seeds[:, 2:0:-1] ^ seeds[:, 3:]
    rows = transpose(columns.reshape(BASE_OTS, EXTENDED_LENGTH))
    sent = corrections.tobytes()
    matrix = _check_matrix(psid, sent)
    tail = unpack(choices[CHOICES_LENGTH:])
    check = pack(parities(matrix, np.frombuffer(choices, np.uint8, CHOICES_LENGTH)) ^ tail)
    return rows[:XI], sent + check + _digest(psid, product(matrix, rows[:XI]) ^ rows[XI:])


def verify(state: AliceState, psid: bytes, message: bytes) -> Bytes:
    """Verify Bob's message and return Alice's rows, uint8 (ξ, 16).

    Raises Malformed for a wrong length, and CheckFailed("extension") if Bob cheated: ban him. The whole message is
    checked in one comparison, so that the time does not reveal which part is wrong.
    """
    if len(message) != EXTENSION_LENGTH:
        raise Malformed("OT extension: wrong length")
    end = GROUPS * EXTENDED_LENGTH
    sent, digest = message[:end], message[-HASH_LENGTH:]
    corrections = np.frombuffer(sent, np.uint8).reshape(GROUPS, EXTENDED_LENGTH)
    delta = unpack(state.delta).reshape(GROUPS, 2)
    seeds = _rows(psid, (2 * delta[:, :1] + delta[:, 1:]) ^ _DISTANCES, state.leaves)
    columns = seeds[:, 1::-1] ^ seeds[:, 2:]
    columns ^= masks(delta)[:, :, None] & corrections[:, None, :]
    rows = transpose(columns.reshape(BASE_OTS, EXTENDED_LENGTH))
    matrix = _check_matrix(psid, sent)
    check = masks(unpack(message[end:-HASH_LENGTH]))[:, None] & np.frombuffer(state.delta, np.uint8)
    if not hmac.compare_digest(_digest(psid, product(matrix, rows[:XI]) ^ rows[XI:] ^ check), digest):
        raise CheckFailed("extension")
    return rows[:XI]


def _rows(psid: bytes, index: Bytes, leaves: Bytes) -> Bytes:
    """Expand each secret seed to ξ + 128 pseudorandom bits for this multiplication, uint8 (64, n, ξ/8 + 16).

    `leaves`: n seeds of each group, uint8 (64, n, 16). `index`: each seed's number in its group, uint8 (64, n).
    """
    count = index.shape[1]
    groups = _GROUP.repeat(count)[:, None]
    flat = leaves.reshape(GROUPS * count, -1)
    return xof_rows(EXTENDED_LENGTH, "row", psid, groups, index.reshape(-1, 1), flat).reshape(GROUPS, count, -1)


def _check_matrix(psid: bytes, corrections: bytes) -> Bytes:
    """Return the random bit matrix of the consistency check, uint8 (128, ξ/8).

    It is a hash of Bob's corrections, so he must choose them before he knows the matrix.
    """
    matrix = XOF(CHECK_BITS * CHOICES_LENGTH, "check", psid, corrections)
    return np.frombuffer(matrix, np.uint8).reshape(CHECK_BITS, CHOICES_LENGTH)


def _digest(psid: bytes, check_rows: Bytes) -> bytes:
    """Return the hash of the rows that the consistency check compares."""
    return TH("tt", psid, check_rows.tobytes())
