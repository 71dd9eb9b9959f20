"""`vertex worker`: run a Celery worker, and replace it with a new process on request.

A worker requests this after erasing a share, because only exiting clears its memory. The old worker stops once its
replacement is ready, so no request fails. SIGHUP requests a replacement too. The supervisor never opens the keystore.

Overwriting freed memory needs glibc, and misses stacks and live objects. A successor reloads the installed code and the
`_FILE` settings, so those files must stay readable. If it fails to start, the old worker continues and tries again
within about two minutes. A starting worker is never killed, because an interrupted HSM login counts as a rejected PIN.
"""

import argparse
import os
import select
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress

from server.core_dumps import forbid_core_dumps

CELERY_OPTIONS = ("-P", "threads", "-c", "64", "--prefetch-multiplier", "1")
CHANNEL = "SUPERVISOR_CHANNEL_FD"  # the environment variable with the worker's socket to its supervisor
READY, REPLACE = b"r", b"n"  # the worker's messages
GRACE = 30.0  # seconds between SIGTERM and SIGKILL when the supervisor itself is stopped
REPLACEMENT_GRACE = 330.0  # the same in a replacement. A recovery kit may take five minutes, and can't change workers
# glibc overwrites each block that is freed, unless the block goes into a thread's cache.
_TUNABLES = "glibc.malloc.perturb=165:glibc.malloc.tcache_count=0"
_POLL = 0.2  # seconds


def overwriting_allocator(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that make a new Python process overwrite the memory that it frees. They need glibc."""
    tunables = ":".join(filter(None, [environment.get("GLIBC_TUNABLES"), _TUNABLES]))
    return {"PYTHONMALLOC": "malloc", "GLIBC_TUNABLES": tunables}


class Worker:
    """A worker process, and what it has told the supervisor."""

    def __init__(self, command: Sequence[str]) -> None:
        self.channel, theirs = socket.socketpair()
        with theirs:
            environment = {**os.environ, **overwriting_allocator(os.environ), CHANNEL: str(theirs.fileno())}
            self.process = subprocess.Popen(command, env=environment, pass_fds=[theirs.fileno()])
        self.is_ready = self.wants_successor = False
        self.stopped_at: float | None = None
        self.spare_successors = 3

    def fileno(self) -> int:
        return self.channel.fileno()

    def receive(self) -> None:
        """Read the worker's messages."""
        messages = self.channel.recv(64)
        self.is_ready |= READY in messages
        self.wants_successor |= REPLACE in messages
        if not messages:
            self.channel.close()

    def stop(self, grace: float) -> None:
        """Send SIGTERM at the first call, and SIGKILL at calls after `grace` seconds.

        A worker that is still starting is never killed, because an interrupted HSM login needs an operator.
        """
        if self.stopped_at is None:
            self.stopped_at = time.monotonic()
            self.process.terminate()
        elif self.is_ready and time.monotonic() - self.stopped_at > grace:
            self.process.kill()


class Supervisor:
    """The parent of one worker, or of two during a replacement."""

    def __init__(self, command: Sequence[str]) -> None:
        self._command = command
        self._workers: list[Worker] = []  # the oldest first
        self._is_stopping = False

    def run(self) -> int:
        """Supervise until no worker is left, and return the last one's exit status."""
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, self._request_stop)
        # Workers inherit the mask. A closing terminal signals them too, which would end or restart Celery.
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGHUP])
        self._workers, status = [Worker(self._command)], 0
        while self._workers:
            if signal.SIGHUP in signal.sigpending():
                signal.sigwait([signal.SIGHUP])
                self._workers[-1].wants_successor = True
            for worker in select.select([each for each in self._workers if each.fileno() >= 0], [], [], _POLL)[0]:
                worker.receive()
            for worker in [each for each in self._workers if each.process.poll() is not None]:
                self._workers.remove(worker)
                worker.channel.close()
                if self._is_stopping or worker.stopped_at is None:
                    status = worker.process.returncode
                if worker.process.returncode and self._workers:
                    _log(f"Worker {worker.process.pid} exited with status {worker.process.returncode}.")
            self._act()
        return status if status >= 0 else 128 - status

    def _request_stop(self, *_: object) -> None:
        self._is_stopping = True

    def _act(self) -> None:
        match self._workers:
            case workers if self._is_stopping:
                for worker in workers:
                    worker.stop(GRACE)
            case [old] if old.stopped_at is not None and old.spare_successors:
                old.spare_successors -= 1  # its successor has died, and it takes no more work
                self._start_worker()
            case [old, *_] if old.stopped_at is not None:
                old.stop(REPLACEMENT_GRACE)
            case [old, successor] if successor.is_ready:
                old.stop(REPLACEMENT_GRACE)
            case [worker] if worker.is_ready and worker.wants_successor:
                worker.wants_successor = False  # it asks again later if the successor fails
                self._start_worker()

    def _start_worker(self) -> None:
        try:
            self._workers.append(Worker(self._command))
        except OSError as error:
            _log(f"The replacement worker could not be started: {error}")


def _log(line: str) -> None:
    """Write to standard error if possible. Failing here would end the worker, which may have the only root key."""
    with suppress(OSError):
        os.write(2, f"{line}\n".encode(errors="replace"))


def main(arguments: list[str], prog: str) -> int:
    """Run the supervisor, and return its exit status."""
    epilog = f"Other options go to `celery worker`, after the defaults `{' '.join(CELERY_OPTIONS)}`."
    _, options = argparse.ArgumentParser(prog, description=__doc__, epilog=epilog).parse_known_args(arguments)
    forbid_core_dumps()  # the environment can contain the master key
    return Supervisor([sys.executable, "-m", "celery", "-A", "vertex", "worker", *CELERY_OPTIONS, *options]).run()
