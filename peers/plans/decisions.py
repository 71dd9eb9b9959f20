"""The decisions of this vertex's operators about a plan. They bind cards and thresholds, not the ids of new parties."""

from collections.abc import Mapping
from typing import Any
from uuid import UUID

import msgspec
from django.conf import settings
from django.db import transaction

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, OperatorAnswer, Question
from audit.services.decisions import DECISION_KINDS
from audit.services.people import PROPOSE, check_permission
from keys.models import ApiUser, KeyShare
from keys.policies.callers import lock_callers
from keys.shares.copies import generation_of
from keys.shares.thefts import record_theft
from peers.models import Plan
from peers.plans import facts, grants, losses
from peers.plans.offer import Offer
from peers.plans.standing import standing_create
from peers.plans.state import PlanState, changing, read
from peers.plans.terms import Terms, lock_terms, waiver_condition
from peers.plans.waking import wake
from reshare.models import Move
from reshare.orders.move_decision import MoveKeys
from vertex.errors import ApiError


def locked(subject: str) -> PlanState | None:
    """Lock the plan with this id, and return it for reading."""
    plan = Plan.objects.select_for_update(no_key=True).filter(id=UUID(subject)).first()
    return read(plan) if plan is not None else None


def check_open(state: PlanState, *, begun: bool = False) -> None:
    """Raise ApiError unless operators can decide now. A paused move has `begun`, so its reshares may need them."""
    plan = state.plan
    if not begun and (plan.stop is not None or plan.ended_at is not None or plan.deadline < state.now):
        raise ApiError("already_voted", f"this request has ended: {state.stop.text if state.stop else 'ask again'}")
    if plan.opened_at is None:
        raise ApiError("deletion_not_ready", "not all vertices have checked this request yet")


def _about(state: PlanState) -> dict[str, Any]:
    role = facts.role_of(state.content, state.own)
    about = facts.quorums_of(state) | {"asked_by": state.plan.asked_by, "role": role, "digest": state.digest.hex()}
    about |= {"was_stolen": True} if state.content.was_stolen else {}
    proposed = state.content.callers
    return about if proposed is None else about | {"proposed_callers": state.members.names(proposed)}


def _question(statement: dict[str, Any], offer: Offer) -> Question:
    owner = offer.owner
    involved = audit.owner_actors(owner.owner_name if owner is not None else None)
    return Question(statement | {"terms": offer.statement()}, owner.id if owner else None, involved, offer.condition)


def _accept(state: PlanState, decision: Decision) -> Offer:
    offer = Offer(state)
    if offer.statement() != decision.statement["terms"]:  # no lock covers an owner that doesn't exist yet
        raise ApiError("bad_request_params", "the facts have changed since you saw them: review them again")
    offer.accept(decision.decided_by or "")
    decision.user_id = state.plan.owner_id
    decision.save(update_fields=["user_id"])
    return offer


class PlanDecision(DecisionKind):
    """A decision whose subject is the id of a plan without a move."""

    def lock(self, subject: str) -> None:
        locked(subject)

    def reject(self, subject: str, answer: OperatorAnswer) -> None:
        wake(UUID(subject))  # the step finds the rejected decision


class NewKey(PlanDecision):
    """The decision to take a share of a new key."""

    name = "new_key"
    title = "Make this key"
    meaning = (
        "Once all companies have approved, this vertex gets a share of the key. Its owner and the permitted peers can "
        "then request signatures, subject to the rules above."
    )
    done = "The key will be created once all vertices have approved."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        state = locked(subject)
        if state is None or state.plan.kind != "key":
            raise ApiError("not_found", "there is no request for this key")
        if state.plan.approved_at is not None:
            raise ApiError("already_voted", "this key is already approved")
        check_open(state)
        key = state.content.keys[0]
        statement: dict[str, Any] = {
            "plan": _about(state) | {"keys": [{"name": facts.title_of(key), "scheme": key.scheme}]},
            "vertices": facts.digits_by_name(state),
            "policies": facts.passed_on(state)[0],
            **facts.reason_of(state),
        }
        statement["plan"]["outlook"] = grants.forecast_of(state, state.keys[0])
        return _question(statement, Offer(state))

    def carry_out(self, decision: Decision) -> None:
        with changing(UUID(decision.subject)) as state:
            assert state is not None
            if keys_a_day := _accept(state, decision).terms.keys_a_day:
                standing_create(state, keys_a_day=keys_a_day, actor=decision.decided_by or "")
            state.plan.approved_at = state.plan.due_at = state.now
            wake(state.plan.id)


class PlannedMove(MoveKeys):
    """The decision about a move, widened to moves that have a plan."""

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        state = locked(subject)
        question = super().question(subject, arguments)
        if state is None or (move := state.plan.move) is None:
            return question
        check_open(state, begun=move.state == Move.State.PAUSED)
        shown = list(move.keys.filter(refused="").order_by("id").values_list("facts", flat=True))
        callers: dict[str, Any] = {
            change: sorted({name for key in shown for name in key.get("callers", {}).get(change, ())})
            for change in ("leaving", "joining")
        }
        callers["sign_anything"] = any(key.get("callers", {}).get("sign_anything") for key in shown)
        keys = [{"name": key["name"], "public_key": key["public_key"]} for key in shown]
        statement = question.statement | {"plan": _about(state) | {"keys": keys, "callers": callers}}
        statement |= facts.reason_of(state)
        statement["plan"] |= losses.summed_up(shown)
        if forecasts := [key["outlook"] for key in shown if "outlook" in key]:
            statement["plan"]["outlook"] = grants.merged(forecasts)
        if state.joins and move.state == Move.State.WAITING:
            return _question(statement, Offer(state))
        owners = ApiUser.objects.filter(shares__moves__move=move).values_list("owner__username", flat=True).distinct()
        involved = frozenset[str]().union(*map(audit.owner_actors, owners))
        waiver = waiver_condition(callers["joining"]) if callers["sign_anything"] and settings.VERTEX_TWO_PERSON else ""
        return Question(statement, question.user_id, involved, waiver, question.has_exports)

    def carry_out(self, decision: Decision) -> None:
        super().carry_out(decision)
        if decision.statement.get("plan", {}).get("was_stolen"):
            _record_thefts(read(Plan.objects.get(id=UUID(decision.subject))), decision.decided_by or "")
        if Plan.objects.filter(id=UUID(decision.subject)).update(due_at=decision.decided_at):
            wake(UUID(decision.subject))

    def prepare(self, move: Move, decision: Decision) -> None:
        with changing(move.id) as state:
            if state is not None and state.joins and move.state == Move.State.WAITING:
                _accept(state, decision)
                facts.name_absent_parties(state)
                move.user = state.plan.owner
                return
        super().prepare(move, decision)

    def lock(self, subject: str) -> None:
        locked(subject)
        super().lock(subject)

    def reject(self, subject: str, answer: OperatorAnswer) -> None:
        super().reject(subject, answer)
        wake(UUID(subject))


def _record_thefts(state: PlanState, actor: str) -> None:
    """Record that the old shares of a renewing peer were stolen. That vertex has recorded it at its switch."""
    initiator = state.content.initiator
    keys = [key for key in state.keys if key.refusal is None and not state.renews]
    shares = KeyShare.objects.defer("sealed_share").in_bulk([key.share_id for key in keys])
    for key in keys:
        party = bytes.fromhex(state.proofs[key.index][initiator].party)
        record_theft(generation_of(shares[key.share_id]), party, holder=state.members.name(initiator), actor=actor)


def kind_of(plan: Plan) -> str:
    """Return the kind of the decision about a plan."""
    return {"key": NewKey.name, "kit": "kit"}.get(plan.kind, PlannedMove.name)


def terms_of(subject: str) -> Terms | None:
    """Return the present terms of the decision about a plan, or None if operators have none to choose."""
    plan = Plan.objects.filter(id=UUID(subject), approved_at=None, ended_at=None, stop__isnull=True).first()
    if plan is None or not read(plan).joins or (plan.move is not None and plan.move.state != Move.State.WAITING):
        return None
    return msgspec.convert(plan.terms, Terms)


@transaction.atomic
def terms_set(*, subject: str, actor: str, seen: bytes | None = None, **changes: Any) -> Decision:
    """Change fields of the terms, and return the open decision. An answer about other terms no longer counts.

    Raise ApiError if this decision has no terms, if operators could not approve these, or if `seen` is not the hash of
    the facts before the change.
    """
    check_permission(actor, PROPOSE)
    with changing(UUID(subject)) as state:
        if state is None or (terms := terms_of(subject)) is None:
            text = (
                "this decision has no terms to set. A vertex chooses the owner, rules and callers only when it "
                "receives its first share of a key"
            )
            raise ApiError("bad_request_params", text)
        DECISION_KINDS[kind_of(state.plan)].lock(subject)
        lock_terms(state, terms, changed := msgspec.structs.replace(terms, **changes))
        if seen is not None and seen != _hash_of_facts(state.plan):
            raise ApiError("bad_request_params", "the facts have changed since you saw them: review them again")
        apply_terms(state, changed)
    plan = state.plan
    wake(plan.id)
    return audit.request_decision(kind=kind_of(plan), subject=subject, arguments={}, asked_by=plan.asked_by)


def _hash_of_facts(plan: Plan) -> bytes:
    """Return the hash of the present facts, or of the last shown ones if the chosen owner or policy was deleted."""
    try:
        return audit.statement_hash(DECISION_KINDS[kind_of(plan)].question(str(plan.id), {}).statement)
    except ApiError:
        if (shown := audit.open_proposal(kind=kind_of(plan), subject=str(plan.id))) is None:
            raise
        return bytes(shown.statement_hash)


def apply_terms(state: PlanState, terms: Terms) -> None:
    """Give a locked plan these terms. Raise ApiError if operators could not approve them."""
    if terms.keys_a_day and (state.plan.kind != "key" or state.content.initiator == state.own):
        raise ApiError(
            "bad_request_params", "keys_a_day: a standing approval applies only to new keys requested by a peer"
        )
    lock_terms(state, terms)
    if terms.callers:
        terms = msgspec.structs.replace(terms, callers=lock_callers(terms.callers, sign_anything=False))
    state.plan.terms = msgspec.to_builtins(terms)
    Offer(state).check()
