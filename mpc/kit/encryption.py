"""Verifiable encryption of a scalar y to a custodian, by cut and choose. Anybody who knows y·G can verify it.

Each of 128 rows encrypts a random r and r + y. A hash of all rows chooses one of the two, which the prover opens. The
custodian decrypts the other one, and subtracts. One correct row is enough for that.

    proof = challenge (16 B) ‖ 128 × (opened value (32 B) ‖ its seed (32 B) ‖ other ciphertext (80 B))

A `label` (32 B) must name the kit, the prover and the custodian, and must fix y·G.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from mpc.errors import Malformed
from mpc.group import Draw, Group, Point
from mpc.hashing import TH, XOF
from mpc.sealing import SealError, seal_with, unseal

ROWS: Final = 128  # a cheater can search offline for a challenge, so statistical security is not enough
_CHALLENGE, _ROW = ROWS // 8, 144
PROOF_BYTES: Final = _CHALLENGE + ROWS * _ROW
_PURPOSE: Final = "kit row"


def encrypt(group: Group, secret: int, key: bytes, label: bytes, draw: Draw) -> bytes:
    """Return the proof that encrypts `secret` to the X25519 key `key`.

    A row that is opened both ways reveals the secret. So all rows come from one seed that depends on the label: a
    process that is resumed twice from a snapshot then repeats either the whole proof, or no row.
    """
    seed = draw(f"kit/{label.hex()}", 32)

    def expand(name: str, size: int) -> bytes:
        return XOF(size, "kit/row", seed, label, name.encode())

    committed, answers = [], []
    for row in range(ROWS):
        r = group.random_scalar(expand, f"{row}")
        values = group.encode_scalar(r), group.encode_scalar(group.mul_add(1, secret, r))
        openings = [values[side] + expand(f"{row}/{side}", 32) for side in (0, 1)]
        sealed = [_sealed(openings[side], key, label, row, side) for side in (0, 1)]
        committed += [group.base_mul(r).to_bytes(), *sealed]
        answers.append((openings[0] + sealed[1], openings[1] + sealed[0]))
    challenge = _challenge(label, committed)
    return challenge + b"".join(answers[row][_side(challenge, row)] for row in range(ROWS))


def verify(group: Group, point: Point, key: bytes, label: bytes, proof: bytes, *, is_stored: bool = False) -> None:
    """Raise Malformed unless the holder of `key` can decrypt the discrete logarithm of `point` from the proof.

    A repeated mask can reveal that logarithm. A proof that `is_stored` may have one, because its kit must still open.
    """
    committed, masks, negated = [], set(), group.negate(point)
    for row, side, opening, other in _rows(proof):
        opened = group.base_mul(group.decode_scalar(opening[:32]))
        mask = group.add(opened, negated) if side else opened
        if mask.is_identity:
            raise Malformed("a row of an encryption to a custodian has no mask")
        masks.add(mask.to_bytes())
        sealed = _sealed(opening, key, label, row, side)
        committed += [mask.to_bytes(), *((other, sealed) if side else (sealed, other))]
    if _challenge(label, committed) != proof[:_CHALLENGE]:
        raise Malformed("the proof of an encryption to a custodian is wrong")
    if len(masks) < ROWS and not is_stored:
        raise Malformed("two rows of an encryption to a custodian have the same mask")


def decrypt(group: Group, point: Point, key: X25519PrivateKey, label: bytes, proof: bytes) -> int:
    """Return the discrete logarithm of `point` from a verified proof. Raises Malformed if no row has it.

    A cheater can get a few bad rows past the verifier, so a row that fails is no error.
    """
    for row, side, opening, other in _rows(proof):
        with suppress(SealError, Malformed):
            opened = group.decode_scalar(opening[:32])
            hidden = group.decode_scalar(unseal(key, other, _PURPOSE, *_context(label, row, 1 - side)))
            secret = group.mul_add(-1, hidden, opened) if side else group.mul_add(-1, opened, hidden)
            if group.base_mul(secret) == point:
                return secret
    raise Malformed("no row of an encryption opens with this custodian's key")


def _rows(proof: bytes) -> Iterator[tuple[int, int, bytes, bytes]]:
    """Yield each row's number, its opened side (0 or 1), that side's value and seed, and the other ciphertext."""
    if len(proof) != PROOF_BYTES:
        raise Malformed("an encryption to a custodian has the wrong length")
    for row, at in enumerate(range(_CHALLENGE, PROOF_BYTES, _ROW)):
        yield row, _side(proof, row), proof[at : at + 64], proof[at + 64 : at + _ROW]


def _sealed(opening: bytes, key: bytes, label: bytes, row: int, side: int) -> bytes:
    return seal_with(TH("kit/coins", opening[32:]), key, opening[:32], _PURPOSE, *_context(label, row, side))


def _context(label: bytes, row: int, side: int) -> tuple[bytes, ...]:
    return label, bytes((row,)), bytes((side,))


def _challenge(label: bytes, committed: Sequence[bytes]) -> bytes:
    return XOF(_CHALLENGE, "kit/challenge", label, b"".join(committed))


def _side(challenge: bytes, row: int) -> int:
    return challenge[row // 8] >> row % 8 & 1
