"""The protocol sessions that this worker is running, and the thread that renews their leases while they are behind.

A session normally renews its own lease. On an overloaded host it can wait longer than that for its turn, and a second
thread would then replay it, which adds to the overload. The heartbeat ends with its process, so a dead worker is still
replaced after `VERTEX_LEASE`. Signatures are left out, because they can't wait that long anyway.
"""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, cast
from uuid import UUID

import structlog
from celery.signals import worker_ready
from django.conf import settings
from django.db import DEFAULT_DB_ALIAS, connections

from keys.sessions import queries
from keys.sessions.lease import Lease
from vertex.postgres.base import DatabaseWrapper

log = structlog.get_logger()
BEATS = 5  # heartbeats in the time of one lease
STUCK_AFTER = 3  # leases without progress after which a session's thread is given up, because it may hang
_running: dict[tuple[UUID, int], Lease] = {}  # by session and fence
_threads = 0  # of this worker, once it is ready


@contextmanager
def running(lease: Lease) -> Iterator[None]:
    """Count a session as running during the block, and let the heartbeat renew its lease."""
    name = lease.session_id, lease.fence
    _running[name] = lease
    try:
        yield
    finally:
        _running.pop(name, None)


def has_sessions() -> bool:
    """Return whether this worker is running a session now."""
    return bool(_running)


def rivals() -> int:
    """Return the number of sessions that compete for this worker's CPU, or 0 if its threads are scarce.

    One user gets half of the threads. From then on, a session that waits may keep out the one that others wait for.
    """
    count = len(_running)
    return count if 2 * count < _threads else 0


def renew_leases() -> None:
    """Renew the leases that their own threads are late to renew."""
    now, seconds = time.monotonic(), settings.VERTEX_LEASE
    late = [name for name, lease in _running.copy().items() if 1 / 3 < (now - lease.renewed) / seconds < STUCK_AFTER]
    if late:
        queries.renew_leases(late, seconds=seconds)


@worker_ready.connect
def _start_heartbeat(sender: Any, **kwargs: Any) -> None:
    global _threads  # noqa: PLW0603
    _threads = sender.pool.limit
    threading.Thread(target=_beat, name="lease-heartbeat", daemon=True).start()


def _beat() -> None:
    """Renew leases until the process ends. Sessions still need them while the worker is shutting down.

    The pool is exhausted just when the heartbeat is needed, so it has its own connection until the worker is idle.
    """
    connection = cast("DatabaseWrapper", connections[DEFAULT_DB_ALIAS])
    connection.bypass_pool()
    while True:
        time.sleep(settings.VERTEX_LEASE / BEATS)
        try:
            renew_leases()
        except Exception:
            log.exception("leases_not_renewed")
            connection.close()
        if not _running:
            connection.close()
