"""One step of a plan, in a worker: read its state, change it in one transaction, then send letters and join rooms."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from typing import cast
from uuid import UUID

import msgspec
from django.conf import settings

from audit.models import Decision
from keys.models import KeyShare
from keys.policies.attaching import discard_received_rules
from keys.policies.changes import Authority
from keys.sessions import relay_health, relays
from keys.sessions.relay_health import Service
from mpc.hashing import TH
from peers.letters.fields import Letter
from peers.letters.kinds import Content
from peers.letters.plan_kinds import Ask, Position, Start
from peers.letters.sending import send
from peers.own_keys import follow_renewal
from peers.plans import accounts, driving, ending, facts, grants, own_part, pacing, relay_choice, succession, waking
from peers.plans.state import IN_FLIGHT, KeyState, PlanState, changing
from relay.client import RelayRefused, RelayUnavailable
from reshare.orders.move_decision import MoveKeys
from vertex.requests import bound_request_id


def step(plan_id: UUID, news: Callable[[PlanState], None] = lambda state: None) -> bool:
    """Take a plan's next step. `news` first applies a letter. Return False if there is no such plan."""
    with ExitStack() as until_return:
        with _changing_after_completions(plan_id) as state:
            if state is None:
                return False
            until_return.enter_context(bound_request_id(state.plan.request_id))
            follow_renewal(state.members.own_pem)
            _change(state, news)
            pause = _schedule(state)
        _deliver(state)
        for work in state.afterwards:
            work()
        refreshes = state.plan.kind == "refresh" and state.plan.ended_at is None
        if refreshes and own_part.ask_policies(plan_id, state.plan.asked_by):
            waking.wake(plan_id)
        elif pause is not None:
            waking.wake_later(state.plan, pause)
    return True


@contextmanager
def _changing_after_completions(plan_id: UUID) -> Iterator[PlanState | None]:
    """Lock a plan as `changing` does. First finish a move's complete keys, in a transaction of their own."""
    while True:
        with changing(plan_id) as state:
            if state is None or state.plan.kind != "move" or state.plan.ended_at or not state.in_stage("complete"):
                yield state
                return
            complete(state, state.in_stage("complete"))


def _change(state: PlanState, news: Callable[[PlanState], None]) -> None:
    plan, was_stopped = state.plan, state.plan.stop is not None
    was_being_checked = pacing.is_being_checked(state)
    if plan.ended_at is None:
        for key in grants.withdrawn(state):
            state.leave_out(key, state.own_refusal("changed", "its callers have changed since the request: ask again"))
        own_part.advance(state)
    news(state)
    if plan.ended_at is None:
        _continue(state)
        if state.drives and (plan.ended_at is not None or (plan.stop is not None and not was_stopped)):
            unfinished = [vertex for vertex, heard in state.heard.items() if len(set(heard.done)) < len(state.keys)]
            state.letters += [(vertex, ending.end_letter(state, vertex)) for vertex in unfinished]
    if was_being_checked and not pacing.is_being_checked(state):
        pacing.check_next(plan)
    if not state.drives or state.answers is not None:
        _report(state)


def _continue(state: PlanState) -> None:
    if state.drives:
        driving.open_if_checked(state)
    own_part.advance(state)
    if state.drives:
        relay_choice.choose(state)
    with pacing.accounted(state):
        if state.drives and state.plan.stop is None:
            driving.start_attempts(state)
    if not state.in_stage("idle", *IN_FLIGHT) and not (state.drives and driving.is_closing(state)):
        ending.end(state)
    elif state.drives:
        driving.ask(state)


def _report(state: PlanState) -> None:
    """Send this vertex's position to the driver if it has changed, or if the driver has been silent for long.

    A driver that has ended the plan answers with `End`, in case its first one was lost.
    """
    plan, position = state.plan, own_part.position(state, with_proofs=False)
    at_rest = position.done if not position.busy and not state.in_stage("idle") else []
    parties = [key.row.share_id for key in state.keys] if state.joins else []
    news = [position.stage, position.decision, position.left_out, at_rest, parties, *sorted(state.waiting)]
    reported = TH("position", msgspec.json.encode(news)).hex()
    asked_every = pacing.ASKS_WITHIN if _awaits_start(state) else driving.longest_pause()
    silent = plan.ended_at is None and (state.now - plan.heard_at).total_seconds() > 2 * asked_every
    if state.answers is not None:
        vertex, wants_proofs = state.answers
        state.letters.append((vertex, own_part.position(state, with_proofs=wants_proofs or reported != plan.reported)))
    elif reported != plan.reported or silent:
        state.letters.append((plan.driver, own_part.position(state, with_proofs=state.joins)))
    plan.reported = reported
    if silent:
        plan.heard_at = state.now  # or the answer would cause the next report


def _schedule(state: PlanState) -> float | None:
    """Set the time of the next step. Return its delay if the periodic sweep would be too slow for it."""
    plan, sweep = state.plan, settings.VERTEX_SWEEP
    plan.steps += 1
    if plan.ended_at is not None:
        return None
    pause = _pause(state)
    quick = pause < sweep
    plan.due_at = state.now + timedelta(seconds=(pause + sweep) if quick else pause)
    if plan.stop is None and state.now < plan.deadline:
        plan.due_at = min(plan.due_at, plan.deadline)
    return pause if quick else None


def _pause(state: PlanState) -> float:
    """Return the seconds until a plan's next step, if no letter or task comes first."""
    sweep, in_flight = float(settings.VERTEX_SWEEP), len(state.in_stage(*IN_FLIGHT))
    if state.queue_pause is not None and not in_flight:
        return state.queue_pause
    if _awaits_start(state):
        return pacing.ASKS_WITHIN + pacing.FIRST_PAUSE * sweep  # the driver's next question comes just before
    if (load := driving.batch_load(state)) > 1:  # the batch's end wakes the driver, whose letters wake the others
        return driving.pause_of(state, load * sweep)
    may_start_more = in_flight and state.plan.stop is None
    if state.drives and (may_start_more or driving.is_closing(state)):
        return driving.pause_of(state, driving.QUICK * max(min(in_flight, pacing.BATCH), driving.size_load(state)))
    return driving.pause_of(state, sweep * driving.size_load(state))


def _awaits_start(state: PlanState) -> bool:
    """Return whether the driver has said that this plan is queued, and nothing else is left to do here."""
    is_idle = not state.drives and not state.in_stage(*IN_FLIGHT)
    return is_idle and state.heard[state.plan.driver].queued and own_part.stage_of(state) == "ready"


def _deliver(state: PlanState) -> None:
    """Send a step's letters. Later steps repeat what gets lost."""
    if state.plan.former_own is not None:  # peers end the plan when they accept the new card
        return
    letters = [addressed for addressed in state.letters if state.members.is_active(addressed[0])]
    chosen, working, not_found = (
        relay_choice.chosen(state),
        relay_health.working(Service.LETTERS),
        dict[str, set[str]](),
    )
    for url in dict.fromkeys([*working, chosen]):
        through = [
            addressed for addressed in letters if url in (working if _goes_everywhere(state, *addressed) else [chosen])
        ]
        not_found[url] = _send_through(state, url, through)
    unreachable = set.intersection(*(not_found.get(url, set()) for url in relays.urls()))
    if state.drives and any(not state.heard[vertex].unreachable for vertex in unreachable):
        _mark_unreachable(state.plan.id, unreachable)


def _goes_everywhere(state: PlanState, recipient: str, letter: Letter) -> bool:
    """Return whether a copy of a letter goes through each relay.

    The relay of a `Start` is that of its rooms, and the relay of an answer shows the driver that it works.
    """
    if isinstance(letter, Position):
        return state.answers is None or recipient != state.plan.driver
    return state.asks_everywhere if isinstance(letter, Ask) else not isinstance(letter, Start)


def _send_through(state: PlanState, url: str, waiting: list[tuple[str, Letter]]) -> set[str]:
    """Send letters through one relay. Return the recipients that have no letterbox there."""
    peers, not_found = state.members.peers, set[str]()
    while waiting:
        batch = dict(reversed(waiting))  # the first letter to each vertex
        waiting = [(vertex, letter) for vertex, letter in waiting if batch[vertex] is not letter]
        try:
            unsent = send({peers[vertex].name: cast("Content", letter) for vertex, letter in batch.items()}, relay=url)
        except (RelayRefused, RelayUnavailable):  # the relay's client logs it
            break
        not_found |= {vertex for vertex in batch if unsent.get(peers[vertex].name) == "letterbox_not_found"}
    return not_found


def _mark_unreachable(plan_id: UUID, vertices: set[str]) -> None:
    with changing(plan_id) as state:
        if state is not None and state.plan.ended_at is None:
            for vertex in vertices:
                state.heard[vertex].unreachable = True


def complete(state: PlanState, keys: Sequence[KeyState]) -> None:
    """Finish keys whose reshares are complete. This locks shares and policies, so its transaction must do no more."""
    changes, joined = {}, []
    for key in keys:
        state.update(key, done=True)
        if (share_id := key.seen.new_share_id) is None:
            continue
        if state.joins:
            _drop_declined_rules(state, key, share_id)
            joined.append((key, share_id))
        elif any((change := key.moved.values_list("facts__callers", flat=True).get()).values()):
            changes[share_id] = change
    if changes:
        succession.hand_over(state, changes, by=_approval(state))
    for key, share_id in joined:
        accounts.take_over(grants.access_of(state, key), share_id)


def _approval(state: PlanState) -> Authority:
    """Return the decision about the plan's move. Without one, the vertex itself may make only changes that protect."""
    taken = Decision.objects.filter(kind=MoveKeys.name, subject=str(state.plan.move_id), state=Decision.State.TAKEN)
    return taken.order_by("decided_at").last() or "system"


def _drop_declined_rules(state: PlanState, key: KeyState, share_id: UUID) -> None:
    """Let a new share sign without the old quorum's rules that operators have read and declined. Others still wait."""
    shares = KeyShare.objects.filter(id=share_id).exclude(received_policies=[])
    for waiting in shares.values_list("received_policies", flat=True):
        read = facts.passed_on(state)[key.index]
        effects = [(rule["kind"], rule["parameters"]) for policy in read for rule in policy["rules"]]
        rules = [(rule["kind"], rule["parameters"]) for policy in waiting for rule in policy["rules"]]
        if all(policy["rules"] for policy in waiting) and all(rule in effects for rule in rules):
            discard_received_rules(shares, _approval(state))
