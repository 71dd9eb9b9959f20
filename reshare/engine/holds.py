"""The marks by which the deletion table shows that this party's step is held, or that its confirmation waits."""

from audit import services as audit
from audit.models import Deletion
from reshare.engine.snapshot import Snapshot
from reshare.orders.waiting import is_uncast, is_waiting
from reshare.rule.types import DeletionState


def mark_holds(snapshot: Snapshot) -> None:
    """Bring the marks up to date with the journal. Call this when the commit rule permits no further step."""
    view = snapshot.view
    for rid, state in view.deletions.items():
        waits = state == DeletionState.CONFIRMED and is_waiting(view, rid)
        held = _held_step(snapshot, rid, is_confirmed=waits)
        if (held, waits) != snapshot.stored_holds[rid]:
            audit.deletion_hold(attempt=rid.hex(), party=view.me, state=state, held=held, is_waiting=waits)


def _held_step(snapshot: Snapshot, rid: bytes, *, is_confirmed: bool) -> str:
    view, held = snapshot.view, snapshot.held.get(rid, ())
    if is_confirmed and (is_uncast(view, rid) or any(move.transition.order for move in held)):
        return Deletion.Held.CONFIRMATION.value
    if any(move.transition.name != "confirm" for move in held):
        return Deletion.Held.ERASURE.value
    is_undecided = rid not in view.facts.committed | view.facts.aborted
    is_held = any(move.transition.name == "abort" for move in snapshot.held_aborts.get(rid, ()))
    if is_undecided and is_held:
        return Deletion.Held.REJECTION.value
    return ""
