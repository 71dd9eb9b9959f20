"""The queues of protocol sessions: Redis lists of session ids. Workers' threads read them and run the sessions.

They don't use Celery, which needs longer to pass on a task than a signature's cryptography takes. A lost entry only
costs time, because the periodic sweep adds one for each session that waits.
"""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from threading import BoundedSemaphore, Event, Thread
from uuid import UUID

import redis
import structlog
from django.conf import settings
from django.db import connections

from vertex import redis_commands
from vertex.liveness import reconciled_command

NAMES = ("sign", "protocol")
WAIT = 1.0  # seconds for which a worker waits for an entry; less than `redis_commands.TIMEOUT`
log = structlog.get_logger()


def _list(queue: str) -> str:
    return f"{settings.VERTEX_NAME}:queue:{queue}"


def push(queue: str, session_id: UUID) -> None:
    """Have a worker run this session."""
    redis_commands.send(("RPUSH", _list(queue), session_id.bytes))


class Runners:
    """The threads of a worker that run the sessions of one queue.

    `run` runs a session. It returns False if the session must wait, because too many sessions of its user are running.
    Its last argument is false while the vertex compares its database with the keystore.
    """

    def __init__(self, queue: str, run: Callable[[str, UUID, bool], bool], *, threads: int) -> None:
        self._queue, self._run, self._free, self._ending = queue, run, BoundedSemaphore(threads), Event()
        self._waiting: dict[UUID, None] = {}  # in the order in which they came
        self._threads = ThreadPoolExecutor(threads, thread_name_prefix=queue)
        Thread(target=self._take, name=f"{queue}-queue", daemon=True).start()

    def end(self) -> None:
        """Take no more entries. Python waits for the sessions that run now before the process ends."""
        self._ending.set()

    def _take(self) -> None:
        while not self._ending.is_set():
            self._free.acquire()  # wait until a thread is free, and leave the entries to other workers until then
            try:
                entry, reconciled = redis_commands.send(("BLPOP", _list(self._queue), WAIT), reconciled_command())
                if entry is not None:
                    self._threads.submit(self._turn, UUID(bytes=entry[1]), bool(reconciled))
                    continue
            except redis.RedisError:
                time.sleep(WAIT)
            except Exception:
                log.exception("session_queue_failed")
                time.sleep(WAIT)
            self._free.release()

    def _turn(self, session_id: UUID, reconciled: bool) -> None:
        try:
            if not self._run(self._queue, session_id, reconciled):
                self._waiting[session_id] = None
            elif longest := next(iter(self._waiting.copy()), None):
                self._waiting.pop(longest, None)
                push(self._queue, longest)
        except Exception:
            log.exception("session_queue_failed")
        finally:
            connections.close_all()
            self._free.release()
