"""The progress of a plan, for the API and the console. Only the driver has asked the other vertices itself."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any
from uuid import UUID

import msgspec
from django.db.models import QuerySet

from audit.models import Decision
from audit.names import uuids_in
from keys import clock
from keys.sessions import relays
from peers.models import Activity, Plan
from peers.plans import driving, facts, own_part, relay_choice
from peers.plans.causes import PlanRefusal
from peers.plans.content import parse
from peers.plans.members import Members
from peers.plans.state import Heard, PlanState, read
from reshare.engine.held_keys import held_keys
from reshare.models import Move
from reshare.orders import kept_backups
from reshare.orders.kept_backups import Waiting
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

# The cause of `unreachable` for a peer that has never sent a letter. It opens its letterbox when it accepts the card.
CARD_NOT_ACCEPTED = "card_not_accepted"
_MISSING = {
    "silent": "no response from {} through relay {}",
    "not_asked": "this vertex has not contacted {} yet, so check this vertex's workers and `listen` process",
    "unreachable": (
        "{} can't be reached through relay {}: either it is down, it has suspended this vertex or not accepted its "
        "card, or the relay has lost its data"
    ),
    CARD_NOT_ACCEPTED: (
        "{} has not accepted this vertex's card, unless it has been down since: send its operators the output of "
        "`vertex card`"
    ),
    "suspended": "{} is suspended here",
    "approval": "the operators of {} have not decided yet",
    "paused": "{} is stopped or has paused the quorum change",
}


@dataclass(frozen=True)
class PlanSummary:
    """A plan with the result of `outcomes_of`, which is empty once the plan has ended."""

    state: PlanState
    outcomes: list[dict[str, str]]

    @property
    def plan(self) -> Plan:
        return self.state.plan


def summaries_of(plans: QuerySet[Plan], *, with_texts: bool = False) -> list[PlanSummary]:
    """Return what these plans wait for. This avoids loading their keys, so it can be polled."""
    plans = (plans if plans.ordered else plans.order_by("created_at")).select_related("move").defer("rules", "callers")
    if not (rows := list(plans if with_texts else plans.defer("text"))):
        return []
    members, now, summaries = Members.read(), clock.now(), []
    about_backups = Decision.objects.filter(kind=kept_backups.KIND, state=Decision.State.PROPOSED)
    with_backups = set(about_backups.values_list("subject", flat=True))
    for plan in rows:
        state = PlanState(plan, members, now)
        if plan.positions:  # they name all other vertices, which otherwise come from the plan's long text
            state.heard = msgspec.convert(plan.positions, dict[str, Heard])
        outcomes = [] if plan.ended_at else outcomes_of(state, own_backups=str(plan.id) in with_backups)
        summaries.append(PlanSummary(state, outcomes))
    return summaries


def refusal_of(state: PlanState) -> PlanRefusal | None:
    """Return the reason why the first key was left out, or else why the plan was stopped."""
    return next((key.refusal for key in state.in_stage("left_out")), state.stop)


def report_of(state: PlanState) -> PlanRefusal | None:
    """Return another vertex's report that it has a result which this vertex lacks."""
    refusals = filter(None, [*(key.refusal for key in state.keys), state.stop])
    return next((refusal for refusal in refusals if refusal.is_done_elsewhere), None)


def is_uncertain(state: PlanState) -> bool:
    """Return whether the other vertices may have moved a key that this ended plan has left out."""
    return any(key.refusal is not None and key.refusal.is_uncertain for key in state.in_stage("left_out"))


def outcomes_of(state: PlanState, *, own_backups: bool = True) -> list[dict[str, str]]:
    """Return the name and outcome of each vertex, and the decision that waits there if it is known.

    Without `own_backups`, skip the search for this vertex's decision about backups, which loads all keys.
    """
    return sorted(_outcomes(state, own_backups=own_backups).values(), key=lambda outcome: outcome["name"].lower())


def _outcomes(state: PlanState, *, own_backups: bool = True) -> dict[str, dict[str, str]]:
    found, stop = {}, state.stop.cause if state.stop is not None else None
    refusal = state.stop or (refusal_of(state) if state.plan.ended_at and not state.in_stage("done") else None)
    ended_early = refusal is not None and refusal.cause.code != "late"
    for vertex in (state.own, *state.heard):
        heard = state.heard.get(vertex)
        stage, decision = (heard.stage, heard.decision) if heard else (_own_stage(state), state.plan.decision)
        outcome: str = "silent" if stage == "unknown" else stage
        if vertex in state.plan.absent:
            outcome = "absent"
        elif stop is not None and (stop.code, stop.vertex) == ("cancelled", vertex):
            outcome = "cancelled"
        elif ended_early and stage == "approval":
            outcome = "withdrawn"
        elif heard is not None and state.plan.ended_at is None and not state.members.is_active(vertex):
            outcome = "suspended"
        elif heard is not None and heard.unreachable:
            outcome = "unreachable"
        elif outcome == "silent" and ended_early:
            outcome = "withdrawn"
        elif outcome == "silent" and driving.is_behind(state, vertex):
            outcome = "not_asked"
        waiting = {"decision_id": str(decision)} if outcome == "approval" and decision else {}
        may_wait = outcome == "ready" and state.plan.ended_at is None and (own_backups or heard is not None)
        if may_wait and (backups := _backups_decision(state, vertex)):
            waiting = backups.to_data()
        if outcome == "unreachable" and _has_never_answered(state, vertex):
            waiting = {"err_type": CARD_NOT_ACCEPTED}
        found[vertex] = {"name": state.members.name(vertex), "outcome": outcome, **waiting}
    return found


def _has_never_answered(state: PlanState, vertex: str) -> bool:
    return Activity.objects.filter(peer__name=state.members.name(vertex), last_contact=None).exists()


def _backups_decision(state: PlanState, vertex: str) -> Waiting | None:
    if (heard := state.heard.get(vertex)) is None:
        return own_part.backups_decision(state)
    return Waiting(heard.decision, datetime.fromtimestamp(heard.until, UTC)) if heard.decision and heard.until else None


def _own_stage(state: PlanState) -> str:
    """Return this vertex's stage. If another vertex has ended the plan, that is the stage which it had reached."""
    if (stop := state.stop) is None or (stop.cause.vertex == state.own and stop.cause.code != "late"):
        return own_part.stage_of(state)
    return "ready" if own_part.is_approved(state) else "approval" if state.plan.decision else "checked"


def missing_of(state: PlanState) -> str:
    """Return in words whose answer or approval is missing."""
    chosen, missing = relay_choice.chosen(state), []
    silent = {url: relay_choice.silent_at(state, url) for url in {*relays.urls(), chosen} if state.drives}
    for vertex, shown in sorted(_outcomes(state).items(), key=lambda pair: pair[1]["name"].lower()):
        outcome = shown.get("err_type", shown["outcome"])
        if outcome not in _MISSING and vertex in silent.get(chosen, ()):  # it has answered earlier, or elsewhere
            outcome = "not_asked" if driving.is_behind(state, vertex) else "silent"
        if outcome in _MISSING:
            tried = sorted(url for url, vertices in silent.items() if vertex in vertices) or [chosen]
            missing.append(_MISSING[outcome].format(shown["name"], " or ".join(tried)))
        elif "until" in shown:
            text = "the operators of {name} must confirm by {until} that their old backups are destroyed"
            missing.append(text.format(**shown))
    if state.plan.move_id is not None and (held := held_keys(state.plan.move_id)).vertices:
        missing.append(f"the old shares are kept until the new shares at {', '.join(held.vertices)} are proved")
    return "; ".join(missing) or "the protocol has not finished"


def phase_of(state: PlanState) -> str:
    """Return `checking`, `deciding`, `running`, `done` or `failed`. A plan is done if one of its keys is."""
    if state.plan.ended_at is not None:
        return "done" if state.in_stage("done") else "failed"
    approved = all(outcome["outcome"] in ("ready", "absent") for outcome in outcomes_of(state))
    if approved or any(key.row.attempts for key in state.keys):
        return "running"
    return "checking" if state.plan.opened_at is None else "deciding"


def plan_detail(plan: Plan) -> dict[str, Any]:
    """Return a plan's quorums and progress."""
    state = read(plan)
    refusal = state.stop if state.in_stage("done") else refusal_of(state) if plan.ended_at else state.stop
    return facts.quorums_of(state) | {
        "driver": state.members.name(plan.driver),
        "state": phase_of(state),
        "reason": refusal.text if refusal is not None and state.in_stage("left_out", "idle") else None,
        "operation_id": str(plan.operation_id) if plan.operation_id else None,
        "vertices": outcomes_of(state),
        "without_grant": without_grant(state),
    }


def without_grant(state: PlanState) -> list[str]:
    """Return the joining vertices that won't sign if this vertex asks. Only an initiator that stays learns that."""
    asks = state.content.initiator == state.own and state.own in state.content.new
    joining = [vertex for vertex in state.content.joining if asks and vertex != state.own]
    return state.members.names(vertex for vertex in joining if state.heard[vertex].no_grant)


def plan_of_move(move: Move) -> dict[str, Any] | None:
    """Return `plan_detail` of a move's plan, or None if the move uses rooms."""
    plan = Plan.objects.filter(move=move).first()
    return plan_detail(plan) if plan is not None else None


def plan_names(ids: Collection[str]) -> dict[str, str]:
    """Return names for those ids that belong to plans. Moves have their own."""
    uuids = uuids_in(ids)
    rows = Plan.objects.filter(id__in=uuids, move=None).values_list("id", "kind", "text") if uuids else ()
    starts = {"refresh": "the refresh of", "kit": "the request for a recovery kit of"}
    titles = {}
    for plan_id, kind, text in rows:
        first, *more = facts.titles_of(parse(text))
        title = f"{starts.get(kind, 'the request for')} {first}"
        titles[str(plan_id)] = f"{title} and {len(more)} more" if more else title
    return titles


def progress_of(operation_id: UUID) -> dict[str, Any]:
    """Return `peers`, `move_ids`, and `decision_id` if this vertex's operators must decide, for a pending call."""
    return awaited_by(summaries_of(Plan.objects.filter(operation=operation_id)))


def awaited_by(summaries: Sequence[PlanSummary]) -> dict[str, Any]:
    """Return the result of `progress_of`, given the call's plans."""
    lines = [(outcome, summary.state) for summary in summaries for outcome in summary.outcomes]
    peers = {tuple(line.items()) for line, state in lines if line["name"] != state.members.name(state.own)}
    own = [line for line, _ in lines if "decision_id" in line and tuple(line.items()) not in peers]
    moves = [str(summary.plan.id) for summary in summaries if summary.plan.kind == "move"]
    more = {name: own[0].get(name) if own else None for name in ("decision_id", "until")} | {"move_ids": moves}
    return {"peers": list(map(dict, sorted(peers)))} | {name: value for name, value in more.items() if value}


def unfinished_error(operation_id: UUID) -> ApiError:
    """Return the error for a synchronous call whose plan goes on."""
    state, shown = read(Plan.objects.get(operation=operation_id)), progress_of(operation_id)
    waits = "decision_id" in shown or any(peer["outcome"] == "approval" or "until" in peer for peer in shown["peers"])
    if is_refresh := state.plan.kind == "refresh":  # it expires with this call, and the key then replays that failure
        advice = "Retry once that is resolved, with a new Idempotency-Key if you use one, or use Prefer: respond-async"
    else:
        advice = (
            f"The request is still in progress, so don't send another. Check its status at /operations/{operation_id}"
        )
    return ApiError(
        "policy_validation_failed" if waits else "executor_result",
        f"not finished in time: {missing_of(state)}. {advice}",
        code=ErrorCode.TIMED_OUT if is_refresh else ErrorCode.IN_PROGRESS,
        retry_key="new" if is_refresh else None,
        decision_id=UUID(shown["decision_id"]) if "decision_id" in shown else None,
        peers=shown["peers"],
    )
