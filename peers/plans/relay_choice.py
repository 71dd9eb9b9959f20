"""The driver's choice of the relay for a plan's questions and rooms.

While a vertex is silent at the chosen relay, the driver asks through all relays. It changes to the relay through which
most vertices answer. Among equals, it avoids the one at which an attempt has failed last.
The other vertices follow, because they join a room at the relay that has delivered its `Start`.
"""

from datetime import timedelta
from functools import partial

import msgspec
import structlog
from django.conf import settings

from keys.sessions import relays
from peers.models import Plan
from peers.plans.state import PlanState, RelayRecord

log = structlog.get_logger()
FILLS_WITHIN = 4  # times `VERTEX_PEER_TIMEOUT`, after which a room that is not full counts against its relay
REMEMBERED_FOR = timedelta(days=1)  # the time for which the next plan avoids the relay of a failed attempt


def chosen(state: PlanState) -> str:
    """Return the URL of the plan's relay."""
    return state.plan.relay or relays.resolve(None)


def choose(state: PlanState) -> None:
    """Choose the relay for this step's questions and rooms."""
    plan, urls = state.plan, relays.urls()
    if plan.relay not in urls:
        plan.relay = relays.ranked()[0]
    if len(urls) == 1:
        return
    if not plan.relays:
        _inherit_failures(state)
    if plan.stop is None:  # otherwise the stop has ended the attempts
        _record_failures(state)
    left = chosen(state)
    best = min(urls, key=lambda url: (len(_unheard(state, url)), state.relays[url].failed_at, url != left))
    if best != left:
        plan.relay = best
        state.changed()
        log.warning("relay_changed", plan=str(plan.id), kind=plan.kind, left=left, relay=best)
    if not _unheard(state, best) and any(silent_at(state, url) for url in urls):
        state.afterwards.append(partial(_prefer, state, best))


def _prefer(state: PlanState, url: str) -> None:
    """Let new work begin with a relay through which all vertices answer, if some are silent at the present first."""
    if silent_at(state, relays.ranked()[0]):
        relays.prefer(url)


def _inherit_failures(state: PlanState) -> None:
    """Copy the failures of the last plan, because a new key or a refresh ends with its first failed protocol."""
    since = state.now - REMEMBERED_FOR
    earlier = Plan.objects.filter(kind=state.plan.kind, created_at__gt=since, driver=state.own).exclude(relays={})
    for stored in earlier.order_by("-created_at").values_list("relays", flat=True)[:1]:
        for url, record in msgspec.convert(stored, dict[str, RelayRecord]).items():
            if record.failed_at > since.timestamp():
                state.relays[url].failed_at = record.failed_at


def _record_failures(state: PlanState) -> None:
    """Record the relays at which attempts have failed, that sessions have left, or at which rooms don't fill."""
    now = state.now.timestamp()
    for key in state.keys:
        seen = key.seen
        if seen.first_relay is None or seen.opened_at is None:
            continue
        opened = seen.opened_at.timestamp()
        if key.row.error or seen.relay != seen.first_relay:
            first = state.relays[seen.first_relay]
            first.failed_at = max(first.failed_at, opened)
        if key.stage == "joining" and not seen.filled and seen.relay == chosen(state):
            waits_since = max(opened, *(relay.failed_at for relay in state.relays.values()), 0)
            if now - waits_since >= FILLS_WITHIN * settings.VERTEX_PEER_TIMEOUT:
                state.relays[chosen(state)].failed_at = now


def silent_at(state: PlanState, url: str) -> set[str]:
    """Return the vertices that have not answered a question through this relay in time."""
    overdue = (state.plan.ended_at or state.now).timestamp() - settings.VERTEX_PEER_TIMEOUT
    return {vertex for vertex, at in state.relays[url].unanswered.items() if at <= overdue and vertex in state.others}


def _unheard(state: PlanState, url: str) -> set[str]:
    """Return the vertices that are silent at this relay, or have not answered there since their silence at another.

    So a vertex that is only slow causes no change of the relay.
    """
    answered, unheard = state.relays[url].answered, set(state.others) - state.relays[url].answered.keys()
    for other in relays.urls():
        since = state.relays[other].unanswered
        unheard |= {
            vertex for vertex in silent_at(state, other) if other == url or answered.get(vertex, 0) < since[vertex]
        }
    return unheard


def is_shared(state: PlanState) -> bool:
    """Return whether all vertices are known to use the plan's relay, so that they can meet there."""
    return len(relays.urls()) == 1 or state.relays[chosen(state)].answered.keys() >= set(state.others)


def is_in_doubt(state: PlanState) -> bool:
    """Return whether questions must go through all relays, because another may be better than the chosen one."""
    url = chosen(state)
    failed_last = any(state.relays[other].failed_at < state.relays[url].failed_at for other in relays.urls())
    is_unused = any(state.heard[vertex].at and vertex not in state.relays[url].answered for vertex in state.others)
    return failed_last or is_unused or relays.has_failed(url) or bool(silent_at(state, url))


def record_question(state: PlanState, vertex: str) -> None:
    """Record that this step asks a vertex."""
    for url in relays.urls() if state.asks_everywhere else [chosen(state)]:
        state.relays[url].unanswered.setdefault(vertex, state.now.timestamp())


def record_answer(state: PlanState, vertex: str, url: str) -> None:
    """Record that a vertex's position has come through this relay."""
    state.relays[url].unanswered.pop(vertex, None)
    state.relays[url].answered[vertex] = state.now.timestamp()
