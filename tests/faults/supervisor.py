"""A supervisor that restarts dead processes, as an operator's service manager does.

The supervisor starts all processes in the main thread, because a process ends when the thread that started it ends.
"""

import queue
import signal
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, TypeVar

from cluster.process import StartError
from cluster.vertex import PROCESSES
from tests.faults.vertices import SECOND, FaultyCluster, FaultyVertex

T = TypeVar("T")
TURN = 0.03  # seconds between two checks of the processes
START_PATIENCE = 120.0  # seconds in which a process must become ready


@dataclass(slots=True)
class Death:
    """The record of a process that has ended and was restarted."""

    vertex: str
    process: str
    code: int | None
    at: float  # when the supervisor noticed the end (Unix seconds)
    restarted_at: float | None = None  # when the new process was ready (Unix seconds)


class Supervisor:
    """A supervisor that runs the test's threads ("lanes") and meanwhile restarts processes that have died."""

    def __init__(self, cluster: FaultyCluster, say: Callable[[str], None]) -> None:
        self.cluster = cluster
        self.deaths: list[Death] = []
        self._say = say
        self._asked: queue.Queue[tuple[Callable[[], Any], Future[Any]]] = queue.Queue()
        self._held: set[tuple[str, str]] = set()  # (vertex, process) that stays dead until `release` is called
        self._restarting: list[Death] = []
        # locked during a fault, so that a vertex has only one fault at a time
        self.locks = {vertex.name: threading.RLock() for vertex in cluster.vertices}

    # Methods for the test's threads --------------------------------------------------------------------------------

    def run_in_main_thread(self, call: Callable[[], T]) -> T:
        """Run a call in the main thread, wait for it, and return its result or raise its error."""
        future: Future[T] = Future()
        self._asked.put((call, future))
        return future.result()

    def kill(self, vertex: str, process: str) -> float:
        """Send SIGKILL to a process and return the time (Unix seconds). The supervisor then restarts the process."""

        def strike() -> float:
            child = self.cluster.vertex(vertex).children.get(process)
            if child is not None:
                child.kill()
            return time.time()

        return self.run_in_main_thread(strike)

    def hold(self, vertex: str, *processes: str) -> None:
        """Forbid the restart of these processes until `release` is called."""
        self._held |= {(vertex, process) for process in processes}

    def release(self, vertex: str, *processes: str) -> None:
        self._held -= {(vertex, process) for process in processes}

    def restarted_at(
        self, vertex: str, process: str | None, since: float, patience: float = START_PATIENCE
    ) -> float | None:
        """Wait until a process that died after `since` runs again, and return the time (Unix seconds). Return None
        after the time limit. Without `process`, any process of the vertex counts.
        """
        deadline = time.monotonic() + patience
        while time.monotonic() < deadline:
            for death in list(self.deaths):
                is_meant = death.vertex == vertex and process in (None, death.process)
                if is_meant and death.at >= since and death.restarted_at:
                    return death.restarted_at
            time.sleep(0.05)
        return None

    # Methods for the main thread -----------------------------------------------------------------------------------

    def run(self, lanes: Sequence[Callable[[], None]]) -> None:
        """Run these functions in parallel threads until all have ended. Then raise the first error, if there was
        one.
        """
        errors: list[BaseException] = []

        def guarded(lane: Callable[[], None]) -> None:
            try:
                lane()
            except BaseException as error:  # raised again after all threads have ended
                errors.append(error)

        threads = [threading.Thread(target=guarded, args=(lane,), daemon=True) for lane in lanes]
        for thread in threads:
            thread.start()
        while any(thread.is_alive() for thread in threads):
            self.turn()
        if errors:
            raise errors[0]

    def turn(self) -> None:
        """Run one call that another thread has requested, and restart processes that have died."""
        try:
            call, future = self._asked.get(timeout=TURN)
        except queue.Empty:
            pass
        else:
            try:
                future.set_result(call())
            except BaseException as error:  # raised in the thread that requested the call
                future.set_exception(error)
        for vertex in self.cluster.vertices:
            assert isinstance(vertex, FaultyVertex)
            self._restart_dead(vertex)
        relay = self.cluster.relay
        if ("", "relay") not in self._held and relay.child is not None and not relay.child.running:
            with suppress(OSError, StartError):  # the next call of `turn` tries again
                relay.start()

    def _restart_dead(self, vertex: FaultyVertex) -> None:
        for process in (*PROCESSES, SECOND):
            child = vertex.children.get(process)
            if (vertex.name, process) in self._held or (child is not None and child.running):
                continue
            if child is not None:
                death = Death(vertex.name, process, child.popen.returncode, time.time())
                self.deaths.append(death)
                vertex.children.pop(process)
                child.kill()  # the process is dead, but others in its process group may still run
                if process != SECOND:
                    self._restarting.append(death)
            if process != SECOND:
                # The old process's port may still be in use for a moment. The next call of `turn` tries again.
                with suppress(OSError, StartError):
                    vertex.restart(process)
        for death in list(self._restarting):
            if death.vertex == vertex.name and vertex.works(death.process):
                death.restarted_at = time.time()
                self._restarting.remove(death)

    @property
    def unexpected(self) -> list[Death]:
        """The processes that ended by themselves, and not because the test sent SIGKILL."""
        return [death for death in self.deaths if death.code != -signal.SIGKILL]
