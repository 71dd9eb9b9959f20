"""This vertex's signed outcome, which its parties put into their receipts. Only workers can sign it."""

from cryptography.hazmat.primitives.asymmetric import ec

from reshare.engine import queries
from reshare.models import Reshare
from reshare.proofs import outcomes
from reshare.rule.types import Receipt


def field_for(
    receipt: Receipt, row: Reshare | None, vertex: ec.EllipticCurvePrivateKey | None
) -> dict[str, list[bytes]]:
    """Return the field with the outcome for the body of this receipt, or no field if it has none."""
    if row is None or vertex is None:
        return {}
    if not outcomes.belongs_in(str(receipt.kind), joins=row.role == Reshare.Role.JOINING):
        return {}
    [records] = queries.decisions_about_each([row.id])
    return {outcomes.FIELD: outcomes.issue(vertex, party=receipt.party, rid=receipt.rid, records=records)}
