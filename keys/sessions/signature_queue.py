"""The queue of signatures: a Redis list of session ids. Workers' threads read it and run the sessions.

Like peers' letters, signatures bypass Celery, which needs longer to pass on a task than their cryptography takes.
A lost entry only costs time, because the periodic sweep adds one for each session that waits.
"""

from collections.abc import Callable
from threading import BoundedSemaphore
from typing import Any
from uuid import UUID

import structlog
from django.conf import settings
from django.db import connections

from vertex import redis_commands
from vertex.list_reader import QUEUE, ListReader
from vertex.liveness import reconciled_command

NAME = QUEUE
log = structlog.get_logger()


def _list() -> str:
    return f"{settings.VERTEX_NAME}:queue:{NAME}"


def push(session_id: UUID) -> None:
    """Have a worker run this signature."""
    redis_commands.send(("RPUSH", _list(), session_id.bytes))


def length() -> int:
    """Return the number of signatures that no worker has taken yet."""
    return int(redis_commands.send(("LLEN", _list()))[0])


class SignatureReader(ListReader):
    """The threads of a worker that run signatures.

    `run` runs a session. Its last argument is false while the vertex compares its database with the keystore.
    """

    name, failure = NAME, "session_queue_failed"

    def __init__(self, run: Callable[[UUID, bool], None], *, threads: int) -> None:
        self._run, self._free = run, BoundedSemaphore(threads)
        super().__init__(_list(), reconciled_command(), threads=threads)

    def wait_until_free(self) -> None:
        self._free.acquire()
        self._free.release()  # it stays free, because only this thread takes it

    def receive(self, entry: bytes, answers: list[Any]) -> None:
        [reconciled] = answers
        turn = self._threads.submit(self._turn, UUID(bytes=entry), bool(reconciled))
        self._free.acquire()
        turn.add_done_callback(lambda _: self._free.release())

    def _turn(self, session_id: UUID, reconciled: bool) -> None:
        try:
            self._run(session_id, reconciled)
        except Exception:
            log.exception(self.failure)
        finally:
            connections.close_all()
