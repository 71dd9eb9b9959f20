"""Redis commands that share one round trip, through redis-py's pipeline."""

import re
import sys
from functools import lru_cache
from typing import Any

import redis
from django.conf import settings
from redis.backoff import NoBackoff
from redis.client import Pipeline
from redis.retry import Retry

TIMEOUT = 2.0  # seconds in which Redis must answer
Command = tuple[Any, ...]


class _Pipeline(Pipeline):
    def annotate_exception(self, *_: object) -> None:
        """Keep the command's arguments out of the error, because errors are logged."""


def send(*commands: Command, timeout: float = TIMEOUT) -> list[Any]:
    """Send commands in one round trip, and return their unconverted replies. Raise RedisError if one fails.

    If Redis has closed a kept connection or has become a replica, send the commands again on a new one. A timeout is
    not retried, because the commands may have run.
    """
    pool = _pool(settings.REDIS_URL, timeout)
    pipeline = _Pipeline(pool, response_callbacks={}, transaction=False, shard_hint=None)
    for command in commands:
        pipeline.execute_command(*command)
    try:
        return pipeline.execute()
    except redis.TimeoutError:
        pool.disconnect(inuse_connections=False)  # the unused connections are probably silent too
        raise


@lru_cache(maxsize=8)
def _pool(url: str, timeout: float) -> redis.ConnectionPool:
    return redis.ConnectionPool.from_url(
        # Callers read the replies of RESP2, and an option in the URL would override the argument.
        re.sub(r"(?<=[?&])protocol=3", "protocol=2", url),
        protocol=2,
        socket_timeout=timeout,
        socket_connect_timeout=min(timeout, TIMEOUT),
        retry=Retry(NoBackoff(), 1, (redis.ConnectionError, redis.ReadOnlyError)),
        max_connections=sys.maxsize,  # each waiting request holds one, and the default is 100
    )
