"""Batches: the sessions of a move that run together in one worker, and share commits, disk flushes and requests.

Each session has its own thread, and the threads of a batch take turns. A shared step begins when no session has other
work. One thread then performs it for all that have reached it. If that fails, each session performs the step alone.

Keys don't share a room, because one refusal would stop them all, and all vertices would have to agree on the batch. A
step's keystore calls run sequentially, which hasn't been measured with a distant Vault.

Batches save CPU time, but lengthen each key's signing pause. With a distant relay, they also make a small move slower.
"""

import time
from collections.abc import Callable, Hashable, Iterator, Sequence, Sized
from contextlib import ExitStack, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from queue import Empty, SimpleQueue
from threading import Lock, get_ident
from typing import Any, TypeVar
from uuid import UUID
from weakref import WeakValueDictionary

import structlog
from django.db import InterfaceError, OperationalError, connection, transaction
from psycopg.errors import DeadlockDetected, LockNotAvailable

from audit import services as audit
from keys.sessions import queries
from keystore.directory import one_flush
from relay.client import MAX_ROOMS

log = structlog.get_logger()
S = TypeVar("S")
T = TypeVar("T")
Step = Callable[[list[Any]], Sequence[Any]]
# Seconds after which a session no longer waits for its turn, because another one may hang. While that one uses the CPU,
# the worker is only slow, and would get slower without its batch. The second limit applies then.
PATIENCE, MAX_PATIENCE = 3.0, 30.0
LOCK_WAIT = 500  # milliseconds that a shared step waits for a lock of the database
_ALONE = object()  # the result of a step that a session must perform by itself
_OWN_WORK, _LOCAL_STEP, _REMOTE_STEP = range(3)  # the order of turns, in which most sessions reach the same step


@dataclass(eq=False)
class _Member:
    """A session in a batch, with its `item` and `result` of the last shared step. `has_turn` wakes its thread."""

    batch: "_Batch"
    session: UUID
    hurries: bool = False
    goes_first: bool = False
    item: Any = None
    result: Any = None
    has_turn: SimpleQueue[None] = field(default_factory=SimpleQueue)
    cpu_clock: int = field(default_factory=lambda: time.pthread_getcpuclockid(get_ident()))


class _Batch:
    """The sessions of one batch: the one whose turn it is, those that wait for a turn, and those at shared steps."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._working: _Member | None = None
        self._queue: dict[_Member, tuple[bool, int, float]] = {}  # with the rank, which ends with the time of arrival
        self._steps: dict[tuple[Step, bool], list[_Member]] = {}
        self._cpu_time, self._worked_at = 0.0, 0.0  # of the thread with the turn, and when that was last seen to change

    def pass_turn(self, member: _Member, waiting: Sequence[_Member] = (), work: int = _OWN_WORK) -> None:
        """Queue the members in `waiting` with the rank of `work`. Let the next thread run if `member` has the turn."""
        with self._lock:
            self._queue |= {queued: (not queued.goes_first, work, time.monotonic()) for queued in waiting}
            if self._working in (member, None):
                self._give_turn(min(self._queue, key=self._queue.__getitem__, default=None))

    def _give_turn(self, member: _Member | None) -> None:
        self._working = member
        if member is not None:
            del self._queue[member]
            member.has_turn.put(None)

    def wait_for_turn(self, member: _Member) -> None:
        while True:
            with suppress(Empty):
                return member.has_turn.get(timeout=PATIENCE / 3)
            with self._lock:
                if member in self._queue and self._is_overdue(queued_at=self._queue[member][-1]):
                    self._give_turn(member)

    def _is_overdue(self, *, queued_at: float) -> bool:
        now = time.monotonic()
        if self._working is not None and (cpu_time := time.clock_gettime(self._working.cpu_clock)) != self._cpu_time:
            self._cpu_time, self._worked_at = cpu_time, now
        return now >= min(max(queued_at, self._worked_at) + PATIENCE, queued_at + MAX_PATIENCE)

    def take_part(self, member: _Member, step: Step, *, remote: bool) -> None:
        """Return when the step has ended. The member that reaches a step first performs it."""
        name = step, member.hurries
        with self._lock:
            if len(self._steps.setdefault(name, [])) == MAX_ROOMS:
                self._steps[name] = []
            members = self._steps[name]
            members.append(member)
            leads = len(members) == 1
        self.pass_turn(member, [member] if leads else [], _REMOTE_STEP if remote else _LOCAL_STEP)
        self.wait_for_turn(member)
        if not leads:
            return
        with self._lock:
            if self._steps.get(name) is members:
                del self._steps[name]
        if remote:
            self.pass_turn(member)
        try:
            _perform(step, members)
        finally:
            self.pass_turn(member, members)
            self.wait_for_turn(member)


def _perform(step: Step, members: list[_Member]) -> None:
    members.sort(key=lambda member: member.session)  # all transactions lock the rows of sessions in this order
    try:
        for member, result in zip(members, step([member.item for member in members]), strict=True):
            member.result, member.goes_first = result, member.hurries
    except Exception as error:
        if len(members) == 1 or _may_be_committed(error):
            for member in members:
                member.result = error
            return
        log.warning("batch_split", step=step.__name__, sessions=len(members), error=type(error).__name__)
    finally:
        connection.close()


def _may_be_committed(error: Exception) -> bool:
    """Return whether the database itself has failed. Then no session repeats the step, but each is replayed later."""
    is_busy = isinstance(error.__cause__, LockNotAvailable | DeadlockDetected)
    return isinstance(error, OperationalError | InterfaceError) and not is_busy


_batches: WeakValueDictionary[Hashable, _Batch] = WeakValueDictionary()
_finding = Lock()
_member: ContextVar[_Member | None] = ContextVar("member", default=None)


@contextmanager
def member_of(name: Hashable | None, session: UUID) -> Iterator[None]:
    """Let this thread's session belong to the batch of this name. Without a name, the session works alone."""
    if name is None:
        yield
        return
    with _finding:
        member = _Member(_batches.setdefault(name, _Batch()), session)
    connection.close()
    member.batch.pass_turn(member, [member])
    member.batch.wait_for_turn(member)
    token = _member.set(member)
    try:
        yield
    finally:
        _member.reset(token)
        member.batch.pass_turn(member)


def hurry() -> None:
    """Let this thread's session go before the others of its batch, once its next shared step has ended."""
    if (member := _member.get()) is not None:
        member.hurries = True


def step_aside() -> None:
    """Let the other sessions of this thread's batch go on. Call this before a wait that concerns only this session."""
    if (member := _member.get()) is not None:
        member.batch.pass_turn(member)


def together(step: Callable[[list[S]], Sequence[T]], item: S, *, remote: bool = False) -> T:
    """Perform a step together with other sessions of this thread's batch. Return the result for `item`.

    `step` takes the items of all these sessions, and returns their results in the same order. It must be safe to repeat
    after an error. Set `remote` if it waits for other parties. The caller must hold no lock. In a transaction, it
    performs the step alone.
    """
    if (member := _member.get()) is not None and not connection.in_atomic_block:
        member.item, member.result = item, _ALONE
        connection.close()
        member.batch.take_part(member, step, remote=remote)
        if isinstance(member.result, Exception):
            raise member.result
        if member.result is not _ALONE:
            return member.result
        step_aside()  # this may be the session that hangs
    return step([item])[0]


@contextmanager
def short_waits(keys: Sized) -> Iterator[None]:
    """If there are several keys, raise OperationalError when any statement waits for a lock for `LOCK_WAIT`."""
    with ExitStack() as stack:
        if len(keys) > 1:
            queries.set_lock_timeout(LOCK_WAIT)
            stack.callback(queries.reset_lock_timeout)
        yield


@contextmanager
def one_commit(keys: Sized) -> Iterator[None]:
    """Join the transactions of several keys. Raise OperationalError if one key's rows stay locked for `LOCK_WAIT`."""
    if len(keys) < 2:
        yield
        return
    with transaction.atomic(), audit.recorded_last():
        queries.set_local_lock_timeout_later(LOCK_WAIT)
        yield


def commit_all(writes: Sequence[Callable[[], T]]) -> list[T]:
    """Write to the database with one commit. This is a step for `together`."""
    with one_commit(writes):
        return [write() for write in writes]


def flush_all(writes: Sequence[Callable[[], T]]) -> list[T]:
    """Swap entries of the journal with one flush of its directory. This is a step for `together`."""
    with one_flush():
        return [write() for write in writes]


def execute_all(writes: Sequence[queries.SessionUpdate | queries.Messages]) -> list[bool]:
    """Write to sessions with one commit, and return whether each write was stored. This is a step for `together`."""
    with one_commit(writes):
        return queries.write_each(writes)
