"""This vertex's signed outcome, which its parties put into their receipts. Only workers can sign it."""

from functools import lru_cache

from cryptography.hazmat.primitives.asymmetric import ec

from keys import vertex_identity
from reshare.engine import queries
from reshare.models import Reshare
from reshare.proofs import outcomes
from reshare.rule.types import Receipt


def field_for(receipt: Receipt, row: Reshare | None) -> dict[str, list[bytes]]:
    """Return the field with the outcome for the body of this receipt, or no field if it has none."""
    if row is None or not outcomes.belongs_in(str(receipt.kind), joins=row.role == Reshare.Role.JOINING):
        return {}
    if (pem := queries.vertex_public_key()) is None:
        return {}
    [records] = queries.decisions_about_each([row.id])
    return {outcomes.FIELD: outcomes.issue(_private_key(pem), party=receipt.party, rid=receipt.rid, records=records)}


@lru_cache(maxsize=1)
def _private_key(public_pem: str) -> ec.EllipticCurvePrivateKey:
    """Return the vertex's identity key. Cached, because a move would ask the keystore twice for each key."""
    return vertex_identity.private_key()
