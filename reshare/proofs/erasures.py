"""The statements that prove that an old share is gone from the keystore that first stored it: the *original*.

The commit rule counts every DELETED receipt. The ledger and the verifier are stricter, because a backup lets others
sign one: a vertex that has restored a copy of the share, and anybody who has read the backup. The original then counts
until one of the party's vertices signs a statement about it, which travels in `Declaration.original`. So does a
share whose data key was absent when its vertex had to erase it.
"""

from collections.abc import Iterable
from contextlib import suppress

from cryptography.hazmat.primitives.asymmetric import ec
from msgspec.structs import replace

from audit import declarations
from audit.declarations import Declaration
from keys.receipts.signed import Receipt
from keys.receipts.signers import FIELD, signature_of, signer_of
from reshare.proofs import outcomes
from reshare.proofs.shares_left import reports_absence


def is_about_copy(deletion: Receipt) -> bool:
    """Return whether a DELETED receipt reports the erasure of a share that was restored from a backup."""
    return any(
        (declared.party, declared.gid, declared.kind) == (deletion.party, deletion.gid, "restored")
        and declared.destroyed_at is not None
        for declared in declarations.carried_by(deletion.body).values()
    )


def is_about_absent(deletion: Receipt, deletions: Iterable[Receipt]) -> bool:
    """Return whether a DELETED receipt, or another of its vertex about the same share, reports an absent data key.

    A vertex signs one for each ballot, and a stored one may lack that check.
    """
    same = (other for other in deletions if (other.party, other.gid) == (deletion.party, deletion.gid))
    return any(reports_absence(other) and signer_of(other) == signer_of(deletion) for other in same)


def erases_original(deletion: Receipt, vertex: str | None) -> bool:
    """Return whether a DELETED receipt is about the original, and signed by `vertex` (its digits) if that is known.

    It ends the original unless it `is_about_absent`.
    """
    return (vertex is None or signer_of(deletion) == vertex) and not is_about_copy(deletion)


def with_original(declared: Declaration, vertex: ec.EllipticCurvePrivateKey) -> Declaration:
    """Add a vertex's statement that the original is gone too to the destruction of a restored share."""
    return replace(declared, original=signature_of(_statement(declared), vertex))


def original_ended_by(declared: Declaration) -> str | None:
    """Return the digits of the vertex that states that the original is gone. The caller must check whose they are."""
    if declared.kind != "restored" or declared.destroyed_at is None:
        return None
    return signer_of(_statement(declared))


def vertices_in(signed: Iterable[Receipt]) -> set[str]:
    """Return the digits of the vertices whose outcomes are in these receipts."""
    found = set()
    for receipt in signed:
        with suppress(outcomes.BadOutcome):
            if (outcome := outcomes.carried_by(receipt)) is not None:
                found.add(outcome.digits)
    return found


def _statement(declared: Declaration) -> Receipt:
    """Return what the vertex signs. No real receipt has this kind, and the serial prevents a replay after a dispute."""
    body = {"time": declared.destroyed_at, "serial": declared.serial, FIELD: declared.original}
    return Receipt(1, "ORIGINAL DESTROYED", declared.gid, declared.gid, 0, b"", declared.party, body)
