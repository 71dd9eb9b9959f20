"""The vertex's own signature in each receipt of its parties.

A backup contains a party's identity key, but not that of its vertex. So this signature tells the vertex's receipts from
those of a backup's reader. It never decides whether a receipt counts, because all vertices must count the same ones,
but a step that depends on a receipt without it waits for operators (`reshare.engine.unsigned_receipts`).
"""

from functools import lru_cache
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec

from keys import vertex_identity
from keys.receipts import signed
from keys.receipts.signed import Receipt
from keys.receipts.signers import FIELD, signature_of
from mpc.identity import Identity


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
        body = body | {FIELD: signature_of(Receipt(1, kind, subject, gid, k, digest, identity.public, body), vertex)}
    return signed.issue(identity, kind=kind, subject=subject, gid=gid, k=k, digest=digest, body=body)


@lru_cache(maxsize=1)
def _private_key(public_pem: str) -> ec.EllipticCurvePrivateKey:
    """Cached, because a move would ask the keystore for each receipt."""
    return vertex_identity.private_key()
