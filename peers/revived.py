"""The questions by which a vertex with a restored database learns which of its open decisions have ended.

For a peer's signature, it asks that peer whether a call still waits. For a user's request, it asks all peers whether
they have signed it. For a plan, the usual letters between the driver and the others bring the answer.

If peers don't respond within 90 s, operators see the decision with a `restore_warning`, and the vertex keeps asking.

The wait is limited, because a silent peer must not block operators.
"""

from collections import defaultdict
from collections.abc import Callable, Collection
from datetime import timedelta
from typing import Any
from uuid import UUID

from celery import shared_task
from django.conf import settings
from django.db.models import Q
from django.db.models.functions import Now

from audit import services as audit
from audit.models import Decision
from audit.services import revived
from keys import clock
from keys.models import Operation
from peers.letters.kinds import MAX_LISTED, Decided, Settled
from peers.letters.opening import ReceivedLetter
from peers.letters.sending import send_if_possible
from peers.models import Peer, Plan, SigningRequest
from peers.plans.driving import longest_pause
from peers.signing import awaited, queries, replies
from vertex import redis_commands
from vertex.celery import enqueue
from vertex.scheduling import age_backoff

_OF_PEERS = Q(asked_by__startswith="peer:", arguments__action="sign")
# A function that gets a peer's name and decisions of that peer, and returns those for which something waits here.
Waiting = Callable[[str, Collection[UUID]], set[UUID]]
_waiting: list[Waiting] = [queries.still_awaited]


def register(waiting: Waiting) -> None:
    """Register a further kind of call that can wait for a peer's decision."""
    _waiting.append(waiting)


def on_database_restored(**_: Any) -> None:
    """Hold the revived decisions about which other vertices can be asked."""
    of_plans = Q(id__in=Plan.objects.filter(ended_at=None).values("decision"))
    revived.hold(
        revived.unconfirmed().filter(_OF_PEERS | of_plans | Q(id__in=SigningRequest.objects.values("decision")))
    )


def sweep() -> None:
    """Ask about the revived decisions that nobody has confirmed, ever more rarely."""
    unanswered = revived.unconfirmed().exclude(held_until=None).filter(created_at__gt=Now() - audit.PROPOSAL_LIFE)
    # An approval that operators have given meanwhile would pass a payment once more.
    is_open = Q(state=Decision.State.PROPOSED) | Q(_OF_PEERS, state=Decision.State.TAKEN)
    found = list(unanswered.filter(is_open).defer("statement").order_by("revived_at"))
    if not found or not _is_due(clock.now() - (found[-1].revived_at or clock.now())):
        return
    revived.limit_holds(timedelta(seconds=1.5 * longest_pause()))  # a plan's driver asks at least that often
    _ask_about_plans(found)
    of_peers = defaultdict(list)
    for decision in found:
        if decision.arguments.get("action") == "sign":
            of_peers[decision.asked_by].append(str(decision.id))
    requests = SigningRequest.objects.filter(decision__in=[decision.id for decision in found]).values_list(
        "pk", flat=True
    )
    own = list(map(str, requests))
    for peer in Peer.objects.filter(suspended_at=None):
        if own or of_peers[peer.actor]:
            enqueue(ask_task, peer.name, of_peers[peer.actor], own)


def _is_due(age: timedelta) -> bool:
    pause = age_backoff(age.total_seconds() / 4, settings.VERTEX_SWEEP * 2, awaited.LONGEST_PAUSE)
    return bool(redis_commands.send(("SET", f"{settings.VERTEX_NAME}:revived", 1, "NX", "PX", int(pause * 1000)))[0])


def _ask_about_plans(decisions: list[Decision]) -> None:
    """Let each plan report its position again, which a driver that has ended the plan answers with `End`."""
    plans = Plan.objects.filter(decision__in=[decision.id for decision in decisions])
    plans.filter(ended_at=None).update(reported="", due_at=Now())
    ended = set(plans.exclude(ended_at=None).values_list("decision", flat=True))
    for decision in decisions:
        if decision.id in ended:  # the end of a refresh leaves its decision open
            audit.withdraw([decision.id], asked_by=decision.asked_by)


@shared_task(name="peers.ask_revived")
def ask_task(peer: str, decisions: list[str], requests: list[str]) -> None:
    """Ask a peer for which of these decisions it still waits, and which of these requests it has signed."""
    for start in range(0, max(len(decisions), len(requests)), MAX_LISTED):
        asked, own = (list(map(UUID, ids[start : start + MAX_LISTED])) for ids in (decisions, requests))
        send_if_possible(peer, Decided([], revived=asked, requests=own))


def answer(received: ReceivedLetter, question: Decided) -> None:
    """Answer a restored peer. A caller that is to repeat its call waits for nothing, because a repetition asks anew."""
    waiting = {
        decision_id
        for find in _waiting
        if question.revived
        for decision_id in find(received.peer.name, question.revived)
    }
    calls = Operation.objects.filter(caller=received.peer.actor, idempotency_key__in=map(str, question.requests))
    signed = calls.filter(state=Operation.State.DONE).values_list("idempotency_key", flat=True)
    ended = [decision_id for decision_id in question.revived if decision_id not in waiting]
    received.answer(Settled(ended, awaited=sorted(waiting), signed=sorted(map(UUID, signed))))


def record_answer(received: ReceivedLetter, letter: Settled) -> None:
    """Record which revived decisions a peer still waits for, and end the requests that it has signed."""
    if letter.awaited:
        revived.confirm(letter.awaited, as_of=received.now, asked_by=received.peer.actor)
    if letter.signed:
        rows = SigningRequest.objects.filter(pk__in=letter.signed, decision__in=revived.unconfirmed().values("id"))
        replies.record_signed(received.peer.name, list(rows.values_list("share_id", "pk")))
