"""The shutdown of a worker, for the work that Celery doesn't know about or would wait for too long."""

import math
import time
from collections.abc import Callable

PATIENCE = 10.0  # seconds after which work that another worker can continue is handed over
_begun_at = math.inf
_joins: list[Callable[[], None]] = []


def begin(**_: object) -> None:
    """Note that the worker is shutting down. A signal handler may call this."""
    global _begun_at  # noqa: PLW0603
    _begun_at = min(_begun_at, time.monotonic())


def has_begun() -> bool:
    """Return whether this process should take no new work."""
    return _begun_at < math.inf


def is_overdue() -> bool:
    """Return whether this process should leave unfinished protocols to another worker."""
    return time.monotonic() - _begun_at >= PATIENCE


def wait_for(join: Callable[[], None]) -> None:
    """Register a function that waits for threads before Python exits, because thread pools refuse work after that."""
    _joins.append(join)


def finish() -> None:
    """Wait for all registered threads."""
    begin()
    for join in _joins:
        join()
