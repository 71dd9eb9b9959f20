"""Decisions of operators: one operator proposes a change, and another one confirms it after seeing the same facts.

Each app defines a `DecisionKind` for each kind of decision about its objects.
If `VERTEX_TWO_PERSON` is off, one operator or the admin token decides.

All features use this one mechanism, because separate approval code would leave gaps. A decision is validated again in
the transaction that applies it. An API user must then resend the approved request, since the resulting signature or
secret should go only to that user.
"""

import hmac
from abc import ABC, abstractmethod
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, ClassVar, NamedTuple
from uuid import UUID

import msgspec
from django.conf import settings
from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from audit import chain, queries, signals
from audit.models import Decision
from audit.passkey_proofs import Proof
from audit.services.agreement import Agreement, AnswerEffect
from audit.services.events import record, recorded_last
from audit.services.people import APPROVE, OPERATOR, PROPOSE, check_may, check_permission, check_signed
from vertex.errors import ApiError

LIFE = timedelta(days=7)  # a proposal that nobody approves expires after this time
State = Decision.State
KIT_RISK = "keys_whose_kit_needs_less_than_the_quorum"  # each operator must accept this entry of a statement
REQUEST_REASON = "request_reason"  # this entry of a statement has a `text`, and the vertex that it is `given_by`


class ConfirmedCustodian(NamedTuple):
    """A kit's custodian as an operator knows it. `owner` is a vertex's name, or None for a custodian outside."""

    name: str
    fingerprint: str
    owner: str | None


@dataclass(frozen=True, slots=True)
class OperatorAnswer:
    """An operator's approval or rejection of a change.

    `statement_hash` (32 bytes) is the hash of the facts that the operator saw. `in_person` means that the operator
    answered at the console, with a passkey or a password. `proof` is the passkey's signature. `acknowledged` means that
    the operator confirms the question's condition, and `accepts_kit_risk` the statement's `KIT_RISK`. With
    `exports_destroyed`, the operator states that the exported copies of the shares are destroyed.
    """

    actor: str
    reason: str = ""
    statement_hash: bytes | None = None
    in_person: bool = False
    acknowledged: bool = False
    proof: Proof | None = None
    accepts_kit_risk: bool = False
    exports_destroyed: bool = False
    custodians: tuple[ConfirmedCustodian, ...] = ()


@dataclass(frozen=True, slots=True)
class Question:
    """The current facts on which operators decide.

    The operators in `involved` own the API user that asked for the change, so they may not approve it. `condition` is a
    sentence that each operator must confirm, or empty. With `has_exports`, operators may add `exports_destroyed`, which
    counts only if all of them do.
    """

    statement: dict[str, Any]
    user_id: UUID | None = None
    involved: frozenset[str] = frozenset()
    condition: str = ""
    has_exports: bool = False


class FactsChanged(ApiError):
    """The error for an answer about other facts than the current ones."""

    def __init__(self) -> None:
        super().__init__("bad_request_params", "the facts have changed since you saw them: review them again")


class DecisionKind(ABC):
    """One kind of decision, such as the deletion of a share.

    `people` is the number of operators who must agree if `VERTEX_TWO_PERSON` is on.
    """

    name: ClassVar[str]
    title: ClassVar[str]
    meaning: ClassVar[str]
    done: ClassVar[str] = "Approved."
    reject_title: ClassVar[str] = "Reject"
    people: ClassVar[int] = 2
    is_used_by_a_call: ClassVar[bool] = False  # its question stays open while an approval waits for that call
    logs_effects_first: ClassVar[bool] = False  # otherwise the decision's event precedes those of its effects

    @abstractmethod
    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        """Lock the rows to decide about, and return the current facts. Raise ApiError if there is nothing to decide."""

    def check_answer(self, question: Question, answer: OperatorAnswer) -> None:
        """Raise ApiError if an approval lacks something that only this kind needs. By default it needs nothing."""

    def announce_proposal(self, decision: Decision) -> None:
        """Tell those who follow the subject that a second operator is awaited. By default tell nobody else."""

    def carry_out(self, decision: Decision) -> None:
        """Make the approved change. By default do nothing, because some changes are made by a later API call."""

    def lock(self, subject: str) -> None:
        """Lock the rows that others lock before the decision, ahead of a rejection. By default there are none."""

    def may_reject(self, subject: str) -> bool:
        """Return whether operators can reject the change although no proposal is open."""
        return False

    def reject(self, subject: str, answer: OperatorAnswer) -> None:
        """Do what a rejection requires, such as a vote to abort a reshare. By default do nothing."""

    def event_data(self, decision: Decision) -> dict[str, Any]:
        """Return further facts for the decision's events, which outlive its row. By default there are none."""
        return {}


DECISION_KINDS: dict[str, DecisionKind] = {}


def register(decision_kind: DecisionKind) -> None:
    """Register a kind of decision. `node.apps` lists them."""
    DECISION_KINDS[decision_kind.name] = decision_kind


def owner_actors(username: str | None) -> frozenset[str]:
    """Return a set with the operator's name in the event log (``operator:alice``), empty if `username` is None."""
    return frozenset() if username is None else frozenset({OPERATOR + username})


def statement_hash(statement: Mapping[str, Any]) -> bytes:
    """Return the hash (32 bytes) of the facts that operators are shown."""
    return chain.statement_hash(statement)


def open_proposal(*, kind: str, subject: str) -> Decision | None:
    """Return the proposal about this subject that operators can still approve, or None."""
    return open_proposals(kind=kind).filter(subject=subject).first()


def open_proposals(*, kind: str) -> QuerySet[Decision]:
    """Return the proposals of this kind that operators can still approve."""
    return Decision.objects.filter(kind=kind, state=State.PROPOSED, created_at__gt=timezone.now() - LIFE)


@transaction.atomic
def decide(*, kind: str, subject: str, answer: OperatorAnswer, arguments: Mapping[str, Any] | None = None) -> Decision:
    """Record an operator's approval. If no other operator must approve, carry out the change.

    Return a decision in the state `taken` (approved) or `proposed` (a second operator must approve it).

    Raise ApiError if the facts have changed, if the operator has not acknowledged `question.condition`, or if the
    operator may not decide this.
    """
    decision_kind, named = DECISION_KINDS[kind], dict(arguments or {})
    question = decision_kind.question(subject, named)
    check_may(answer.actor, APPROVE if decision_kind.people == 1 else PROPOSE)
    current = statement_hash(question.statement)
    if answer.statement_hash is not None and not hmac.compare_digest(answer.statement_hash, current):
        raise FactsChanged
    if question.condition and not answer.acknowledged:
        raise ApiError("bad_request_params", question.condition)
    if KIT_RISK in question.statement and not answer.accepts_kit_risk:
        text = "with a recovery kit, former holders or fewer companies than the new threshold could recover a key"
        raise ApiError("bad_request_params", f"{text}. Accept the risk (accept_kit_risk), or reject the change")
    decision_kind.check_answer(question, answer)
    decision = _open_locked(kind, subject, current) or _new(kind, subject, named, question, asked_by=answer.actor)
    agreement = Agreement(decision_kind.people, question.involved, decision)
    keeps_exports = question.has_exports and not answer.exports_destroyed
    if agreement.step_of(answer.actor, in_person=answer.in_person) is AnswerEffect.PROPOSE:
        decision.keeps_exports = keeps_exports
        return _propose(decision, answer, agreement)
    decision.keeps_exports |= keeps_exports
    if settings.VERTEX_TWO_PERSON and answer.statement_hash is None:
        raise ApiError("bad_request_params", "statement_hash is required: send the hash of the facts you are approving")
    if decision.proposed_by is not None:
        check_signed(answer.actor, answer.proof)
    _end(decision, State.TAKEN, answer)
    decision.save()
    with recorded_last():
        if decision_kind.logs_effects_first:
            decision_kind.carry_out(decision)
        _record("decision.taken", decision, answer.actor, answer.proof)
        if not decision_kind.logs_effects_first:
            decision_kind.carry_out(decision)
    return decision


@transaction.atomic
def request_decision(*, kind: str, subject: str, arguments: Mapping[str, Any], asked_by: str) -> Decision:
    """Ask operators to decide about an API call. Return the open decision about the same facts, or a new one."""
    question = DECISION_KINDS[kind].question(subject, dict(arguments))
    proposal = _open_locked(kind, subject, statement_hash(question.statement))
    if proposal is not None:
        return proposal
    decision = _new(kind, subject, dict(arguments), question, asked_by=asked_by)
    decision.save(force_insert=True)
    signals.decision_proposed.send(sender=Decision, decision=decision)
    _record("decision.asked", decision, asked_by)
    return decision


@contextmanager
def renewing(*, kind: str, subject: str) -> Iterator[None]:
    """If the `with` block finds that facts have changed, ask about the current ones, and name that decision.

    Use this outside of transactions, for a request that no call repeats. Programs can read only stored statements.
    """
    try:
        yield
    except FactsChanged as error:
        if (old := open_proposal(kind=kind, subject=subject)) is not None:
            asked = request_decision(kind=kind, subject=subject, arguments=old.arguments, asked_by=old.asked_by)
            error.decision_id = asked.id
        raise


def last_decision(*, kind: str, subject: str, aliases: Collection[str] = ()) -> Decision | None:
    """Return the newest decision about this subject or its aliases that is proposed, taken or rejected, or None."""
    return queries.newest_decision(kind, [subject, *aliases], besides=[State.USED, State.VOID, State.EXPIRED])


def use_decision(decision: Decision, *, actor: str) -> bool:
    """Mark an approval as used. Call this in the transaction in which the approved API call takes effect.

    Return False if another call has used the approval already.
    """
    if not Decision.objects.filter(id=decision.id, state=State.TAKEN).update(state=State.USED):
        return False
    _record("decision.used", decision, actor)
    return True


@transaction.atomic
def reject(
    *, kind: str, subject: str, answer: OperatorAnswer, shown: Collection[bytes] | None = None
) -> Decision | None:
    """Reject a change, and return its proposal if it has one. One operator is enough for that.

    `shown` has the hashes of the statements that the operator saw. Raise FactsChanged if the proposal has another one,
    and `already_voted` if there is nothing to reject.
    """
    check_permission(answer.actor, PROPOSE)
    DECISION_KINDS[kind].lock(subject)
    decision = open_proposals(kind=kind).select_for_update().filter(subject=subject).first()
    if decision is None and not DECISION_KINDS[kind].may_reject(subject):
        raise ApiError("already_voted", "there is nothing left to reject: this was already decided")
    if decision is not None and shown is not None and bytes(decision.statement_hash) not in shown:
        raise FactsChanged
    with recorded_last():
        if decision is not None:
            _end(decision, State.REJECTED, answer)
            _record("decision.rejected", decision, answer.actor, answer.proof)
        DECISION_KINDS[kind].reject(subject, answer)  # it may read the proposal, which is still open in the database
        if decision is not None:
            decision.save()
    return decision


def revoke(approval: Decision, answer: OperatorAnswer) -> None:
    """Turn an unused approval into a rejection, in the caller's transaction. Raise `already_voted` if it was used."""
    decision = Decision.objects.select_for_update().filter(id=approval.id, state=State.TAKEN).first()
    if decision is None:
        raise ApiError("already_voted", "this approval has just been used, so it can no longer be revoked")
    _end(decision, State.REJECTED, answer)
    decision.save()
    _record("decision.rejected", decision, answer.actor, answer.proof)


def withdraw(decision_ids: Collection[UUID], *, asked_by: str) -> int:
    """Mark those of these decisions as void that this actor asked for and that are still proposed. Return their number.

    The unused approval of a request with `payment` becomes void too, because it would pass any nonce. Only the
    event log then shows its approver.

    Call this in the transaction that ends the calls that wait for them. It locks only the decisions' rows.
    """
    asked = Decision.objects.filter(id__in=decision_ids, asked_by=asked_by).order_by("id").values_list("id", flat=True)
    unused = asked.filter(state=State.TAKEN, arguments__request__has_key="payment")
    with transaction.atomic(savepoint=False):
        # A locked approval is being used. Waiting for it could deadlock, because a release locks in another order.
        locked = [*asked.filter(state=State.PROPOSED).select_for_update(), *unused.select_for_update(skip_locked=True)]
        return Decision.objects.filter(id__in=locked).update(state=State.VOID, decided_by=None, decided_at=None)


def expire() -> int:
    """Expire proposals that nobody has approved in time, and return their number. The periodic sweep calls this."""
    old = Decision.objects.filter(state=State.PROPOSED, created_at__lte=timezone.now() - LIFE)
    return old.update(state=State.EXPIRED)


def _open_locked(kind: str, subject: str, current: bytes) -> Decision | None:
    """Lock and return the open proposal. If it is too old or its facts have changed, mark it as void and return None.

    `current` is the hash of the current facts.
    """
    found = Decision.objects.select_for_update().filter(kind=kind, subject=subject, state=State.PROPOSED).first()
    if found is None:
        return None
    if found.created_at > timezone.now() - LIFE and bytes(found.statement_hash) == current:
        return found
    Decision.objects.filter(id=found.id).update(state=State.VOID)
    return None


def _new(kind: str, subject: str, arguments: dict[str, Any], question: Question, *, asked_by: str) -> Decision:
    return Decision(
        kind=kind,
        subject=subject,
        arguments=arguments,
        statement=question.statement,
        statement_hash=statement_hash(question.statement),
        user_id=question.user_id,
        asked_by=asked_by,
    )


def _propose(decision: Decision, answer: OperatorAnswer, agreement: Agreement) -> Decision:
    """Record the first answer. The event's field `approves` states whether it is the approver's answer."""
    approves = answer.in_person and answer.statement_hash is not None and not agreement.approval_error(answer.actor)
    if agreement.first is None and decision.asked_by == decision.proposed_by:  # that operator has lost the role
        decision.asked_by = answer.actor
    decision.proposed_by, decision.proposed_reason, decision.reason = answer.actor, answer.reason, answer.reason
    decision.save()
    signals.decision_proposed.send(sender=Decision, decision=decision)
    DECISION_KINDS[decision.kind].announce_proposal(decision)
    _record("decision.proposed", decision, answer.actor, answer.proof, approves=approves)
    return decision


def _end(decision: Decision, state: Decision.State, answer: OperatorAnswer) -> None:
    """Set the fields of the last answer. The caller saves them."""
    decision.state, decision.decided_by, decision.decided_at = state, answer.actor, queries.now()
    if decision.proposed_by is not None:  # a stored proposal may lack `proposed_reason`
        decision.proposed_reason = decision.proposed_reason or decision.reason
    decision.reason = answer.reason or decision.reason


def _record(action: str, decision: Decision, actor: str, proof: Proof | None = None, **more: Any) -> None:
    data = {
        "decision": str(decision.pk),
        "kind": decision.kind,
        "statement": bytes(decision.statement_hash).hex(),
        "asked_by": decision.asked_by,
        "proposed_by": decision.proposed_by,
        "reason": decision.reason,
        **DECISION_KINDS[decision.kind].event_data(decision),
        **more,
    }
    if decision.decided_by is not None and decision.proposed_reason:
        data["proposed_reason"] = decision.proposed_reason
    if decision.keeps_exports:
        data["exports_destroyed"] = False
    if proof is not None:
        data["passkey"] = msgspec.to_builtins(proof)
    record(action=action, actor=actor, subject=decision.subject, data=data)
