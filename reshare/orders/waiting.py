"""Orders that wait. An order is not a vote until it is in the journal, so until then operators can take it back.

| brake | effect on a waiting confirmation |
| --- | --- |
| an operator rejects the change | the rejection replaces it (`attempt_orders.order_abort`) |
| the vertex is stopped | it is suspended |
| its move is paused | it is suspended |
| its move or bulk deletion is cancelled | the deletion is pending again |

Only an operator's confirmation replaces a waiting rejection. No brake delays a rejection, a deadline, a step that is in
the journal, or an attempt that is committed.
"""

from enum import StrEnum
from uuid import UUID

from django.db.models import QuerySet

from audit import services as audit
from audit.models import Deletion
from reshare.models import MovedKey, Reshare
from reshare.orders import queries
from reshare.orders.wake import wake_worker
from reshare.rule.types import Kind, OrderKind
from reshare.rule.view import View

_UNDECIDED = (Reshare.State.RUNNING, Reshare.State.VOTING)


class Brake(StrEnum):
    """The reason why this vertex casts no confirmation for now."""

    STOPPED = "stopped"
    PAUSED = "paused"


def brake_on(row: Reshare) -> Brake | None:
    """Return what suspends this party's confirmation of an attempt. Snapshots read the same SQL."""
    found = queries.brake_on(row.id) if row.state in _UNDECIDED else None
    return Brake(found) if found else None


def is_uncast(view: View, rid: bytes) -> bool:
    """Return whether a confirmation is ordered, and the journal has neither a vote nor an accept of the attempt."""
    return view.ordered(OrderKind.CONFIRM, rid) and view.acceptor.vote(rid) is None and not _has_accepted(view, rid)


def is_waiting(view: View, rid: bytes) -> bool:
    """Return whether operators can still withdraw a confirmation. After a vote to abort, it orders the erasure."""
    orders_erasure = view.ordered(OrderKind.ERASE, rid) and view.acceptor.has_issued(Kind.ABORTED, rid)
    return is_uncast(view, rid) or (orders_erasure and not _has_accepted(view, rid))


def _has_accepted(view: View, rid: bytes) -> bool:
    return view.acceptor.accepted is not None and view.acceptor.accepted.rid == rid


def withdrawable(deletions: QuerySet[Deletion]) -> QuerySet[Deletion]:
    """Return those of these deletions whose confirmation waits."""
    return deletions.filter(own=True, state=Deletion.State.CONFIRMED, is_waiting=True)


def withdraw(deletions: QuerySet[Deletion], *, actor: str) -> list[Deletion]:
    """Make the waiting confirmations among these deletions pending again, and return them.

    Call this in a transaction that records its events last.
    """
    withdrawn = []
    for deletion in list(withdrawable(deletions).select_for_update(of=("self",)).order_by("id")):
        row = queries.lock_attempt(bytes.fromhex(deletion.attempt), bytes(deletion.party))
        if row is not None and row.state in _UNDECIDED and OrderKind.ERASE not in row.orders:
            row.orders.pop(OrderKind.CONFIRM, None)
            queries.store_orders_later(row)
            audit.deletion_withdraw(deletion=deletion, actor=actor)
            wake_worker(row)
            withdrawn.append(deletion)
    return withdrawn


def move_reason(move_id: UUID) -> str:
    """Return the reason that marks a confirmation as a move's own."""
    return f"move {move_id}"


def cancel_move(move_id: UUID, *, actor: str) -> None:
    """Keep a move from confirming any further deletion, and withdraw its confirmations that wait."""
    queries.lock_move_later(move_id)
    begun = Reshare.objects.filter(moved__move=move_id, state__in=(Reshare.State.WAITING, *_UNDECIDED))
    undecided = list(begun.exclude(old_share=None).only("rid"))
    own = Deletion.objects.filter(attempt__in=[row.attempt for row in undecided], own=True)
    withdraw(own.filter(reason=move_reason(move_id)), actor=actor)
    decided = own.exclude(state=Deletion.State.PENDING).values("key_id")
    keys = MovedKey.objects.filter(attempts__in=undecided, refused="").exclude(share__in=decided)
    keys.update(refused="the quorum change was cancelled before this vertex had voted")
