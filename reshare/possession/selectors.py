"""The new holders' statuses and the steps that wait for them, for the API, messages and the auditor's report."""

from datetime import datetime, timedelta
from typing import Any

from django.db.models import QuerySet

from audit.holdings import standing
from audit.models import Deletion
from reshare.models import Reshare
from reshare.possession.old_quorum import OldQuorum, old_quorum_now, unknown_old_quorum
from reshare.possession.status import ShareHolder, holders_now


def open_holders(row: Reshare) -> list[ShareHolder]:
    """Return the new holders of an open reshare. Nobody asks for proofs after its end, so it then has none."""
    return holders_now(row) if row.state in Reshare.OPEN else []


def open_old_quorum(row: Reshare) -> OldQuorum:
    """Return the old quorum of a reshare. It matters only while the key may depend on the new shares."""
    is_needed = row.state in Reshare.OPEN or (row.state == Reshare.State.ABORTED and _has_parked_shares(row))
    return old_quorum_now(row) if is_needed else unknown_old_quorum(row)


def _has_parked_shares(row: Reshare) -> bool:
    is_replaced = Reshare.objects.filter(gid=row.gid, completed_at__isnull=False).exists()
    return not is_replaced and standing().filter(origin=row.gid, gid=row.new_gid, kind="parked").exists()


def held_step(row: Reshare) -> str | None:
    """Return the `Deletion.Held` step of this vertex that waits for evidence, if there is one."""
    if row.state not in Reshare.OPEN:
        return None
    deletions = Deletion.objects.filter(attempt=row.attempt, party=row.identity.public, erased_at=None)
    return deletions.values_list("held", flat=True).first() or None


def vote_deadline(row: Reshare) -> datetime | None:
    """Return when the old holders that have not voted abort the reshare, or None if the vote is over."""
    if row.state not in (Reshare.State.RUNNING, Reshare.State.VOTING) or row.began_at is None or row.vote_by is None:
        return None
    return row.began_at + timedelta(seconds=row.vote_by)


def holder_data(holder: ShareHolder) -> dict[str, Any]:
    """Return a new holder for the API."""
    return {
        "keygen_id": holder.keygen_id,
        "here": holder.here,
        "status": holder.status,
        "loss": holder.loss,
        "waived": holder.is_waived,
        "proved_at": holder.proved_at,
        "asked_since": holder.asked_since,
        "unresponsive": holder.is_unresponsive,
        "warning": holder.warning,
    }


def with_shares(reshares: QuerySet[Reshare]) -> QuerySet[Reshare]:
    """Return these reshares with the related rows that `holders_now` reads."""
    return reshares.select_related("identity", "new_share").defer("hellos", "new_share__sealed_share")
