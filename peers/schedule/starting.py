"""The start of the refreshes that are due, a few at a time.

There is no leader, since it could be down or have no schedule. If two vertices ask at once, the plan with the higher id
yields. Joining vertices inherit the schedule so that refreshes don't stop unnoticed. Inheriting `confirms_refresh`
removes a check, so all participating old holders must state it.
"""

import random
from collections import Counter
from datetime import timedelta

from celery import shared_task
from django.conf import settings
from django.db import transaction
from django.db.models import Q

from audit import services as audit
from keys import clock
from keys.models import KeyShare, Policy
from keys.queries import is_stopped
from peers.models import Plan, RefreshTry
from peers.plans import answering
from peers.plans.content import parse
from peers.plans.members import Members
from peers.plans.quorums import PartyHolders
from peers.plans.requests import SCHEDULE, Requester, refresh_request
from peers.schedule import queries
from peers.schedule.status import Cause, Obstacle, last_failure, obstacle_of
from vertex import redis_commands
from vertex.celery import enqueue
from vertex.errors import ApiError
from vertex.liveness import reconciled
from vertex.scheduling import exponential_backoff

AT_ONCE = 2  # plans that run. One that is older than `RUNS_FOR` waits for a vertex or an operator.
RUNS_FOR = timedelta(seconds=30)
MAX_OF_QUORUM = 10  # open plans with the same vertices, so that one absent vertex doesn't hold up other quorums
MAX_COUNTED = answering.MAX_OPEN // 2  # the other half of a peer's limit is for this vertex's users
LIFE = timedelta(days=1)
FIRST_PAUSE, LONGEST_PAUSE = timedelta(minutes=1), timedelta(hours=4)
_BATCH = 50  # keys that one task looks at
_REST = 15  # sweeps without a task, after one that has found no due key or was lost


def sweep() -> None:
    """Have a worker start the refreshes that are due, unless one is doing so or has just found none."""
    if not Policy.objects.filter(refresh_every_days__isnull=False).exists():
        return
    [is_first] = redis_commands.send(("SET", _rest_key(), 1, "NX", "PX", int(1000 * _REST * settings.VERTEX_SWEEP)))
    if is_first:
        enqueue(scheduled_refreshes_task)


@shared_task(name="peers.scheduled_refreshes")
def scheduled_refreshes_task() -> None:
    """Start the refreshes that are due. While there may be more, let the next sweep send this task again."""
    if reconciled() and start_due():
        redis_commands.send(("DEL", _rest_key()))


def _rest_key() -> str:
    return f"{settings.VERTEX_NAME}:schedule_rests"


def start_due() -> bool:
    """Ask for the refreshes of as many due keys as have a place. Return whether more keys may be due."""
    if is_stopped():
        return False
    if (places := _places()) <= 0:
        return True
    due = queries.due_shares(_BATCH)
    shares = KeyShare.objects.defer("sealed_share").in_bulk(due)
    for share_id in due:
        places -= _try(shares[share_id])
        if not places:
            break
    return bool(due)


def _places() -> int:
    """Return the number of plans that may begin now. Peers also count those that have just failed."""
    now = clock.now()
    own = Plan.objects.filter(asked_by=SCHEDULE, created_at__gt=now - 2 * LIFE)
    running = own.filter(ended_at=None, created_at__gt=now - RUNS_FOR)
    counted = own.filter(Q(ended_at=None) | Q(ended_at__gt=now - answering.ENDED_COUNT, keys__done=False))
    return min(AT_ONCE - running.count(), MAX_COUNTED - counted.count())


def _try(share: KeyShare) -> bool:
    """Ask for a share's refresh, or record why not. Return whether a plan has begun."""
    if (last := _claim(share)) is None:
        return False
    obstacle = obstacle_of(share) or _ask(share)
    record_outcome(share, last, obstacle)
    return obstacle is None


def record_outcome(share: KeyShare, last: RefreshTry, obstacle: Obstacle | None) -> None:
    """Store why a share is not replaced yet. Record an event if it is skipped for another cause than last time."""
    failure = last_failure(share)
    cause, reason = obstacle or (Cause.FAILED if failure else Cause.WAITING, failure)
    with transaction.atomic():
        RefreshTry.objects.filter(pk=last.pk).update(cause=cause, reason=reason)
        if obstacle is not None and cause not in (Cause.WAITING, last.cause):
            data = {"cause": cause.value, "reason": reason}
            audit.record(action="refresh.skipped", actor=SCHEDULE, subject=str(share.id), data=data)


def _claim(share: KeyShare) -> RefreshTry | None:
    """Set the time of a share's next try, and return its last one. Return None if another worker is first.

    This precedes the try, so that any kind of failure backs off. The pauses vary, so that vertices don't meet again.
    """
    now = clock.now()
    first = {"share_id": share.id, "tries": 0, "again_at": now, "cause": Cause.WAITING, "reason": ""}
    rows = RefreshTry.objects.filter(key_id=share.identity_id)
    rows.exclude(share_id=share.id).update(**first)
    last, _ = RefreshTry.objects.get_or_create(key_id=share.identity_id, defaults=first)
    pause = exponential_backoff(last.tries, FIRST_PAUSE, LONGEST_PAUSE) * random.uniform(1, 1.5)  # noqa: S311
    return last if rows.filter(again_at__lte=now).update(tries=last.tries + 1, again_at=now + pause) else None


def _ask(share: KeyShare) -> Obstacle | None:
    texts = Plan.objects.filter(asked_by=SCHEDULE, ended_at=None).values_list("text", flat=True)
    waiting = Counter(tuple(parse(text).old) for text in texts)
    try:
        if waiting[PartyHolders(Members.read(), [share]).of(share)[0]] >= MAX_OF_QUORUM:
            return Obstacle(Cause.FAILED, f"{MAX_OF_QUORUM} other refreshes are waiting for the same vertices")
        refresh_request(Requester(SCHEDULE, life=LIFE), share=share)
    except ApiError as error:
        return Obstacle(Cause.FAILED, error.message)
    return None
