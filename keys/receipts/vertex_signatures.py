"""The vertex's own signature in each receipt of its parties.

A backup contains a party's identity key, but not that of its vertex. So this signature tells the vertex's receipts from
those of a backup's reader. It never decides whether a receipt counts, because all vertices must count the same ones.
"""

from functools import lru_cache
from typing import Any

import msgspec
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from keys import vertex_identity
from keys.cards.signed import digits_of
from keys.receipts import signed
from keys.receipts.signed import Receipt
from mpc.hashing import TH
from mpc.identity import Identity

FIELD = "vertex"  # of a receipt's body: the vertex's identity key (P-256, 33 bytes) and its signature
_PREFIX = b"vertex-receipt:"


def own_key() -> ec.EllipticCurvePrivateKey | None:
    """Return this vertex's identity key, or None before a worker has made it. Only workers can call this."""
    pem = vertex_identity.public_pem()
    return None if pem is None else _private_key(pem)


def issue(
    identity: Identity,
    vertex: ec.EllipticCurvePrivateKey | None,
    *,
    kind: str,
    subject: bytes,
    gid: bytes,
    k: int,
    digest: bytes,
    body: dict[str, Any],
) -> bytes:
    """Return a new receipt, signed by the party's vertex and then by the party."""
    if vertex is not None:
        message = _message(Receipt(1, kind, subject, gid, k, digest, identity.public, body))
        public = vertex.public_key().public_bytes(Encoding.X962, PublicFormat.CompressedPoint)
        body = body | {FIELD: [public, vertex.sign(message, ec.ECDSA(SHA256()))]}
    return signed.issue(identity, kind=kind, subject=subject, gid=gid, k=k, digest=digest, body=body)


def signer_of(receipt: Receipt) -> str | None:
    """Return the digits of the vertex that has signed a receipt. Return None if it has no valid signature of one."""
    try:
        public, signature = msgspec.convert(receipt.body.get(FIELD), tuple[bytes, bytes])
        return _verified_digits(public, signature, _message(receipt))
    except (msgspec.MsgspecError, TypeError, ValueError, OverflowError, RecursionError, InvalidSignature):
        return None


def _message(receipt: Receipt) -> bytes:
    body = {name: value for name, value in receipt.body.items() if name != FIELD}
    unsigned = msgspec.structs.replace(receipt, body=body)
    return _PREFIX + TH("receipt of a vertex", msgspec.msgpack.encode(unsigned, order="sorted"))


@lru_cache(maxsize=4096)
def _verified_digits(public: bytes, signature: bytes, message: bytes) -> str:
    """Cached, because every snapshot of an attempt has the same receipts."""
    key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), public)
    key.verify(signature, message, ec.ECDSA(SHA256()))
    return digits_of(key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode())


@lru_cache(maxsize=1)
def _private_key(public_pem: str) -> ec.EllipticCurvePrivateKey:
    """Cached, because a move would ask the keystore for each receipt."""
    return vertex_identity.private_key()
