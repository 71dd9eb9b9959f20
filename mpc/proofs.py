"""Schnorr proofs of knowledge of a discrete logarithm, each bound to its context (cryptography.md, sections 2 and 7).

A proof is commitment point ‖ response: 33 + 32 bytes on secp256k1, 32 + 32 on Ed25519. ``context`` must name session,
prover and purpose, and the index if there are several proofs.
"""

from __future__ import annotations

from mpc.errors import Malformed
from mpc.group import Draw, Group, Point
from mpc.hashing import TH, XOF

_WIDE = 48


def prove(group: Group, secret: int, statement: Point, context: tuple[bytes, ...], draw: Draw, label: str) -> bytes:
    """Return a proof that the prover knows ``secret`` with secret·G = statement.

    The nonce is a hash of random bytes, the secret and the context. So two proofs have different nonces even if the
    random bytes are equal.
    """
    hedged = TH("schnorr/nonce", group.encode_scalar(secret), draw(label, 32), statement.to_bytes(), *context)
    nonce = group.reduce(XOF(_WIDE, "schnorr/scalar", hedged))
    commitment = group.base_mul(nonce)
    response = group.mul_add(_challenge(group, commitment, statement, context), secret, nonce)
    return commitment.to_bytes() + group.encode_scalar(response)


def verify(group: Group, statement: Point, context: tuple[bytes, ...], proof: bytes) -> bool:
    """Return whether ``proof`` proves knowledge of the discrete logarithm of ``statement`` in this context."""
    try:
        commitment = group.decode(proof[: group.point_length])
        response = group.decode_scalar(proof[group.point_length :])
    except Malformed:
        return False
    challenge = _challenge(group, commitment, statement, context)
    return group.base_mul(response) == group.add(commitment, group.mul_public(statement, challenge))


def _challenge(group: Group, commitment: Point, statement: Point, context: tuple[bytes, ...]) -> int:
    parts = (group.name.encode(), commitment.to_bytes(), statement.to_bytes(), *context)
    return int.from_bytes(XOF(_WIDE, "schnorr/challenge", *parts), "big") % group.order


def prove_share(group: Group, secret: int, identity: bytes, digest: bytes, draw: Draw) -> bytes:
    """Return a proof that this party knows its key share. Other parties verify the proof.

    ``digest`` (32 B): the digest of the key generation or reshare in which the party got the share, or a tagged hash
    of another occasion.
    """
    return prove(group, secret, group.base_mul(secret), _share_context(identity, digest), draw, "proof/share")


def verify_share(group: Group, public_share: Point, identity: bytes, digest: bytes, proof: bytes) -> bool:
    """Return whether ``proof`` proves that the party ``identity`` knows its key share.

    ``digest`` is as in `prove_share`.
    """
    return verify(group, public_share, _share_context(identity, digest), proof)


def _share_context(identity: bytes, digest: bytes) -> tuple[bytes, ...]:
    return b"share", identity, digest
