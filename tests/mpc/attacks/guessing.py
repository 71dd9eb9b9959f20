"""An attack on the oblivious-transfer extension, in which a cheating Bob guesses two bits of Alice's secret Δ."""

from __future__ import annotations

import numpy as np

from mpc.hashing import XOF
from mpc.ot.bits import product, transpose
from mpc.ot.extension import _check_matrix, _digest, _rows
from mpc.ot.state import BobState

# Bob's guesses (group, value): the value of Alice's two bits of Δ in this group. Bob needs no guess of 0, because the
# value is 0 if the guesses 1, 2 and 3 are wrong.
GUESSES = [(group, value) for group in range(64) for value in (1, 2, 3)]


def cheating(state: BobState, psid: bytes, group: int, value: int) -> bytes:
    """Return Bob's message of the OT extension, with one wrong choice bit in `group`.

    It passes Alice's check only if her two bits of Δ in this group are `value`.
    """
    choices = XOF(73, "test/choices", psid)
    index = np.broadcast_to(np.arange(4, dtype=np.uint8), (64, 4))
    seeds = _rows(psid, index, state.leaves)
    corrections = np.bitwise_xor.reduce(seeds, axis=1) ^ np.frombuffer(choices, np.uint8)
    corrections[group, 0] ^= 1
    columns = np.stack((seeds[:, 2] ^ seeds[:, 3], seeds[:, 1] ^ seeds[:, 3]), axis=1)
    columns[group, 0, 0] ^= value >> 1  # matches the error in Alice's columns if the guess is right
    columns[group, 1, 0] ^= value & 1
    rows = transpose(columns.reshape(128, 73))
    sent = corrections.tobytes()
    matrix = _check_matrix(psid, sent)
    honest = np.unpackbits(np.frombuffer(choices, np.uint8), bitorder="little")
    bits = np.unpackbits(matrix, axis=1, bitorder="little")
    check = np.packbits((bits @ honest[:456] + honest[456:]) % 2, bitorder="little")
    return sent + check.tobytes() + _digest(psid, product(matrix, rows[:456]) ^ rows[456:])
