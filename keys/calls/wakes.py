"""The signal that ends a caller's wait.

A waiting caller blocks on a Redis list, and holds no database connection.
"""

import time
from uuid import UUID

import redis
import structlog
from django.conf import settings
from django.db import connection

from vertex import redis_commands

log = structlog.get_logger()
POLL_EVERY = 0.25  # seconds after which a waiting view reads its operation again while Redis fails
READ_AGAIN = 5.0  # seconds after which a waiting view reads its operation again
_WAKE_TTL = 600  # seconds for which the signal of `wake` is kept, for views that begin to wait later
_LATE = 5.0  # seconds by which the read timeout of Redis exceeds the longest wait of a view


def wake(*ids: UUID) -> None:
    """Wake all views that wait for these ids, which name operations or questions to a rule server.

    Only log a failure of Redis, because a waiting view reads its row every few seconds anyway.
    """
    names = map(_wake_list, ids)
    try:
        redis_commands.send(
            *(command for name in names for command in (("RPUSH", name, 1), ("EXPIRE", name, _WAKE_TTL)))
        )
    except redis.RedisError:
        log.exception("caller_not_woken")


def wait_for(operation_id: UUID, *, seconds: float, timeout: float | None = None) -> None:
    """Close the database connection, then wait until `wake` is called for this id or `seconds` are over.

    Return early if Redis fails, or is silent for `timeout` seconds. Each value of that has its own connections.
    """
    connection.close()
    name = _wake_list(operation_id)
    timeout = timeout or max(READ_AGAIN, settings.VERTEX_RULE_TIMEOUT) + _LATE
    try:
        # Keep the element in the list, so that it also wakes the next waiting view. 0 seconds would mean no limit.
        redis_commands.send(("BLMOVE", name, name, "LEFT", "RIGHT", max(seconds, 0.01)), timeout=timeout)
    except redis.RedisError:
        log.exception("wait_interrupted")
        time.sleep(min(seconds, POLL_EVERY))


def _wake_list(operation_id: UUID) -> str:
    return f"{settings.VERTEX_NAME}:operation:{operation_id}"
