"""The check that a new process can use PostgreSQL and Redis, for which a rolling update waits.

A process with a wrong password keeps retrying, so it is alive but must not replace one that works. Once a process has
started, it stays so. Otherwise an outage would remove every `web` pod from its service, and with them the console and
the errors that name the cause. Relays aren't checked, because another company must not be able to block a restart.
"""

import math
from threading import Event, Lock, Thread

import redis
import structlog
from django.db import Error as DatabaseError
from django.db import connection
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from node import queries
from node.health import Probe
from vertex import liveness, probe
from vertex.errors import ApiError
from vertex.openapi import refuses
from vertex.outages import despite_outages

log = structlog.get_logger()
_has_started, _checking = Event(), Lock()


def check_servers() -> None:
    """Raise the error of PostgreSQL or Redis unless this process can log in to both, and may read the tables."""
    queries.check_tables()
    liveness.connection().ping()


def mark_when_started() -> Thread:
    """Start a thread that tells `vertex.probe` once `check_servers` has passed."""

    def wait() -> None:
        despite_outages(check_servers, until=math.inf)
        connection.close()
        probe.mark_started()

    thread = Thread(target=wait, name="startup", daemon=True)
    thread.start()
    return thread


class StartedAnswer(serializers.Serializer[dict[str, str]]):
    """The response of a process that has started."""

    status = serializers.CharField(help_text="Always `started`.")


class Started(Probe):
    """GET /health/started"""

    @refuses("not_ready")
    @extend_schema(responses=StartedAnswer, auth=[])
    def get(self, request: Request) -> Response:
        """Check that the web process has started.

        This fails until the process has reached its database and Redis once, and keeps passing during later outages.
        Use it as the readiness probe of a rolling update.
        """
        # Anybody can call this route, so a silent server may occupy only one of the probes' threads.
        if not _has_started.is_set() and _checking.acquire(blocking=False):
            try:
                check_servers()
                _has_started.set()
            except (DatabaseError, redis.RedisError) as error:
                part = "redis" if isinstance(error, redis.RedisError) else "database"
                log.warning("health_check_failed", check=part, error=f"{type(error).__name__}: {error}")
                raise ApiError("not_ready", f"not started: {part}") from None
            finally:
                _checking.release()
        if not _has_started.is_set():
            raise ApiError("not_ready", "this process has not reached its database and Redis yet")
        return Response({"status": "started"})
