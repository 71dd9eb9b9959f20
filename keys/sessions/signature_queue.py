"""The queue of signatures: a Redis list of session ids. Workers' threads read it and run the sessions.

Only signatures bypass Celery, which needs longer to pass on a task than a signature's cryptography takes. A lost entry
only costs time, because the periodic sweep adds one for each session that waits.
"""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from threading import BoundedSemaphore, Event, Thread
from uuid import UUID

import structlog
from django.conf import settings
from django.db import connections

from vertex import redis_commands
from vertex.liveness import reconciled_command

NAME = "sign"  # a worker reads the list if its option `-Q` has this name
WAIT = 1.0  # seconds for which a worker waits for an entry; less than `redis_commands.TIMEOUT`
log = structlog.get_logger()


def _list() -> str:
    return f"{settings.VERTEX_NAME}:queue:{NAME}"


def push(session_id: UUID) -> None:
    """Have a worker run this signature."""
    redis_commands.send(("RPUSH", _list(), session_id.bytes))


def length() -> int:
    """Return the number of signatures that no worker has taken yet."""
    return int(redis_commands.send(("LLEN", _list()))[0])


class Runners:
    """The threads of a worker that run signatures.

    `run` runs a session. Its last argument is false while the vertex compares its database with the keystore.
    """

    def __init__(self, run: Callable[[UUID, bool], None], *, threads: int) -> None:
        self._run, self._free, self._ending = run, BoundedSemaphore(threads), Event()
        self._threads = ThreadPoolExecutor(threads, thread_name_prefix=NAME)
        Thread(target=self._take, name=f"{NAME}-queue", daemon=True).start()

    def end(self) -> None:
        """Take no more entries. Python waits for the sessions that run now before the process ends."""
        self._ending.set()

    def _take(self) -> None:
        while not self._ending.is_set():
            self._free.acquire()  # wait until a thread is free, and leave the entries to other workers until then
            try:
                entry, reconciled = redis_commands.send(("BLPOP", _list(), WAIT), reconciled_command())
                if entry is not None and self._ending.is_set():  # the threads may have ended during the wait
                    redis_commands.send(("LPUSH", _list(), entry[1]))
                elif entry is not None:
                    self._threads.submit(self._turn, UUID(bytes=entry[1]), bool(reconciled))
                    continue
            except Exception:
                log.exception("session_queue_failed")
                time.sleep(WAIT)
            self._free.release()

    def _turn(self, session_id: UUID, reconciled: bool) -> None:
        try:
            self._run(session_id, reconciled)
        except Exception:
            log.exception("session_queue_failed")
        finally:
            connections.close_all()
            self._free.release()
