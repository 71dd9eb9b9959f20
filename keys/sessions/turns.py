"""The rules by which the sessions of a queue share the threads of one worker."""

from contextlib import suppress
from functools import partial
from threading import BoundedSemaphore
from typing import Any
from uuid import UUID

from celery.signals import worker_ready

from keys.models import ProtocolSession
from keys.sessions import queries, signature_queue
from keys.sessions.dispatch import PROTOCOL, dispatch
from keys.sessions.worker import run_next_session
from vertex import shutdown
from vertex.liveness import compared, reconciled, set_awaited


class Turns:
    """The sessions of one queue in this worker. A session that gets no thread is queued again when another one ends.

    `threads` is the number of the worker's threads, of which one user gets half. `reserved` of them run no session.
    """

    def __init__(self, queue: str, *, threads: int, reserved: int = 0) -> None:
        self._queue, self._threads = queue, threads
        self._free = BoundedSemaphore(threads - reserved)
        self._waiting: dict[UUID, str] = {}  # the kinds, in the order in which the sessions came

    def run(self, kind: str, session_id: UUID, is_reconciled: bool) -> None:
        """Run a session until it ends or has to wait.

        While the vertex compares its database with the keystore (`is_reconciled` is false), only sign and reshare, and
        only keys that are compared. The end of the comparison queues the other sessions again.
        """
        if not (is_reconciled or _uses_compared_key(session_id)):
            return
        if not self._free.acquire(blocking=False):
            self._waiting[session_id] = kind
            return
        try:
            has_run = run_next_session(self._queue, session_id, threads=self._threads)
        finally:
            self._free.release()
        if not has_run and queries.has_work(session_id):
            self._waiting[session_id] = kind
            return
        waiting = list(self._waiting.copy())
        for longest in waiting if shutdown.has_begun() else waiting[:1]:
            with suppress(KeyError):  # another thread has queued it
                dispatch(self._waiting.pop(longest), longest)


def _uses_compared_key(session_id: UUID) -> bool:
    session = ProtocolSession.objects.filter(id=session_id, kind__in=("sign", "reshare"))
    party = session.values_list("share__identity__public", flat=True).first()
    if party is None:
        return False
    if not (is_compared := compared(bytes(party))):
        set_awaited(bytes(party))
    return is_compared


# By queue. A forked child of a worker keeps this value, because it runs one task at a time.
_turns = {PROTOCOL: Turns(PROTOCOL, threads=1)}


def run_protocol(kind: str, session_id: str) -> None:
    """Run a session in the thread of its task."""
    _turns[PROTOCOL].run(kind, UUID(session_id), reconciled())


@worker_ready.connect
def _share_threads(sender: Any, **kwargs: Any) -> None:
    """Reserve a quarter of the threads for the tasks of other queues, because signatures wait for some of them."""
    threads = sender.pool.limit
    has_other_queues = set(sender.app.amqp.queues.consume_from) != {PROTOCOL}
    _turns[PROTOCOL] = Turns(PROTOCOL, threads=threads, reserved=threads // 4 if has_other_queues else 0)


@worker_ready.connect
def _start_runners(sender: Any, **kwargs: Any) -> None:
    """Start the threads for signatures if this worker serves their queue."""
    if signature_queue.NAME in sender.app.amqp.queues.consume_from:
        turns = Turns(signature_queue.NAME, threads=sender.pool.limit)
        signature_queue.SignatureReader(partial(turns.run, "sign"), threads=sender.pool.limit).end_with_worker()
