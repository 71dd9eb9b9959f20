"""Health probes. `live` succeeds if the process answers, `ready` if the vertex can sign."""

import time
from collections.abc import Callable
from threading import Lock
from typing import NamedTuple

import structlog
from django.db import connections
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from node import queries, relay_check
from vertex import contacts, liveness
from vertex.background_check import BackgroundCheck
from vertex.errors import ApiError
from vertex.openapi import Text, refuses
from vertex.version import PROTOCOL_VERSION, RELAY_API_VERSION, VERSION

logger = structlog.get_logger(__name__)

_CACHED_FOR = 1.0  # seconds; anybody can call a probe, so results are cached
DATABASE_PATIENCE = 4.0  # seconds; the connection itself takes 25 s to give up a silent server


def _ask_database() -> None:
    try:
        queries.check_database()
    finally:
        connections.close_all()


_database_check = BackgroundCheck(_ask_database, DATABASE_PATIENCE)


def _database() -> bool:
    if error := _database_check.start().error():
        raise error
    return True


def _redis() -> bool:
    liveness.check_writable()
    return True


def _relay() -> bool:
    relay_check.check_any_works()
    if clause := contacts.cut_off_clause():  # the other processes may be on other hosts
        raise RuntimeError(clause)
    return True


class UnservedQueues(Exception):
    """Workers are running, but none of them serves these queues."""


def _worker() -> bool:
    if not liveness.alive("worker"):
        return False
    if queues := liveness.unserved_queues():
        raise UnservedQueues(f"none serves the {' or '.join(queues)} queue")
    return True


def _keystore() -> bool:
    if fault := liveness.keystore_fault():
        raise RuntimeError(fault)
    return True


CHECKS: dict[str, Callable[[], bool]] = {
    "database": _database,
    "redis": _redis,
    "relay": _relay,
    "reconciled": liveness.reconciled,
    "worker": _worker,
    "listen": lambda: liveness.alive("listen"),
    "keystore": _keystore,
}
_IN_REDIS = frozenset({"reconciled", "worker", "listen", "keystore"})  # checks whose results are unknown without Redis


class Failure(NamedTuple):
    """A failed check. Anybody can read `summary`, while `cause` goes only to the log."""

    summary: str
    cause: str


class Readiness:
    """The results of all health checks. A process runs the checks at most once in `_CACHED_FOR` seconds."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._checked: float | None = None
        self._failing: dict[str, Failure] = {}

    def failing(self) -> list[str]:
        """Return the names of the checks that fail."""
        return list(self.failures())

    def failures(self) -> dict[str, Failure]:
        """Return the checks that fail, by name.

        While another thread runs the checks, return their last results. So a part that hangs doesn't block all threads.
        """
        if self._lock.acquire(blocking=self._checked is None):
            try:
                if self._checked is None or time.monotonic() - self._checked > _CACHED_FOR:
                    self._check()
            finally:
                self._lock.release()
        return dict(self._failing)

    def passing(self) -> dict[str, bool | None]:
        """Return for each of `CHECKS` whether it passes, or None if that is unknown."""
        failing = self.failing()
        unknown = _IN_REDIS if "redis" in failing else ()
        return {name: None if name in unknown else name not in failing for name in CHECKS}

    def _check(self) -> None:
        failing: dict[str, Failure] = {}
        for name, check in CHECKS.items():
            if not (name in _IN_REDIS and "redis" in failing) and (failure := _failure(name, check)):
                failing[name] = failure
        for name, failure in failing.items():
            if failure != self._failing.get(name):  # log a failure once, not at each probe
                logger.warning("health_check_failed", check=name, error=failure.cause)
        self._failing, self._checked = failing, time.monotonic()


readiness = Readiness()


def _failure(name: str, check: Callable[[], bool]) -> Failure | None:
    """Run a check, and return None if it passes. Catch all exceptions, so that the probe can't fail."""
    try:
        return None if check() else Failure(name, "no heartbeat")
    except relay_check.NoRelayWorks as error:
        return Failure(f"{name} (too old: upgrade it)" if error.too_old else name, str(error))
    except UnservedQueues as error:
        return Failure(f"{name} ({error})", str(error))
    except Exception as error:
        return Failure(name, f"{type(error).__name__}: {error}")


class Probe(APIView):
    """A view without authentication, which reveals only the names of failing parts."""

    authentication_classes = ()
    throttle_classes = ()
    permission_classes = ()


class Live(Probe):
    """GET /health/live"""

    @extend_schema(responses=Text("status", "`live` or `ready`, depending on the probe."), auth=[])
    def get(self, request: Request) -> Response:
        """Check that the web process is alive."""
        return Response({"status": "live"})


class Ready(Probe):
    """GET /health/ready"""

    @refuses("not_ready")
    @extend_schema(responses=Text("status", "`live` or `ready`, depending on the probe."), auth=[])
    def get(self, request: Request) -> Response:
        """Check that the vertex is ready.

        This requires a writable database and Redis, a working relay, completed reconciliation, a worker for each
        required queue, `listen`, and a keystore that responds.
        """
        if failures := readiness.failures().values():
            raise ApiError("not_ready", f"not ready: {', '.join(failure.summary for failure in failures)}")
        return Response({"status": "ready"})


class VersionAnswer(serializers.Serializer[dict[str, object]]):
    """The software version of a vertex, and what it is compatible with."""

    version = serializers.CharField(help_text="Version of the Vertex software.")
    protocol_version = serializers.IntegerField(
        help_text="Version of the MPC protocols. All parties of a request need the same one."
    )
    relay_api_version = serializers.IntegerField(help_text="Oldest relay API version that this vertex works with.")


class Version(Probe):
    """GET /version"""

    @extend_schema(responses=VersionAnswer, auth=[])
    def get(self, request: Request) -> Response:
        """Get the software and protocol versions."""
        return Response(
            {"version": VERSION, "protocol_version": PROTOCOL_VERSION, "relay_api_version": RELAY_API_VERSION}
        )
