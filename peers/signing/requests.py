"""The open requests of an initiator. A transaction changes them under the locks of their keys."""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any
from uuid import UUID

import msgspec
from django.db import transaction

from audit import services as audit
from keys.calls import operations
from keys.sessions import relay_health, relays
from keys.sessions.relay_health import Service
from keys.sessions.signing_requests import may_be_signed
from keys.signing.outcomes import count
from keys.signing.steps import SigningStep
from peers.models import SigningRequest
from peers.signing import queries
from peers.signing.counting import initiator_ending
from peers.signing.history import History, RequestStep
from vertex import liveness
from vertex.celery import TaskReference, enqueue_on_commit
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from vertex.locks import queued

SETTLE_TASK = TaskReference[str, list[str]]()
_CHANGING = ("share_id", "decision", "history", "attempt", "due_at", "began_at")


@dataclass(eq=False)
class Request:
    """A request's row, and its decoded history."""

    row: SigningRequest
    history: History

    @classmethod
    def of(cls, row: SigningRequest) -> "Request":
        return cls(row, msgspec.convert(row.history, History))

    @property
    def id(self) -> UUID:
        return self.row.operation_id

    @property
    def is_in_session(self) -> bool:
        return self.history.step == RequestStep.ROOM

    def make_due(self) -> None:
        """Take the request out of its attempt, and have its next step planned."""
        self.history.step, self.row.attempt, self.row.due_at = (
            RequestStep.NONE,
            None,
            self.row.began_at or self.row.due_at,
        )

    def record_local_failure(self, message: str, *, shared: bool = False) -> None:
        """Take the request out of an attempt that has failed at this vertex or at the relay. Another one follows."""
        self.history.record_local_failure(message, shared=shared)
        self.make_due()
        began_at = self.row.began_at or self.row.created_at
        self.row.due_at = min(
            self.row.deadline, began_at + self.history.local_failure_pause(began_at - self.row.created_at)
        )

    def excuse_peers(self, *, is_silence: bool) -> bool:
        """Take the request out of a failed attempt if this vertex or the relay can be the cause. Return whether it is.

        `is_silence`: the attempt has failed only because messages were missing.
        """
        if is_silence and liveness.was_interrupted():
            self.record_local_failure("this vertex's worker, `listen` process, database or Redis was unavailable")
            return True
        if self.history.change_relay(relays.urls()):
            self.make_due()
            return True
        return False

    def own_error(self, error: ApiError) -> ApiError:
        """Return the error with which the request ends. Once a signature share has left, that is `may_be_signed`."""
        return may_be_signed([self.row.item["digest"]], error.message) if self.history.released else error

    def cancelled_error(self) -> ApiError:
        """Return the error of a cancelled request. It keeps the Idempotency-Key, so that a retry signs nothing."""
        return self.own_error(
            ApiError("executor_result", f"cancelled by {self.history.cancelled_by}", code=ErrorCode.CANCELLED)
        )


class Changes:
    """The changes that one transaction makes to requests."""

    def __init__(self) -> None:
        self._kept: dict[UUID, Request] = {}
        self._ended: dict[UUID, tuple[Request, dict[str, Any] | ApiError]] = {}
        self._counts: defaultdict[str, Counter[str]] = defaultdict(Counter)

    def keep(self, request: Request) -> None:
        """Store a new or changed request."""
        self._kept[request.id] = request

    def end(self, request: Request, outcome: dict[str, Any] | ApiError) -> None:
        """Answer a request with its signature or its error. A cancellation replaces every error but `may_be_signed`."""
        if request.history.cancelled_by and isinstance(outcome, ApiError) and outcome.err_type != "may_be_signed":
            outcome = request.cancelled_error()
        self._ended[request.id] = request, outcome

    def count(self, peer: str, **counts: int) -> None:
        """Count requests that a peer has signed (`done`), has `refused`, or has `failed` to sign.

        `silent` counts unanswered questions. Unless the peer has signed, other peers are preferred from now on.
        """
        self._counts[peer].update(counts)

    def store(self) -> None:
        """Write the changes. Operators who were asked to approve an ended request are no longer asked."""
        for request in self._kept.values():
            if request.id not in self._ended:
                request.row.history = msgspec.to_builtins(request.history)
                queries.store_request_later(request.row, _CHANGING)
                if request.history.decisions and request.row.decision is None and not request.is_in_session:
                    SigningStep(request.row.share, request.row.item, None).report()
        for request_id in self._ended:
            queries.delete_request_later(request_id)
        self._withdraw_decisions()
        self._demote_relays()  # before the caller is woken, because it may retry at once
        items = {
            request_id: ended.row.item | {"key_id": ended.row.share_id}
            for request_id, (ended, _) in self._ended.items()
        }
        operations.finish_each({request_id: outcome for request_id, (_, outcome) in self._ended.items()}, items)
        for peer, counts in sorted(self._counts.items()):
            queries.count_invited_later(peer, **counts)
        endings = [
            initiator_ending(request.row, request.history, outcome if isinstance(outcome, ApiError) else None)
            for request, outcome in self._ended.values()
        ]
        for (request, _), ending in zip(self._ended.values(), endings, strict=True):
            if ending is not None and ending.error is not None:
                SigningStep(request.row.share, request.row.item, ending.outcome, ending.error).report()
        if endings:
            count(*filter(None, endings))

    def _demote_relays(self) -> None:
        suspects: set[str] = set()
        for request, outcome in self._ended.values():
            if request.history.relay_strikes:
                suspects.update(
                    request.history.suspect_relays(relays.urls(), is_signed=not isinstance(outcome, ApiError))
                )
        for url in sorted(suspects):
            after_commit(partial(relay_health.record_failure, url, Service.DELIVERY))

    def _withdraw_decisions(self) -> None:
        """End the decisions for which only ended requests have waited. Equal requests share a decision."""
        needless: defaultdict[str | None, set[UUID]] = defaultdict(set)  # by peer, and None for this vertex
        for request, outcome in self._ended.values():
            if request.row.may_wait or not isinstance(outcome, ApiError):  # else the caller may repeat its call
                for peer, decision in (*request.history.decisions.items(), (None, request.row.decision)):
                    if decision is not None:
                        needless[peer].add(decision)
        for peer, decisions in needless.items():
            [(request, _), *_] = self._ended.values()
            ended = sorted(map(str, decisions - queries.still_awaited(peer, decisions)))
            withdraw_decisions({peer or "": ended}, asked_by=request.row.item["caller"])


def withdraw_decisions(decisions: Mapping[str, list[str]], *, asked_by: str) -> None:
    """End decisions that a user's requests no longer need. They are listed by peer, and under "" for this vertex."""
    for peer, ids in decisions.items():
        if ids and peer:
            enqueue_on_commit(SETTLE_TASK, peer, ids)
        elif ids:
            audit.withdraw(list(map(UUID, ids)), asked_by=asked_by)


def after_commit(work: Callable[[], object]) -> None:
    """Do something after the commit, and only log its error. The periodic sweep makes up for it."""
    transaction.on_commit(lambda: work(), robust=True)  # noqa: PLW0108 - Django's log needs the function's name


@contextmanager
def changing(*share_ids: UUID) -> Iterator[Changes]:
    """Lock the requests of these shares' keys, in the caller's transaction or a new one. Then store the changes."""
    with queued("requests", *share_ids), transaction.atomic(savepoint=False), audit.recorded_last():
        queries.lock_requests_later(share_ids)
        changes = Changes()
        yield changes
        changes.store()


def in_attempt(attempt: UUID) -> dict[UUID, Request]:
    """Return the requests of an attempt, by their ids."""
    return {row.operation_id: Request.of(row) for row in queries.requests_in(attempt)}


def with_ids(ids: Collection[UUID]) -> list[Request]:
    """Return those of these requests that are still open."""
    return list(map(Request.of, queries.requests_with_ids(ids)))


def by_share(found: Iterable[tuple[UUID, UUID]]) -> dict[UUID, list[UUID]]:
    """Return the ids of requests by the ids of their shares."""
    grouped = defaultdict(list)
    for share_id, request_id in found:
        grouped[share_id].append(request_id)
    return grouped
