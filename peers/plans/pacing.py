"""The queue in which a driver's moves and kits wait, so that a large request runs at a steady pace.

A key occupies one of `VERTEX_MOVE_CONCURRENCY` slots while its protocol runs. Only the driver counts slots, and only
for its own plans. The other vertices join whatever it starts, so no two vertices can wait for each other's queue.

Only a plan that could start right now is queued. The plan with the fewest keys left goes first, so a plan that has
begun finishes, and an urgent move of one key overtakes a large request. A batch that stalls loses its slots, and its
plan goes to the back until no plan has stalled for a while.

The keys of a move's batch run in step, so a vertex that is too slow for the batch fails all of them. Each batch
therefore has as many keys as the last one would have finished well before stalling. A batch that was reduced in this
way still takes the slots of a full one, so that other moves don't bring the load back.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta

from django.conf import settings
from django.db.models import Q

from peers.letters.plan_kinds import MAX_KEYS
from peers.models import Activity, Plan
from peers.plans import queries, waking
from peers.plans.state import IN_PROTOCOL, PlanState

BATCH = 10  # the most keys of a move whose protocols run together
KIT_BATCH = 2  # fewer, because such a session keeps its thread while it waits
CHECKED_TOGETHER = 50  # keys of a request whose plans the peers are asked to check at the same time
# Seconds within which a driver asks about a queued plan again. The others rely on it, and don't know its settings.
ASKS_WITHIN = 300.0
# In multiples of `VERTEX_SWEEP`:
FIRST_PAUSE, QUEUED_PAUSE = 5, 150  # between the steps of the first queued plan, and of the others
FORGOTTEN_AFTER = 2 * QUEUED_PAUSE  # after it, a stall or a queued plan that takes no steps no longer counts
CHECKED_WITHIN = 30  # the time for which the check of a full plan delays the next plan
_AIM = 0.75  # the part of its slots' time that a batch should need
_PACED = ("move", "kit")


def _sweeps(number: float) -> timedelta:
    return timedelta(seconds=number * settings.VERTEX_SWEEP)


def queued_pause() -> float:
    """Return the seconds between a driver's steps and questions about a plan that is not the first in the queue."""
    return min(ASKS_WITHIN, _sweeps(QUEUED_PAUSE).total_seconds())


def batch_size(plan: Plan) -> int:
    """Return how many keys of one plan can run their protocol at the same time."""
    return min(_full_batch(plan), plan.batch_limit or BATCH)


def slowness(plan: Plan) -> int:
    """Return the factor, from 1 to `BATCH`, by which slow vertices have reduced a move's batches."""
    return _full_batch(plan) // batch_size(plan)


def _full_batch(plan: Plan) -> int:
    return int(min(KIT_BATCH if plan.kind == "kit" else BATCH, settings.VERTEX_MOVE_CONCURRENCY))


def _slot_time() -> timedelta:
    """Return the time after which a batch counts as stalled."""
    return timedelta(seconds=settings.VERTEX_STORE_BY / 2)


def _next_batch_limit(state: PlanState, began_at: datetime) -> int:
    """Return the size of a move's next batch. A failure at least halves it, because a peer may time out earlier."""
    tried = [key for key in state.keys if key.row.tried_at is not None and key.row.tried_at >= began_at]
    has_failed = any(key.row.error and not key.seen.never_met for key in tried)
    most = batch_size(state.plan) // 2 if has_failed else 2 * batch_size(state.plan)
    duration = max(state.now - began_at, timedelta(seconds=1))
    return max(1, min(most, int(len(tried) * _AIM * _slot_time() / duration)))


@contextmanager
def accounted(state: PlanState) -> Iterator[None]:
    """Free the slots of protocols that have ended. Unless the block takes them again, wake the next queued plan."""
    plan = state.plan
    held, was_queued = plan.slots, plan.queued_at is not None
    plan.slots = min(held, len(state.in_stage(*IN_PROTOCOL)))
    if not plan.slots and plan.slots_until is not None:
        if held and plan.kind == "move":
            plan.batch_limit = _next_batch_limit(state, plan.slots_until - _slot_time())
        if state.now < plan.slots_until:
            plan.slots_until = None
    yield
    if state.queue_pause is None:
        plan.queued_at = None
    if (held and not plan.slots) or (was_queued and plan.queued_at is None):
        for first in _queue(state, _rivals(state))[:1]:
            waking.wake_reliably(first.id)


def take_slots(state: PlanState, number: int) -> bool:
    """Take slots for so many keys, or else queue the plan. Return whether the keys may start."""
    plan = state.plan
    if plan.kind not in _PACED:
        return True
    is_heard = _hears_from_all(state)
    if not is_heard and plan.queued_at is None:
        return False
    plan.queued_at, plan.queued_keys = state.now, len(state.in_stage("idle"))
    if not queries.try_lock_slots():
        state.queue_pause = settings.VERTEX_SWEEP / 4
        return False
    rivals = _rivals(state)
    queue = _queue(state, [plan, *rivals])
    ahead = queue[: queue.index(plan)]
    running = [other for other in (plan, *rivals) if other.slots_until and state.now < other.slots_until]
    taken = sum(other.slots * slowness(other) for other in running)
    spare = settings.VERTEX_MOVE_CONCURRENCY - taken - number * slowness(plan)
    if spare < sum(min(other.queued_keys, batch_size(other)) * slowness(other) for other in ahead):
        state.queue_pause = queued_pause() if ahead else min(ASKS_WITHIN, FIRST_PAUSE * settings.VERTEX_SWEEP)
        if spare >= 0:
            waking.wake_reliably(ahead[0].id)
        return False
    if not is_heard:
        state.changed()  # so the peers are asked now, and their answers queue the plan again
        return False
    plan.slots += number
    plan.slots_until = state.now + _slot_time()
    return True


def _hears_from_all(state: PlanState) -> bool:
    """Return whether each vertex has recently sent a letter. Otherwise a batch would hold its slots in vain."""
    since = state.now - timedelta(seconds=15 * settings.VERTEX_PEER_TIMEOUT)
    quiet = state.members.names(vertex for vertex in state.others if state.heard[vertex].at < since.timestamp())
    return not quiet or Activity.objects.filter(peer__name__in=quiet, last_contact__gte=since).count() == len(quiet)


def _rivals(state: PlanState) -> list[Plan]:
    """Return this driver's other plans that hold slots or wait for some."""
    plans = Plan.objects.filter(Q(slots__gt=0) | Q(queued_at__isnull=False), driver=state.own, ended_at=None)
    columns = "kind", "created_at", "slots", "slots_until", "queued_at", "queued_keys", "batch_limit"
    return list(plans.exclude(id=state.plan.id).only(*columns))


def _queue(state: PlanState, plans: Sequence[Plan]) -> list[Plan]:
    """Return those of these plans that are queued, in the order in which they get slots."""
    since = state.now - _sweeps(FORGOTTEN_AFTER)
    stalls = {plan.id: plan.slots_until for plan in plans if plan.slots_until and plan.slots_until <= state.now}
    # If each stall expired by itself, enough stuck plans could take turns and starve a healthy one.
    if all(stalled_at <= since for stalled_at in stalls.values()):
        stalls = {}

    def rank(plan: Plan) -> tuple[object, ...]:
        return plan.id in stalls, stalls.get(plan.id, since), plan.queued_keys, plan.created_at, plan.id

    return sorted((plan for plan in plans if plan.queued_at is not None and plan.queued_at > since), key=rank)


def check_delay(keys_ahead: int) -> timedelta:
    """Return how long a new plan waits at most for the checks of its request's earlier plans, with so many keys.

    A check takes one of the few threads that read a peer's letters, and invitations to sign need these threads too.
    """
    return _sweeps(CHECKED_WITHIN * keys_ahead / MAX_KEYS if keys_ahead >= CHECKED_TOGETHER else 0)


def is_being_checked(state: PlanState) -> bool:
    """Return whether this vertex drives a move or kits, and another vertex has yet to ask its operators."""
    is_open = state.drives and state.plan.kind in _PACED and state.plan.ended_at is None
    return is_open and any(state.heard[vertex].stage in ("unknown", "checked") for vertex in state.others)


def check_next(plan: Plan) -> None:
    """Begin the next plan of the same requester that waits for its check."""
    waiting = Plan.objects.filter(asked_by=plan.asked_by, ended_at=None, signature="").exclude(id=plan.id)
    for plan_id in waiting.order_by("created_at").values_list("id", flat=True)[:1]:
        waking.wake(plan_id)
