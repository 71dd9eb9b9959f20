"""The share of the workers' time that goes to comparing ledgers by letter.

Letters stand in for a room that a party has lost, and they cost several times as much. A vertex can't tell that loss
from a slow peer, so it writes to every party that is overdue. If a slow vertex handled all those letters, it would
become slower, and overdue more often, until its rooms made no progress at all. So while its rooms have unhandled news,
it rests after each comparison, and drops those that come meanwhile. Their senders repeat them.
"""

import math
import time
from collections.abc import Iterator
from contextlib import contextmanager

from django.conf import settings
from django.db.models import Q
from django.db.models.functions import Now

from keys.models import ProtocolSession
from vertex import redis_commands

BEHIND = 4  # sessions with news, from which comparisons take turns
REST_FACTOR = 9  # the length of a rest, in multiples of the work before it
LONGEST_REST = 120.0  # seconds


@contextmanager
def turn() -> Iterator[bool]:
    """Yield whether to compare ledgers now. That is always so while the workers keep up with their rooms."""
    if not _are_workers_behind():
        yield True
    elif begin_work():
        with followed_by_rest():
            yield True
    else:
        yield False


def begin_work() -> bool:
    """Keep other comparisons waiting until `followed_by_rest` ends. Return False if they are waiting already."""
    return bool(redis_commands.send(("SET", _resting(), 1, "NX", "EX", int(LONGEST_REST)))[0])


@contextmanager
def followed_by_rest() -> Iterator[None]:
    """Rest for a multiple of the time that the block has taken."""
    began = time.monotonic()
    try:
        yield
    finally:
        seconds = min(REST_FACTOR * (time.monotonic() - began), LONGEST_REST)
        redis_commands.send(("SET", _resting(), 1, "PX", max(1, math.ceil(1000 * seconds))))


def is_resting() -> bool:
    """Return whether a comparison that takes turns is in progress, or its rest."""
    return bool(redis_commands.send(("EXISTS", _resting()))[0])


def _resting() -> str:
    return f"{settings.VERTEX_NAME}:ledger:resting"


def _are_workers_behind() -> bool:
    """Return whether several rooms have news that no worker has handled yet."""
    unhandled = Q(woken=True) | Q(lease_until__gt=Now())
    with_news = ProtocolSession.objects.filter(unhandled, finished_at=None, state="settling", poll_at=None)
    return with_news[:BEHIND].count() == BEHIND
