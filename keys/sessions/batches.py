"""Batches: sessions that run at the same time in one worker, and share commits, disk flushes and requests (ADR 52).

Each session has its own thread. At a shared step, it waits until the other sessions of its batch wait too. Then one
thread performs the step for all that have reached it. If that fails, each session performs the step alone.
"""

from collections.abc import Callable, Hashable, Iterator, Sequence, Sized
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from threading import Condition, Event, Lock
from typing import Any, TypeVar
from uuid import UUID
from weakref import WeakValueDictionary

import structlog
from django.db import connection, transaction

from audit import services as audit
from keystore.directory import one_flush
from relay.wire import MAX_ROOMS
from vertex.postgres.rows import execute_later

log = structlog.get_logger()
S, T = TypeVar("S"), TypeVar("T")
Step = Callable[[list[Any]], Sequence[Any]]
PATIENCE = 1.5  # seconds after which a step begins without the sessions that are still at work
_ALONE = object()  # the result of a step that a session must perform by itself


@dataclass
class _Part:
    """One session's part of a shared step."""

    session: UUID
    item: Any
    result: Any = _ALONE
    done: Event = field(default_factory=Event)


class Batch:
    """The sessions of one batch: those at work, and those that wait for a shared step to begin."""

    def __init__(self) -> None:
        self._changed = Condition()
        self._working: set[UUID] = set()
        self._waiting: dict[Step, list[_Part]] = {}

    def work(self, *sessions: UUID) -> None:
        """Let shared steps wait for these sessions."""
        with self._changed:
            self._working.update(sessions)

    def rest(self, session: UUID) -> None:
        """Let no step wait for this session."""
        with self._changed:
            self._working.discard(session)
            if not self._working:
                self._changed.notify_all()

    def take_part(self, step: Step, part: _Part, *, remote: bool) -> None:
        """Return when the step has ended. The thread that reaches a step first performs it."""
        with self._changed:
            parts = self._waiting.setdefault(step, [])
            if len(parts) == MAX_ROOMS:
                parts = self._waiting[step] = []
            parts.append(part)
            self.rest(part.session)
            if leads := len(parts) == 1:
                self._gather(step, parts, remote=remote)
        if leads:
            self._perform(step, parts)
        part.done.wait()

    def _gather(self, step: Step, parts: list[_Part], *, remote: bool) -> None:
        """Wait until no other session can reach the step soon. Remote steps come last, so that all can catch up."""
        if not self._changed.wait_for(
            lambda: not (self._working or (remote and self._waiting.keys() - {step})), PATIENCE
        ):
            self._working.clear()  # a session that hangs delays the others only once
        if self._waiting.get(step) is parts:
            del self._waiting[step]
        if not remote:
            self._working.add(parts[0].session)

    def _perform(self, step: Step, parts: list[_Part]) -> None:
        parts.sort(key=lambda part: part.session)  # all transactions lock the rows of sessions in this order
        try:
            for part, result in zip(parts, step([part.item for part in parts]), strict=True):
                part.result = result
        except Exception as error:
            if len(parts) == 1:
                raise
            log.warning("batch_split", step=step.__name__, sessions=len(parts), error=type(error).__name__)
        finally:
            self.work(*(part.session for part in parts))
            for part in parts:
                part.done.set()


_batches: WeakValueDictionary[Hashable, Batch] = WeakValueDictionary()
_finding = Lock()
_member: ContextVar[tuple[Batch, UUID] | None] = ContextVar("member", default=None)


@contextmanager
def member_of(name: Hashable | None, session: UUID) -> Iterator[None]:
    """Let this thread's session belong to the batch of this name. Without a name, the session works alone."""
    if name is None:
        yield
        return
    with _finding:
        batch = _batches.setdefault(name, Batch())
    batch.work(session)
    token = _member.set((batch, session))
    try:
        yield
    finally:
        _member.reset(token)
        batch.rest(session)


def together(step: Callable[[list[S]], Sequence[T]], item: S, *, remote: bool = False) -> T:
    """Perform a step together with other sessions of this thread's batch. Return the result for `item`.

    `step` takes the items of all these sessions, and returns their results in the same order. It must be safe to repeat
    after an error. Set `remote` if it waits for other parties. The caller must hold no lock and no transaction.
    """
    if (member := _member.get()) is not None:
        batch, session = member
        part = _Part(session, item)
        connection.close()
        batch.take_part(step, part, remote=remote)
        if part.result is not _ALONE:
            return part.result
        connection.close()  # it may be broken
        if remote:
            batch.rest(session)
    return step([item])[0]


@contextmanager
def one_commit(keys: Sized) -> Iterator[None]:
    """Join the transactions of several keys. Raise OperationalError if one key's rows stay locked for half a second."""
    if len(keys) < 2:
        yield
        return
    with transaction.atomic(), audit.recorded_last():
        execute_later("SET LOCAL lock_timeout = 500")
        yield


def commit_all(writes: list[Callable[[], T]]) -> list[T]:
    """Write to the database with one commit. This is a step for `together`."""
    with one_commit(writes):
        return [write() for write in writes]


def flush_all(writes: list[Callable[[], T]]) -> list[T]:
    """Swap entries of the journal with one flush of its directory. This is a step for `together`."""
    with one_flush():
        return [write() for write in writes]
