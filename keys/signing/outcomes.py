"""The record of how requests for signatures have ended: metrics, a log line, and the last failures for the console.

Each request of a batch counts. A request that is malformed, or that is turned away before its checks, does not.
"""

import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Literal
from uuid import UUID

import msgspec
import redis
import structlog
from django.conf import settings
from django.db import connection, transaction

from keys.policies.check import Denied
from keys.sessions.faults import PartyFault
from keys.shares.permissions import possible_errors
from vertex import metrics, redis_commands
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from vertex.outages import is_backend_down
from vertex.requests import request_id

log = structlog.get_logger()
Way = Literal["room", "peers"]
Outcome = Literal["done", "refused", "failed"]
# The reasons with which an initiator ends a room, because another signer has refused or waits for its operators.
SIGNER_REFUSED, SIGNER_WAITS = "signer_refused", "signer_waits"
REFUSALS = frozenset(
    {
        "access_denied",
        "bad_request_params",
        "batch_too_large",
        "key_id_not_exists",
        "policy_validation_failed",
        "too_many_requests",
        SIGNER_REFUSED,
        ErrorCode.SHARES_CHANGING,
        *possible_errors("sign"),
    }
)
FAILURES_KEPT, FAILURES_LIFE = 100, 3_600  # the number of failures that Redis keeps, and for how many seconds
_MAX_MESSAGE = 600


class Failure(msgspec.Struct, frozen=True):
    """A request that has failed at `time` (Unix seconds). `signers` are the asked peers that have failed."""

    time: float
    message: str
    request_id: str
    caller: str
    signers: list[str]


@dataclass(frozen=True)
class Ending:
    """The end of one request. `outcome` is None if it only waits for operators, and its caller will repeat it.

    `caller` is the peer that has asked. `signers` has the outcome of each peer that this vertex has asked.
    """

    way: Way
    outcome: Outcome | None
    error: ApiError | None = None
    key_id: UUID | None = None
    request_id: str = field(default_factory=request_id)
    caller: str = ""
    signers: Mapping[str, Outcome] = field(default_factory=dict)

    @property
    def at_fault(self) -> list[str]:
        """The asked peers that have failed."""
        return [peer for peer, outcome in self.signers.items() if outcome == "failed"]


def outcome_of(error: ApiError | None) -> Outcome | None:
    """Return the outcome of a request with this error or without one. Return None if it only waits for operators."""
    if error is None:
        return "done"
    cause = error.cause if isinstance(error, PartyFault) else error.err_type
    if cause == SIGNER_WAITS or (isinstance(error, Denied) and error.waits):
        return None
    return "refused" if cause in REFUSALS else "failed"


def count(*endings: Ending) -> None:
    """Record these ends now, or in a transaction after its commit."""

    def record() -> None:
        for ending in endings:
            _record(ending)
        _store_failures([ending for ending in endings if ending.outcome == "failed"])

    if connection.in_atomic_block:
        transaction.on_commit(record, robust=True)
    else:
        record()


@contextmanager
def counting_errors(way: Way, requests: int = 1) -> Iterator[None]:
    """Count so many requests as ended if the block raises an error. Use it outside of transactions."""
    try:
        yield
    except ApiError as error:
        count(*[Ending(way, outcome_of(error), error)] * requests)
        raise
    except Exception as error:
        if is_backend_down(error):  # storing the failures could wait for a silent Redis again
            metrics.signatures.labels(way, "failed").inc(requests)
        else:
            count(*[Ending(way, "failed", ApiError("internal_problem", "an internal error occurred"))] * requests)
        raise


def count_in_metrics(ending: Ending) -> None:
    """Increase the counters for the end of a request."""
    if ending.outcome is not None:
        metrics.signatures.labels(ending.way, ending.outcome).inc()
        if ending.caller:
            metrics.peer_signatures.labels(ending.caller, "caller", ending.outcome).inc()
    for peer, outcome in ending.signers.items():
        metrics.peer_signatures.labels(peer, "signer", outcome).inc()


def recent_failures() -> list[Failure]:
    """Return the last `FAILURES_KEPT` failures of the last hour, the latest first. Raises RedisError."""
    [stored] = redis_commands.send(("LRANGE", _failures_key(), 0, -1))
    failures = (msgspec.json.decode(encoded, type=Failure) for encoded in stored)
    return [failure for failure in failures if failure.time > time.time() - FAILURES_LIFE]


def _record(ending: Ending) -> None:
    count_in_metrics(ending)
    (log.warning if ending.outcome == "failed" else log.info)(
        "signature_finished",
        way=ending.way,
        outcome=ending.outcome or "waits",
        err_type=ending.error.err_type if ending.error else None,
        key_id=ending.key_id,
        caller=ending.caller or None,
        signers=dict(ending.signers),
        request_id=ending.request_id or None,
    )


def _store_failures(failed: list[Ending]) -> None:
    now, key = time.time(), _failures_key()
    failures = [
        msgspec.json.encode(
            Failure(now, ending.error.message[:_MAX_MESSAGE], ending.request_id, ending.caller, ending.at_fault)
        )
        for ending in failed
        if ending.error is not None
    ]
    if failures:
        with suppress(redis.RedisError):  # the metrics and the log have them
            trim = ("LTRIM", key, 0, FAILURES_KEPT - 1)
            redis_commands.send(("LPUSH", key, *failures), trim, ("EXPIRE", key, FAILURES_LIFE))


def _failures_key() -> str:
    return f"{settings.VERTEX_NAME}:failed-signatures"
