"""The driver's part in a plan: it asks the other vertices, records their answers, and starts the attempts.

Keys that can't move without the leaving vertex go first. At most ten keys of the same vertices are unable to sign at
any time (`reshare.orders.moves`), so an unresponsive vertex can't block them all.
"""

from datetime import timedelta
from itertools import islice
from uuid import UUID, uuid4

import msgspec
from django.conf import settings

from mpc.hashing import TH
from mpc.hello import HELLO_ROUND
from peers.letters.plan_kinds import Ask, AttemptRoom, Cause, PartyProof, Position, Stage, Start
from peers.plans import attempts, grants, own_part, pacing, party_proofs, relay_choice
from peers.plans.causes import LetterRefused
from peers.plans.state import IN_FLIGHT, IN_PROTOCOL, Heard, KeyState, PlanState
from vertex.scheduling import exponential_backoff

MAX_ATTEMPTS = 5  # at one key, unless the parties could not meet
QUICK = 0.25  # the fewest seconds between two steps or two questions


def pause_of(state: PlanState, shortest: float) -> float:
    """Return the seconds until a plan is looked at again. They grow with the time for which nothing has happened."""
    quiet = (state.now - state.plan.changed_at).total_seconds()
    return max(shortest, min(quiet / 4, longest_pause()))


def longest_pause() -> float:
    """Return the most seconds between two steps of an open plan."""
    return float(30 * settings.VERTEX_SWEEP)


def batch_load(state: PlanState) -> int:
    """Return the factor, from 1 to 10, by which a move's running protocols stretch its timers.

    A batch that is small because a vertex is slow loads that vertex as much as a full one.
    """
    if state.plan.kind != "move" or state.plan.stop is not None or not state.in_stage(*IN_FLIGHT):
        return 1
    return max(1 + min(len(state.in_stage(*IN_PROTOCOL)), pacing.BATCH) // 2, pacing.slowness(state.plan))


def size_load(state: PlanState) -> int:
    """Return the factor, from 1 to 6, by which a plan's size stretches its timers."""
    return 1 + len(state.content.keys) // pacing.CHECKED_TOGETHER


def is_queued(state: PlanState) -> bool:
    """Return whether a plan only waits for slots."""
    return state.plan.queued_at is not None and not state.in_stage(*IN_FLIGHT)


def record(state: PlanState, vertex: str, position: Position) -> None:
    """Record the position of a vertex that takes part."""
    heard, count = state.heard[vertex], len(state.keys)
    if (heard.stage, heard.decision) != (position.stage, position.decision):
        state.changed()
    heard.stage, heard.decision, heard.unreachable = position.stage, position.decision, False
    heard.no_grant, heard.until = position.no_grant, position.until
    heard.busy, heard.done, heard.at = position.busy, position.done, state.now.timestamp()
    for index, cause in position.left_out.items():
        if index < count and state.keys[index].stage == "idle":
            state.leave_out(state.keys[index], state.worded(msgspec.structs.replace(cause, vertex=vertex)))
    for key in state.in_stage("idle"):
        if key.index in position.done and not key.row.room:  # a restore of this database has lost the attempt
            state.leave_out(key, finished := state.worded(Cause(vertex, "finished")))
            if not state.in_stage("idle", *IN_FLIGHT):
                state.halt(finished)
    if position.stage in ("refused", "rejected"):
        cause = msgspec.structs.replace(position.cause or Cause(vertex, "ended"), vertex=vertex)
        if state.in_stage("idle", "starting", "joining"):
            state.halt(state.reported(cause, vertex, position.turn))
        return
    try:
        for index, proof in position.proofs.items():
            if index < count and state.keys[index].stage == "idle":
                party_proofs.take_proofs(state, state.keys[index], {vertex: proof})
        if position.rules is not None:
            party_proofs.take_rules(state, vertex, position.rules)
        grants.take(state, vertex, position.callers)
    except LetterRefused:
        text = f"{state.members.name(vertex)} sent a party identity or rules without a valid signature"
        state.halt(state.own_refusal("invalid", text))


def open_if_checked(state: PlanState) -> bool:
    """Let this vertex's operators decide, if all vertices have checked the plan. Return whether that happens now."""
    if state.plan.opened_at is not None or state.plan.stop is not None or not _all_checked(state):
        return False
    own_part.open_plan(state)
    return True


def _all_checked(state: PlanState) -> bool:
    """Return whether all vertices have answered, and the old ones have signed their party proofs and rules."""
    if any(state.heard[vertex].stage == "unknown" for vertex in state.others):
        return False
    old = [vertex for vertex in state.others if vertex in state.content.old]
    if any(state.content.passes_rules(vertex) and vertex not in state.rules for vertex in old):
        return False
    return all(vertex in state.proofs[key.index] for key in state.in_stage("idle") for vertex in old)


def start_attempts(state: PlanState) -> None:
    """Start attempts at the next keys if all vertices are ready, and announce those again whose room is not full."""
    for key in state.in_stage("idle"):
        if key.row.attempts >= (attempts.MAX_JOINED if key.seen.never_met else MAX_ATTEMPTS):
            text = f"{key.row.attempts} attempts failed, most recently because {key.row.error}"
            state.leave_out(key, state.own_refusal("failed", text))
    if any(state.heard[vertex].stage != "ready" for vertex in state.others) or own_part.stage_of(state) != "ready":
        return
    again = state.now - timedelta(seconds=settings.VERTEX_PEER_TIMEOUT * batch_load(state))
    unfilled = [key for key in state.keys if _may_be_unfilled(state, key) and (key.row.tried_at or again) <= again]
    announced = [_attempt(state, key, key.row.room) for key in unfilled]
    for key in unfilled:
        state.update(key, tried_at=state.now)
    if (batch := _next_batch(state)) and pacing.take_slots(state, len(batch)):
        announced += [_attempt(state, key, str(uuid4())) for key in batch]
    for attempt in announced:
        attempts.accept(state, attempt)
    if announced:
        letter = Start(state.plan.id, state.plan.turn, announced, state.plan.absent)
        state.letters += [(vertex, letter) for vertex in state.others]


def _next_batch(state: PlanState) -> list[KeyState]:
    """Return the keys to start now. A move waits for its whole last batch, because keys in step share their work."""
    running = len(state.in_stage(*IN_PROTOCOL))
    if running and state.plan.kind == "move":
        return []
    due = (key for key in state.in_stage("idle") if _may_start(state, key))
    return list(islice(due, max(0, pacing.batch_size(state.plan) - running)))


def _may_be_unfilled(state: PlanState, key: KeyState) -> bool:
    """Return whether a vertex may still wait for a key's room. A relay can fail before all know that it is full."""
    if key.stage == "running":
        return key.seen.round == HELLO_ROUND and key.seen.first_relay != relay_choice.chosen(state)
    return key.stage in ("starting", "joining")


def _may_start(state: PlanState, key: KeyState) -> bool:
    """Return whether all parties are known. After a failure, wait a while, and until all have ended that attempt."""
    heard = [state.heard[vertex] for vertex in state.others]
    if not relay_choice.is_shared(state):
        return False
    if state.plan.kind == "kit" and (key.index in state.waiting or any(key.index in report.busy for report in heard)):
        return False
    if key.row.tried_at is not None:
        failed = key.row.tried_at.timestamp()
        pause = exponential_backoff(key.row.attempts - 2, settings.VERTEX_SWEEP, longest_pause())
        if state.now.timestamp() < failed + pause:
            return False
        if any(report.at <= failed or key.index in report.busy for report in heard):
            return False
    return all(seat in state.proofs[key.index] for seat in state.content.new_seats)


def _attempt(state: PlanState, key: KeyState, room: str) -> AttemptRoom:
    proofs = state.proofs[key.index]
    return AttemptRoom(key.index, UUID(room), {seat: proofs[seat] for seat in state.content.joining_seats})


def is_closing(state: PlanState) -> bool:
    """Return whether all keys have ended here, and a vertex of the new quorum has not reported that they can sign."""
    if state.in_stage("idle", *IN_FLIGHT) or state.plan.kind == "refresh":
        return False
    done = {key.index for key in state.in_stage("done")}
    lagging = any(not done <= set(state.heard[vertex].done) for vertex in state.others if vertex in state.content.new)
    return lagging and (state.now - state.plan.changed_at).total_seconds() < longest_pause()


def ask(state: PlanState) -> None:
    """Ask each vertex that must act on some news, or which has not been asked for a while.

    The others' stages are only shown on pages, so they wait for the next question. Each change shortens its pause.
    """
    stages: dict[str, Stage] = {vertex: state.heard[vertex].stage for vertex in state.others}
    stages[state.own] = own_part.stage_of(state)
    left_out = {key.index: refusal.cause for key in state.in_stage("left_out") if (refusal := key.refusal)}
    closing, now = is_closing(state), state.now.timestamp()
    pause = pause_of(state, QUICK * size_load(state) if closing else _question_interval(state))
    failures = sum(key.row.attempts for key in state.in_stage("idle"))
    # Each vertex leaves out the failed keys of a stopped plan by itself. A question for each would cost six steps.
    urgent_left_out = left_out if state.plan.stop is None else {}
    state.asks_everywhere = relay_choice.is_in_doubt(state)
    for vertex in state.others:
        heard = state.heard[vertex]
        opens = heard.stage == "checked" and _all_checked(state)
        is_open = opens or heard.stage not in ("unknown", "checked")
        news = [state.plan.turn, state.plan.absent, is_open, urgent_left_out, closing, failures, is_queued(state)]
        asked = TH("ask", msgspec.json.encode(news)).hex()[:16]
        # A second question about a large plan would block another of the peer's threads until the first is answered.
        is_working = size_load(state) > 1 and heard.at <= heard.asked_at
        if (asked != heard.asked and not is_working) or now - heard.asked_at >= pause:
            heard.asked, heard.asked_at = asked, now
            relay_choice.record_question(state, vertex)
            letter = _question(state, vertex, heard, opens=opens)
            state.letters.append((vertex, msgspec.structs.replace(letter, stages=stages, left_out=left_out)))


def _question_interval(state: PlanState) -> float:
    """Return the fewest seconds before a question is repeated."""
    if is_queued(state):
        return pacing.queued_pause()
    if state.plan.stop is not None:  # no attempt waits for the answers
        return longest_pause()
    running = batch_load(state) if state.plan.slots else 1  # polling for progress shouldn't load an idle plan's keys
    return float(settings.VERTEX_PEER_TIMEOUT * max(running, size_load(state)))


def is_behind(state: PlanState, vertex: str) -> bool:
    """Return whether this driver is late with its question to a vertex, whose silence then means nothing."""
    plan, asked_at = state.plan, state.heard[vertex].asked_at
    quiet = min(asked_at - plan.changed_at.timestamp(), 2 * longest_pause())  # it bounds the pause between questions
    due_at = asked_at + max(quiet, _question_interval(state)) + 3 * settings.VERTEX_SWEEP
    return state.drives and (plan.ended_at or state.now).timestamp() > due_at


def _question(state: PlanState, vertex: str, heard: Heard, *, opens: bool) -> Ask:
    plan, content, idle = state.plan, state.content, state.in_stage("idle")
    # A vertex that has refused the plan may not have stored it. Without the text, it would answer "unknown", and each
    # change of its answer would cause the next question at once.
    is_new = heard.stage in ("unknown", "refused")
    lacks = bool(idle) and (plan.opened_at is None or any(key.row.attempts for key in idle) or _lacks(state, vertex))
    old = [holder for holder in state.present if holder in content.old and holder != vertex]
    proven = old if opens else [state.own] if is_new and state.own in old else []
    passing = [holder for holder in state.present if content.passes_rules(holder) and holder != vertex]
    return Ask(
        plan.id,
        plan.turn,
        plan.text if is_new else "",
        plan.signature if is_new else None,
        plan.absent,
        open=opens,
        proofs={member: _proofs_of(state, member) for member in proven},
        rules={member: state.rules[member] for member in passing} if opens and vertex in content.new else {},
        wants_proofs=is_new or lacks,
        request_id=plan.request_id if is_new else "",
        callers=state.callers if opens else {},
        queued=is_queued(state),
    )


def _lacks(state: PlanState, vertex: str) -> bool:
    """Return whether a vertex's party proofs or rules are missing."""
    lacks_rules = state.content.passes_rules(vertex) and vertex not in state.rules
    return lacks_rules or any(vertex not in state.proofs[key.index] for key in state.in_stage("idle"))


def _proofs_of(state: PlanState, vertex: str) -> dict[int, PartyProof]:
    return {key.index: state.proofs[key.index][vertex] for key in state.in_stage("idle")}
