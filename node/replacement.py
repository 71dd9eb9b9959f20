"""A worker's side of its replacement after an erasure. `vertex.supervisor` starts the successor."""

import os
import signal
import socket
from contextlib import suppress
from threading import Event, Thread

import structlog
from django.conf import settings
from django.db import connections

from keys.erasures import memory
from keys.erasures.epochs import STOP_OLD_WORKER, DatabaseEpochs, worker_epochs
from vertex import liveness, shutdown, supervisor

log = structlog.get_logger()
TURN = 120  # seconds after which another replica takes its turn, or this one tries again
RESTART = "Restart the workers to clear erased shares from their memory, or run them with `vertex worker`."


class Replacement:
    """The threads that advance the clearing of memory, and ask for a successor when this worker is outdated."""

    def __init__(self) -> None:
        self._channel = supervisor_channel()
        # Replicas take turns, so that only one of them needs a second set of database connections at a time.
        self._turn = liveness.connection().lock(f"{settings.VERTEX_NAME}:replacement", TURN, thread_local=False)
        self._ended = Event()
        self._thread = Thread(target=self._run, name="replacement", daemon=True)

    def start(self) -> None:
        """Report that this worker is ready."""
        self._thread.start()
        report_ready(self._channel)

    def end(self) -> None:
        """Let the next replica take its turn."""
        self._ended.set()
        self._thread.join(shutdown.PATIENCE)
        if self._turn.local.token is not None and self._turn.owned():
            self._turn.release()

    def step(self) -> None:
        """Do the work that is due now."""
        epochs = worker_epochs()
        if isinstance(epochs, DatabaseEpochs):
            epochs.keep_lock()
        elif not epochs.is_visible():
            liveness.record_old_worker()
        memory.advance()
        is_outdated = epochs.own < epochs.current()
        if is_outdated and self._channel is None:
            liveness.set_memory_advice(RESTART)
        elif liveness.has_old_worker():
            liveness.set_memory_advice(STOP_OLD_WORKER)
        if is_outdated and self._channel is not None and self._turn.acquire(blocking=False):
            log.info("worker_asks_for_successor", epoch=epochs.own)
            self._channel.sendall(supervisor.REPLACE)

    def _run(self) -> None:
        while not self._ended.wait(settings.VERTEX_SWEEP) and not shutdown.has_begun():
            try:
                self.step()
            except Exception:
                log.exception("memory_not_cleared")
            finally:
                connections.close_all()


def supervisor_channel() -> socket.socket | None:
    """Take over the socket to this worker's supervisor. Return None if Celery runs without one."""
    descriptor = os.environ.pop(supervisor.CHANNEL, None)
    return socket.socket(fileno=int(descriptor)) if descriptor else None


def report_ready(channel: socket.socket | None) -> None:
    """Tell the supervisor that this worker is ready, and shut down if the supervisor is killed."""
    if channel is not None:
        Thread(target=_follow_supervisor, args=[channel], name="supervisor", daemon=True).start()


def _follow_supervisor(channel: socket.socket) -> None:
    with suppress(OSError):
        channel.sendall(supervisor.READY)
        channel.recv(1)
    os.kill(os.getpid(), signal.SIGTERM)
