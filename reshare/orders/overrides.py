"""The decision of operators to give up the new shares although the old quorum is not proved."""

from collections.abc import Sequence
from datetime import datetime
from uuid import UUID

from django.db.models import QuerySet

from reshare.models import Reshare
from reshare.orders.wake import wake_worker
from reshare.possession.old_quorum import SILENT, Doubt, OldQuorum, old_quorum_now, old_quorums_now
from reshare.possession.outages import outages_of


def describe_doubts(row: Reshare) -> list[Doubt]:
    """Return the old holders that an override would name, for its statement."""
    old = old_quorum_now(row)
    return list(map(old.doubt_about, old.doubted))


def attempts_to_override(move_id: UUID) -> QuerySet[Reshare]:
    """Return the attempts of a move that an override covers: those that are undecided, or may have parked shares."""
    states = (Reshare.State.RUNNING, Reshare.State.VOTING, Reshare.State.ABORTED)
    return Reshare.objects.filter(moved__move=move_id, state__in=states, ended_at=None)


def store_override(row: Reshare, doubts: Sequence[Doubt], at: datetime) -> None:
    """Store an override that names these holders, and one for the same vertices in all attempts of the row's move.

    The caller must have locked the move, if there is one.
    """
    same = Reshare.objects.filter(id=row.id)
    if row.moved is not None:
        same |= attempts_to_override(row.moved.move_id)
    same = same.select_for_update(of=("self",)).select_related("identity", "old_share", "session")
    quorums = old_quorums_now(list(same.defer("hellos", "old_share__sealed_share").order_by("id")))
    shown = next(old for old in quorums if old.row.id == row.id)
    causes = {doubt["keygen_id"]: doubt["cause"] for doubt in doubts}
    by_vertex = {
        vertex: causes[holder.keygen_id]
        for holder in shown.holders
        if holder.keygen_id in causes
        for vertex in outages_of(shown.quorum.gid, holder.party)
    }
    for old in quorums:
        named = list(doubts) if old is shown else _doubts_like(old, by_vertex)
        if old is shown or named or not doubts:
            Reshare.objects.filter(id=old.row.id).update(override={"at": at.isoformat(), "holders": named})
            wake_worker(old.row)


def _doubts_like(old: OldQuorum, causes: dict[str, str]) -> list[Doubt]:
    """Describe the holders of another key at these vertices. A lost one counts only for the same cause."""
    return [
        old.doubt_about(holder)
        for holder in old.holders
        if any(causes.get(vertex) == (holder.loss or SILENT) for vertex in outages_of(old.quorum.gid, holder.party))
    ]
