"""The end of a plan at this vertex, and the answer to the call that has asked for it."""

from collections.abc import Sequence
from typing import Any
from uuid import UUID

import msgspec
import structlog
from django.conf import settings
from django.db.models import Q

from audit import services as audit
from keys.calls import operations
from keys.keygen.create import discard_unused
from keys.models import KeyShare, Operation
from keys.selectors import public_key_hex
from peers.kits.files import stored_kits, unfinished_kits
from peers.letters.plan_kinds import Cause, End
from peers.models import Plan
from peers.plans import own_part, progress
from peers.plans.causes import IF_GONE, UNCERTAIN
from peers.plans.content import works_without
from peers.plans.state import REASON_LENGTH, KeyState, PlanState, read
from reshare.erasure_progress import erasures_of
from reshare.models import Move
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

log = structlog.get_logger()
_WHAT = {
    "key": "the key was not created",
    "move": "no key has moved",
    "refresh": "the shares were not refreshed",
    "kit": "no kit was stored",
}


def end_letter(state: PlanState, recipient: str) -> End:
    """Return the letter by which the driver ends a plan at another vertex."""
    if recipient in state.plan.absent and state.in_stage("done"):
        return End(state.plan.id, state.plan.turn, Cause(state.own, "went_on"))
    refusal = progress.refusal_of(state)
    return End(state.plan.id, state.plan.turn, refusal.cause if refusal is not None else Cause(state.own, "finished"))


def end(state: PlanState) -> None:
    """End a plan whose keys are all done or left out."""
    plan = state.plan
    plan.ended_at = state.now
    plan.save(update_fields=["ended_at", "stop"])
    Move.objects.filter(id=plan.id, plan=plan, state=Move.State.WAITING).update(state=Move.State.REJECTED)
    _mark_uncertain(state)
    if plan.kind != "refresh":
        own_part.withdraw_decision(state)
    if state.joins or state.renews:
        discard_unused(KeyShare.objects.filter(Q(succeeding__plan=plan) if state.renews else Q(planned__plan=plan)))
    refusal, done = progress.refusal_of(state), len(state.in_stage("done"))
    data = {"done": done, "left_out": len(state.keys) - done, "reason": refusal.text if refusal else ""}
    data |= {"kits": True} if plan.kind == "kit" else {}
    audit.record(action="plan.ended", actor="system", subject=str(plan.id), data=data)
    cause = refusal.cause.code if refusal else None
    log.info("plan_ended", plan=str(plan.id), kind=plan.kind, done=done, left_out=data["left_out"], cause=cause)
    if plan.operation_id is not None:
        _answer(plan.operation_id, state)


def _mark_uncertain(state: PlanState) -> None:
    """Extend the reason of each key that may have moved. It is stored, because later reshares replace the share too."""
    for key in state.in_stage("left_out"):
        if (refusal := key.refusal) is not None and not refusal.is_done_elsewhere and _may_have_moved(state, key):
            uncertain = refusal.as_uncertain()
            state.update(key, refusal=msgspec.to_builtins(uncertain))
            key.moved.update(refused=uncertain.reason[: REASON_LENGTH - len(UNCERTAIN)] + UNCERTAIN)


def _may_have_moved(state: PlanState, key: KeyState) -> bool:
    """Return whether a key may have moved, although this vertex has no result.

    The others may be able to go on without a leaver. A share that is not active may have been replaced by this move,
    before this vertex's database was restored.
    """
    if state.plan.kind != "move" or state.joins:
        return False
    if key.seen.share not in (None, KeyShare.State.ACTIVE):
        return True
    is_final = key.refusal is not None and key.refusal.is_final
    return not is_final and works_without(state.content, [state.own])


def _answer(operation_id: UUID, state: PlanState) -> None:
    """End a call once all its plans have ended. Plans that end at the same time take turns at the call's lock."""
    call = (
        Operation.objects.select_for_update(no_key=True).filter(id=operation_id, state=Operation.State.PENDING).first()
    )
    others = Plan.objects.filter(operation=operation_id).exclude(id=state.plan.id)
    if call is None or others.filter(ended_at=None).exists():
        return
    states = sorted([state, *map(read, others)], key=lambda plan_state: plan_state.plan.created_at)
    if not any(plan_state.in_stage("done") for plan_state in states):
        named, *_ = [*filter(progress.report_of, states), *filter(progress.is_uncertain, states), *states]
        operations.finish(operation_id=call.id, error=_error(named, _about_unfinished(states)))
        return
    of_many = {"move": _moved, "kit": _kits}.get(call.action)
    result = of_many(states, call.arguments.get("left_out", {})) if of_many else _made(state)
    if refusing := sorted({name for plan_state in states for name in progress.without_grant(plan_state)}):
        result["without_grant"] = refusing
    operations.finish(operation_id=call.id, result=result)


def _about_unfinished(states: Sequence[PlanState]) -> str:
    number = unfinished_kits([plan_state.plan.id for plan_state in states if plan_state.plan.kind == "kit"]).count()
    return f". Kits from failed attempts that may exist and remain in the ledger: {number}" if number else ""


def _error(state: PlanState, note: str) -> ApiError:
    report = progress.report_of(state)
    refusal = report or progress.refusal_of(state) or state.own_refusal("ended")
    text, cause, code = refusal.reason, refusal.cause, refusal.err_code
    if cause.code == "late":
        text += f" ({progress.missing_of(state)})"
    if report is None and progress.is_uncertain(state):
        text = f"this vertex can't confirm that any key has moved: {text}{UNCERTAIN}"
        code = ErrorCode.MAY_BE_DONE_ELSEWHERE
    elif report is None:
        text = f"{_WHAT[state.plan.kind]}: {text}"
    if cause.vertex in state.content.leaving and cause.vertex != state.own and cause.code != "finished":
        text += f". To continue without {state.members.name(cause.vertex)}, retry the request and list it as `absent`"
    elif cause.code == "no_key" or (cause.code == "late" and state.content.old and state.plan.opened_at is None):
        text += f". {IF_GONE}"
    peers = [outcome for outcome in progress.outcomes_of(state) if outcome["name"] != settings.VERTEX_NAME]
    waited = cause.code == "late" and any(outcome["outcome"] == "approval" for outcome in progress.outcomes_of(state))
    return ApiError("policy_validation_failed" if waited else refusal.err_type, text + note, code=code, peers=peers)


def _made(state: PlanState) -> dict[str, Any]:
    """Return the result of a call about one key. A vertex that has left names its old share."""
    key = state.keys[0]
    share = KeyShare.objects.only("scheme", "public_key").get(id=key.seen.new_share_id or key.share_id)
    if state.plan.kind == "refresh":
        return {"key_id": str(share.id)} | erasures_of([str(share.id)]).get(str(share.id), {})
    result = {"key_id": str(share.id), "public_key": public_key_hex(share.scheme, share.public_key)}
    return result | ({"move_id": str(state.plan.id), "rid": key.seen.rid} if state.plan.kind == "move" else {})


def _moved(states: Sequence[PlanState], left_out: dict[str, str]) -> dict[str, Any]:
    keys = [(plan_state.content.keys[key.index].public_key, key) for plan_state in states for key in plan_state.keys]
    failed = {public_key: key.refusal.text for public_key, key in keys if key.refusal and not key.row.done}
    moved = [public_key for public_key, key in keys if key.row.done]
    return {"move_ids": [str(plan_state.plan.id) for plan_state in states], "moved": moved, "failed": left_out | failed}


def _kits(states: Sequence[PlanState], left_out: dict[str, str]) -> dict[str, Any]:
    ids = [plan_state.plan.id for plan_state in states]
    return {
        "plan_ids": list(map(str, ids)),
        "kits": dict(stored_kits().filter(plan_id__in=ids).values_list("public_key", "id")),
        "failed": _moved(states, left_out)["failed"],
        "unfinished": list(unfinished_kits(ids).values_list("id", flat=True)),
    }
