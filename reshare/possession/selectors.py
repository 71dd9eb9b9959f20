"""The new holders' statuses and the steps that wait for them, for the API, messages and the auditor's report."""

from datetime import datetime, timedelta
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Q, QuerySet

from audit.models import Deletion
from reshare.engine.alarms import Alarm
from reshare.models import Reshare
from reshare.possession.status import NewHolder, holders_now

SAMPLE = 10  # the held keys of a move whose holders are read, because clients poll moves of up to 1,000 keys


class HeldKeys(NamedTuple):
    """The number of a move's keys that wait for a lost or unresponsive new holder, and those holders' vertices."""

    number: int
    vertices: list[str]


def open_holders(row: Reshare) -> list[NewHolder]:
    """Return the new holders of an open reshare. Nobody asks for proofs after its end, so it then has none."""
    return holders_now(row) if row.state in Reshare.OPEN else []


def held_step(row: Reshare) -> str | None:
    """Return the `Deletion.Held` step of this vertex that waits for the new holders, if there is one."""
    if row.state not in Reshare.OPEN:
        return None
    deletions = Deletion.objects.filter(attempt=row.attempt, party=row.identity.public, erased_at=None)
    rejected = Q(state=Deletion.State.ABORTED, held=Deletion.Held.CONFIRMATION)  # until a worker clears the hold
    return deletions.exclude(rejected).values_list("held", flat=True).first() or None


def vote_deadline(row: Reshare) -> datetime | None:
    """Return when the old holders that have not voted abort the reshare, or None if the vote is over."""
    if row.state not in (Reshare.State.RUNNING, Reshare.State.VOTING) or row.began_at is None or row.vote_by is None:
        return None
    return row.began_at + timedelta(seconds=row.vote_by)


def holder_data(holder: NewHolder) -> dict[str, Any]:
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


def held_reshares(move_id: UUID) -> QuerySet[Reshare]:
    """Return the reshares of a move that wait for a lost or unresponsive new holder, the oldest first."""
    alarms = [Alarm.SHARE_MISSING, Alarm.HOLDER_SILENT]
    held = Reshare.objects.filter(moved__move=move_id, state__in=Reshare.OPEN, alarms__has_any_keys=alarms)
    return with_shares(held).order_by("created_at")


def held_keys(move_id: UUID) -> HeldKeys:
    """Return the keys of a move that wait for new holders. The vertices are those of the first `SAMPLE` keys."""
    rows = held_reshares(move_id)
    if not (number := rows.count()):
        return HeldKeys(0, [])
    vertices = set[str]()
    for row in rows.select_related("moved")[:SAMPLE]:
        names = row.moved.facts["new"]["parties"] if row.moved else {}
        vertices.update(names.get(each.keygen_id, each.keygen_id) for each in holders_now(row) if each.is_blocking)
    return HeldKeys(number, sorted(vertices))
