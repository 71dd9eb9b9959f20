"""The outcomes of requests through one vertex, at their initiator and at the invited peers, for `signature_counts`."""

import time
from collections.abc import Mapping
from uuid import UUID

import redis
from django.conf import settings
from django.db import transaction

from keys.signing.outcomes import REFUSALS, Ending, Outcome, count, outcome_of
from peers.models import SigningRequest
from peers.signing.history import History, PeerStatus
from vertex import redis_commands
from vertex.errors import ApiError

# A peer asks again about a request that waits, at least once an hour.
REMEMBERED, REMEMBERED_FOR = 10_000, 7_200  # the unsigned requests of each peer that Redis remembers, and the seconds
_FAULTS = ("executor_result", "internal_problem", "not_ready")


def initiator_ending(row: SigningRequest, history: History, error: ApiError | None) -> Ending | None:
    """Return the end of this vertex's request. Return None if it has only asked whether a quorum would sign."""
    if error is None and "only_asks" in row.item:
        return None
    signers: dict[str, Outcome] = {
        peer: outcome for peer, status in history.statuses.items() if (outcome := outcome_of_peer(status))
    }
    if error is None:
        signers |= dict.fromkeys(history.asked, "done")
    outcome = _own_outcome(history, error, signers)
    return Ending("peers", outcome, error, row.share_id, row.item.get("request_id", ""), signers=signers)


def outcome_of_peer(status: PeerStatus) -> Outcome | None:
    """Return how an invited peer has ended a request. Return None if it is ready, or may still become so."""
    if status.outcome in ("ready", "approval", "changing"):
        return None
    if status.outcome == "refused":
        return "failed" if status.err_type in _FAULTS else "refused"
    return "refused" if status.outcome == "failed" and status.err_type in REFUSALS else "failed"


def _own_outcome(history: History, error: ApiError | None, signers: Mapping[str, Outcome]) -> Outcome | None:
    """Return a request's outcome. If one peer has refused and another has failed, the fault has cost the quorum."""
    if error is None:
        return "done"
    if history.released or error.err_type == "not_ready":
        return "failed"
    if error.err_type == "policy_validation_failed" and error.retry_after is not None:
        return None
    if history.cancelled_by or error.decision_id is not None:
        return "refused"
    if history.local_failure or "failed" in signers.values():
        return "failed"
    if signers or any(peer["outcome"] in ("approval", "suspended") for peer in error.peers):
        return "refused"
    return outcome_of(error)


def count_invited(peer: str, endings: Mapping[UUID, Ending]) -> None:
    """Count the ends of a peer's requests, by their ids. A repeated request counts once for each outcome.

    This vertex can't know whether another attempt will follow. So a request that it signs later counts as `done` too.
    """
    unsigned = {
        request_id: ending.outcome for request_id, ending in endings.items() if ending.outcome in ("refused", "failed")
    }
    count(*(ending for request_id, ending in endings.items() if request_id not in unsigned))

    def count_new() -> None:
        repeated = _repeated(peer, unsigned)
        count(*(endings[request_id] for request_id in unsigned if request_id not in repeated))

    if unsigned:
        transaction.on_commit(count_new, robust=True)


def _repeated(peer: str, outcomes: Mapping[UUID, Outcome | None]) -> set[UUID]:
    """Remember the outcomes of these requests, and return the requests that have had the same one before."""
    key = f"{settings.VERTEX_NAME}:counted:{peer}"
    adding = [("ZADD", key, time.time(), f"{request_id.hex}:{outcome}") for request_id, outcome in outcomes.items()]
    try:
        added = redis_commands.send(
            *adding, ("ZREMRANGEBYRANK", key, 0, -REMEMBERED - 1), ("EXPIRE", key, REMEMBERED_FOR)
        )
    except redis.RedisError:
        return set()
    return {request_id for request_id, is_new in zip(outcomes, added, strict=False) if not is_new}
