"""Multiplication of two secret numbers of Alice by a random secret number of Bob. Both get shares of the products.

The protocol is RVOLE (DKLs23, protocol 5.2), with two later corrections (cryptography.md, section 6):

    Bob   → Alice   message 1: oblivious transfers (OT extension)                          4,720 bytes
    Alice → Bob     message 2: her masked numbers, and two values to check them           43,840 bytes

Alice has a_1 and a_2, Bob has b. Alice gets shares c_1 and c_2, Bob d_1 and d_2. Modulo the group's order:

    c_1 + d_1 = a_1·b
    c_2 + d_2 = a_2·b

The calls, with a new id ``psid``:

    bob, message1 = MulReceiver.start(bob_state, psid, draw)
    alice = verify_extension(alice_state, psid, message1)
    (c_1, c_2), message2 = alice.multiply(a_1, a_2, draw)
    d_1, d_2 = bob.finish(message2)

If a check fails, the other party cheated and may have learnt one secret bit. Ban it and never use the pair's set-up
again.
"""

import hashlib
import hmac
from collections.abc import Sequence
from functools import cache
from typing import Final, Self, final

import numpy as np

from mpc.errors import CheckFailed, Malformed
from mpc.group import SECP256K1, Draw
from mpc.hashing import TH, XOF, xof_rows
from mpc.limbs import (
    Bytes,
    Limbs,
    all_reduced,
    combination,
    inner_products,
    limbs,
    reduce,
    scalar_words,
    subset_sum,
    words,
)
from mpc.ot.bits import unpack
from mpc.ot.extension import extend, verify
from mpc.ot.state import AliceState, BobState
from mpc.params import (
    CHOICES_LENGTH,
    CORRECTIONS_LENGTH,
    EXTENDED_LENGTH,
    HASH_LENGTH,
    INPUTS,
    PRODUCT_LENGTH,
    SCALAR_LENGTH,
    WIDTH,
    XI,
    Q,
)
from mpc.secret import Confidential

_ROW: Final = WIDTH * SCALAR_LENGTH
_INPUT_LIMBS: Final = INPUTS * SCALAR_LENGTH // 2
_INDEX: Final = np.arange(XI, dtype=">u2").view(np.uint8).reshape(-1, 2)


@cache
def gadget() -> Limbs:
    """Return ξ public numbers as limbs, float64 (16, ξ). Bob's secret factor is the sum of a random subset.

    The numbers are hashes instead of powers of two, so that the factor stays secret even if a few of Bob's bits leak.
    """
    wide = XOF(XI * SCALAR_LENGTH, "gadget", XI.to_bytes(2, "big"))
    scalars = b"".join(
        SECP256K1.encode_scalar(int.from_bytes(wide[at : at + SCALAR_LENGTH], "big"))
        for at in range(0, len(wide), SCALAR_LENGTH)
    )
    return np.ascontiguousarray(limbs(np.frombuffer(scalars, np.uint8).reshape(XI, SCALAR_LENGTH)).T)


@final
class MulReceiver(Confidential):
    """Bob's side of one multiplication. Call `start`, then `finish` once. Never store this object."""

    __slots__ = ("_beta", "_extension", "_psid", "_rows", "b")

    def __init__(self, psid: bytes, beta: Bytes, rows: Bytes, extension: bytes) -> None:
        self._psid, self._extension = psid, extension
        self._beta = beta
        self._rows: Bytes | None = rows
        # Bob's secret factor, called chi in `mpc.sign`.
        self.b: Final[int] = subset_sum(gadget(), beta)

    @classmethod
    def start(cls, state: BobState, psid: bytes, draw: Draw) -> tuple[Self, bytes]:
        """Return Bob's side and message 1.

        `psid` (32 bytes): the id of this multiplication. Use each id only once.
        """
        choices = draw(f"mul/{psid.hex()}/beta", EXTENDED_LENGTH)
        rows, message = extend(state, psid, choices)
        return cls(psid, unpack(choices[:CHOICES_LENGTH]), rows, message), message

    def finish(self, message: bytes) -> tuple[int, int]:
        """Return Bob's shares (d_1, d_2) of the products, computed from message 2.

        Raises Malformed for an invalid message, and CheckFailed("mu") if Alice cheated: ban her. Raises RuntimeError on
        a second call, because a second call could reveal one more of Bob's secret bits to Alice.
        """
        if len(message) != PRODUCT_LENGTH:
            raise Malformed("multiplication: wrong length")
        if self._rows is None:
            raise RuntimeError("finish() was already called")
        rows, self._rows = self._rows, None
        # Check the message's format before using Bob's secret bits, so that a format error reveals nothing about them.
        corrections = np.frombuffer(message, np.uint8, CORRECTIONS_LENGTH).reshape(XI, _ROW)
        scalar, mu = message[CORRECTIONS_LENGTH:-HASH_LENGTH], message[-HASH_LENGTH:]
        if not all_reduced(corrections):
            raise Malformed("multiplication: a scalar is not reduced")
        eta = SECP256K1.decode_scalar(scalar)

        beta = self._beta[:, None]
        own = xof_rows(_ROW, "rowhash", self._psid, _INDEX, rows)
        own_limbs, sent_limbs = limbs(own), limbs(corrections)
        matrix = _challenge(_theta(self._psid, message[:CORRECTIONS_LENGTH], self._extension))
        sent_words = (sent_limbs @ matrix).astype(np.int64) - scalar_words((eta,))
        check = reduce((own_limbs @ matrix).astype(np.int64) + beta * sent_words)
        if not hmac.compare_digest(TH("mu", self._psid, check), mu):
            raise CheckFailed("mu")
        inputs = own_limbs[:, :_INPUT_LIMBS] + beta * sent_limbs[:, :_INPUT_LIMBS]
        d_1, d_2 = inner_products(gadget(), inputs)
        return d_1, d_2


@final
class MulSender(Confidential):
    """Alice's side of one multiplication, after Bob's OT extension has passed its check.

    Call `multiply` once. Never store this object.
    """

    __slots__ = ("_delta", "_extension", "_psid", "_rows")

    def __init__(self, psid: bytes, delta: bytes, rows: Bytes, extension: bytes) -> None:
        self._psid, self._extension = psid, extension
        self._delta = delta
        self._rows: Bytes | None = rows

    def multiply(self, a_1: int, a_2: int, draw: Draw) -> tuple[tuple[int, int], bytes]:
        """Return Alice's shares (c_1, c_2) of the products a_1·b and a_2·b, and message 2.

        Raises RuntimeError on a second call, because a second message would reveal secrets to Bob.
        """
        if self._rows is None:
            raise RuntimeError("multiply() was already called")
        rows, self._rows = self._rows, None
        a_hat = SECP256K1.random_scalar(draw, f"mul/{self._psid.hex()}/hat")
        zero = xof_rows(_ROW, "rowhash", self._psid, _INDEX, rows)
        one = xof_rows(_ROW, "rowhash", self._psid, _INDEX, rows ^ np.frombuffer(self._delta, np.uint8))
        zero_limbs = limbs(zero)
        c_1, c_2 = inner_products(gadget(), zero_limbs[:, :_INPUT_LIMBS])

        differences = words(zero) - words(one) + scalar_words((a_1 % Q, a_2 % Q, a_hat))
        corrections = reduce(differences.reshape(XI * WIDTH, -1))
        theta = _theta(self._psid, corrections, self._extension)
        eta = SECP256K1.encode_scalar(SECP256K1.mul_add(theta[0], a_1, SECP256K1.mul_add(theta[1], a_2, a_hat)))
        check = reduce((zero_limbs @ _challenge(theta)).astype(np.int64))
        return (-c_1 % Q, -c_2 % Q), corrections + eta + TH("mu", self._psid, check)


def verify_extension(state: AliceState, psid: bytes, message: bytes) -> MulSender:
    """Verify Bob's message 1 and return Alice's side of the multiplication.

    Raises Malformed for a wrong length, and CheckFailed("extension") if Bob cheated: ban him. Verify the messages of a
    pair one at a time, and store a ban before sending anything else. Otherwise Bob could learn more secret bits.
    """
    return MulSender(psid, state.delta, verify(state, psid, message), message)


def _theta(psid: bytes, corrections: bytes, extension: bytes) -> tuple[int, int]:
    """Hash Alice's masked inputs to two numbers, with which Bob checks these inputs.

    The hash includes Bob's message (Asharov, eprint 2026/976). With `psid`, which names the pair's set-up, it fixes the
    transfers before θ is known. SHA-256 shortens the messages first, because SHAKE is slower.
    """
    digests = hashlib.sha256(corrections).digest(), hashlib.sha256(extension).digest()
    wide = XOF(INPUTS * SCALAR_LENGTH, "theta", psid, *digests)
    return int.from_bytes(wide[:SCALAR_LENGTH], "big") % Q, int.from_bytes(wide[SCALAR_LENGTH:], "big") % Q


def _challenge(theta: Sequence[int]) -> Limbs:
    """Return a matrix that computes theta[0]·x + theta[1]·y + z for each row (x, y, z) of scalars."""
    return combination((*theta, 1))
