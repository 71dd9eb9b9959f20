"""The deletion table, and the decision to delete an old share. The table lists all shares that a reshare replaces.

The functions that the `reshare` app calls to keep the table current write no audit events. That app writes them.
"""

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db import transaction
from django.utils import timezone

from audit import queries, signals
from audit.models import Decision, Deletion
from audit.services.decisions import (
    DecisionKind,
    OperatorAnswer,
    Question,
    open_proposal,
    owner_actors,
    statement_hash,
)
from audit.services.events import record
from audit.services.people import PROPOSE, check_permission
from audit.statement import DeletionStatement
from vertex.errors import ApiError

_STATE = Deletion.State
_DESTROYED = "state that every exported copy of this share is destroyed"
# The possible next states for each state. An aborted deletion can still become erased, because the reshare can complete
# although one party has voted to abort it.
_MARKS: dict[str, frozenset[str]] = {
    _STATE.PENDING: frozenset({_STATE.CONFIRMED, _STATE.ERASED, _STATE.ABORTED}),
    _STATE.CONFIRMED: frozenset({_STATE.ERASED, _STATE.ABORTED}),
    _STATE.ABORTED: frozenset({_STATE.ERASED}),
    _STATE.ERASED: frozenset(),
}


def deletion_open(
    *,
    attempt: str,
    party: bytes,
    keygen_id: str,
    own: bool,
    gid: bytes,
    key_id: UUID | None,
    statement: dict[str, Any],
    requested_by: str,
    owner: str | None,
) -> Deletion:
    """Create the row for one party's old share in a reshare attempt, unless there is one. Return the row.

    `attempt`: the attempt's `rid` in hex. Raise ValueError if `statement` is not a `DeletionStatement`.
    """
    new = Deletion(
        attempt=attempt,
        party=party,
        keygen_id=keygen_id,
        own=own,
        gid=gid,
        key_id=key_id,
        statement=DeletionStatement.parse(statement).to_data(),
        requested_by=requested_by,
        owner=owner,
    )
    return new if queries.insert_deletion_if_new(new) else queries.deletion_of(attempt=attempt, party=party)


def deletion_ready(*, deletion: Deletion, statement: dict[str, Any] | None = None) -> None:
    """Allow operators to confirm a deletion. Call this when all parties of the new quorum have stored their shares.

    `statement` replaces the facts that operators see, unless they have decided already."""
    facts = None if statement is None else DeletionStatement.parse(statement).to_data()
    queries.mark_deletion_ready_later(deletion.pk, at=timezone.now(), statement=facts)


def deletion_mark(*, attempt: str, party: bytes, state: str) -> bool:
    """Set a deletion's state to confirmed, erased or aborted. Return False if its current state doesn't allow that."""
    earlier = [source for source, following in _MARKS.items() if state in following]
    if not earlier:
        return False
    return queries.set_deletion_state(attempt=attempt, party=party, state=state, at=timezone.now(), if_in=earlier)


def deletion_hold(*, attempt: str, party: bytes, state: str, held: str = "", is_waiting: bool = False) -> bool:
    """Record which step of a deletion is held, and whether its confirmation waits. By default, neither is the case.

    Return False if the deletion no longer has this `state`, because operators have changed their decision. So a worker
    calls this just before it takes their order to the journal.
    """
    return queries.set_deletion_hold(attempt=attempt, party=party, state=state, held=held, is_waiting=is_waiting)


def deletion_withdraw(*, deletion: Deletion, actor: str) -> None:
    """Make a waiting confirmation pending again. The caller must have locked the deletion."""
    _record("deletion.withdrawn", deletion, actor)
    undecided = dict.fromkeys(("confirmed_at", "decided_by", "decided_at")) | {"reason": "", "held": ""}
    queries.update_deletion_later(deletion, undecided | {"state": _STATE.PENDING, "is_waiting": False})


class DeleteShare(DecisionKind):
    """The decision to delete this vertex's old share. The share is erased when enough parties have confirmed."""

    name = "deletion"
    title = "Confirm deletion"
    meaning = "The old share is erased as soon as enough holders have confirmed. This can't be undone."
    done = "Confirmed: the share will be erased as soon as enough holders have confirmed."
    reject_title = "Reject the reshare"

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        deletion = _own_locked(UUID(subject))
        _check_open(deletion)
        condition = _DESTROYED if deletion.statement["exports"] else ""
        return Question(deletion.statement, involved=owner_actors(deletion.owner), condition=condition)

    def carry_out(self, decision: Decision) -> None:
        deletion_confirm(
            deletion_id=UUID(decision.subject),
            actor=decision.decided_by or "",
            reason=decision.reason,
            proposed_by=decision.proposed_by,
            proposed_reason=decision.proposed_reason,
            replaces_rejection=True,
            exports_destroyed=bool(decision.statement["exports"]),  # each operator has confirmed the condition
        )

    def may_reject(self, subject: str) -> bool:
        deletion = Deletion.objects.filter(pk=UUID(subject), own=True).only("state", "is_waiting").first()
        return deletion is not None and deletion.may_be_rejected

    def lock(self, subject: str) -> None:
        Deletion.objects.select_for_update().filter(id=UUID(subject)).first()

    def reject(self, subject: str, answer: OperatorAnswer) -> None:
        deletion_reject(deletion_id=UUID(subject), actor=answer.actor, reason=answer.reason)


@transaction.atomic
def deletion_confirm(
    *,
    deletion_id: UUID,
    actor: str,
    reason: str,
    proposed_by: str | None = None,
    proposed_reason: str = "",
    exports_destroyed: bool = False,
    bulk_id: UUID | None = None,
    replaces_rejection: bool = False,
    is_automatic: bool = False,
) -> Deletion:
    """Confirm the deletion of this vertex's old share, after operators or a policy have allowed it.

    This is possible even after this vertex has voted to abort the reshare, but only the operators' decision about this
    one share `replaces_rejection`. If the share was exported, operators must have stated `exports_destroyed`. `bulk_id`
    is the subject of their decision, if that covers many deletions. With `is_automatic`, nobody has just decided: a
    policy or an approved move confirms.

    Raise ApiError: not_found, already_voted, deletion_not_ready.
    """
    deletion = _own_locked(deletion_id)
    _check_open(deletion)
    if deletion.decision == "rejected" and not replaces_rejection:
        raise ApiError("already_voted", "an operator has rejected this deletion")
    previous = deletion.state
    if deletion.statement["exports"]:
        if not exports_destroyed:
            raise ApiError("deletion_not_ready", f"this share was exported: an operator must {_DESTROYED}")
        deletion.exports_destroyed = True
    _decide(deletion, _STATE.CONFIRMED, actor, reason)
    signals.deletion_confirmed.send(
        sender=Deletion, deletion=deletion, actor=actor, previous=previous, is_automatic=is_automatic
    )
    decided = _proposal(proposed_by, proposed_reason) | ({"bulk": str(bulk_id)} if bulk_id else {})
    _record("deletion.confirmed", deletion, actor, **decided, exports_destroyed=deletion.exports_destroyed)
    return deletion


@transaction.atomic
def deletion_reject(*, deletion_id: UUID, actor: str, reason: str) -> Deletion:
    """Vote to abort the reshare, and withdraw a waiting confirmation. One operator is enough.

    Raise ApiError: not_found, already_voted.
    """
    deletion = _own_locked(deletion_id)
    check_permission(actor, PROPOSE)
    if not DeleteShare().may_reject(str(deletion_id)):
        raise ApiError("already_voted", "this deletion was already decided")
    previous = deletion.state
    proposal = open_proposal(kind=DeleteShare.name, subject=str(deletion_id))
    _decide(deletion, _STATE.ABORTED, actor, reason)
    signals.deletion_rejected.send(sender=Deletion, deletion=deletion, actor=actor, previous=previous)
    first = _proposal(proposal.proposed_by, proposal.reason) if proposal else _proposal(None, "")
    _record("deletion.rejected", deletion, actor, **first)
    return deletion


def _proposal(actor: str | None, reason: str) -> dict[str, str | None]:
    return {"proposed_by": actor} | ({"proposed_reason": reason} if reason else {})


def _own_locked(deletion_id: UUID) -> Deletion:
    deletion = queries.lock_own_deletion(deletion_id)
    if deletion is None:
        raise ApiError("not_found", "this vertex has no share with this deletion id")
    return deletion


def _check_open(deletion: Deletion) -> None:
    if deletion.state in (_STATE.CONFIRMED, _STATE.ERASED):
        raise ApiError("already_voted", "the deletion of this share was already confirmed")
    if not deletion.may_be_confirmed:
        raise ApiError("deletion_not_ready", "a holder of the new quorum has not stored its share yet: confirm later")


def _decide(deletion: Deletion, state: str, actor: str, reason: str) -> None:
    now = timezone.now()
    fields: dict[str, Any] = {
        "state": state,
        f"{state}_at": now,
        "decided_by": actor,
        "decided_at": now,
        "reason": reason,
    }
    fields |= {"held": "", "is_waiting": state == _STATE.CONFIRMED}
    vars(deletion).update(fields)
    queries.update_deletion_later(deletion, fields | {"exports_destroyed": deletion.exports_destroyed})


def _record(action: str, deletion: Deletion, actor: str, **data: Any) -> None:
    record(action=action, actor=actor, subject=str(deletion.pk), data=_facts(deletion) | data)


def _facts(deletion: Deletion) -> dict[str, Any]:
    return {
        "attempt": deletion.attempt,
        "key_id": str(deletion.key_id),
        "gid": bytes(deletion.gid).hex(),
        "statement": statement_hash(deletion.statement).hex(),
        "reason": deletion.reason,
    }
