"""Threads that run one at a time, and a clock that advances only while all of them wait.

So a run takes the same steps each time, however busy the machine is, and a lease or a pause costs no real time.
"""

import _thread
import math
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial

from django.db import connections

from tests.life import Killed

TICK = 0.001  # seconds of the shortest wait


@dataclass(eq=False)
class Thread:
    """A thread of a vertex's process (`web`, `worker` or `listen`). The test's own threads have no vertex."""

    vertex: object = None
    process: str = ""
    wakes_at: float = 0.0
    until: Callable[[], object] = bool
    has_ended: bool = False
    is_killed: bool = False
    result: object = None
    turn: threading.Semaphore = field(default_factory=partial(threading.Semaphore, 0))


class Scheduler:
    """The threads, of which the test's is the first. `resume` is called in each thread that begins or goes on."""

    def __init__(self, resume):
        self.now = time.time()  # Unix seconds
        self.crashes = []
        self.current, self._waiting, self._resume = Thread(), [], resume
        self._monotonic_lead = time.monotonic() - self.now
        self._idents = {threading.get_ident()}

    def install(self, patch):
        """Let the product read this clock, and start its threads here."""
        scheduler = self

        class Simulated(datetime):
            @staticmethod
            def now(tz):
                return datetime.fromtimestamp(scheduler.now, tz)

        patch.setattr("django.utils.timezone.datetime", Simulated)
        patch.setattr("relay.store.monotonic", self.monotonic)
        self._replace(patch, time, "time", lambda: self.now)
        self._replace(patch, time, "monotonic", self.monotonic)
        self._replace(patch, time, "sleep", self.wait)
        self._replace(patch, threading.Thread, "start", lambda thread: self._start_beside(thread.run))
        self._replace(patch, ThreadPoolExecutor, "submit", lambda _, *call: self._submit(partial(*call)))

    def _replace(self, patch, owner, name, simulated):
        """Replace a function for the scheduler's threads. Those that earlier tests have left keep the real one."""
        real = getattr(owner, name)
        patch.setattr(owner, name, lambda *args, **named: (simulated if self._is_own() else real)(*args, **named))

    def _is_own(self):
        return threading.get_ident() in self._idents

    def monotonic(self):
        return self.now + self._monotonic_lead

    def rewind(self, moment):
        """Set the clock back. The monotonic clock advances by an hour, so that the processes' caches expire."""
        self._monotonic_lead += self.now - moment + 3600
        self.now = moment

    def start(self, work, vertex=None, process=""):
        """Return a new thread, which runs when the present one waits."""
        thread = Thread(vertex, process)
        self._waiting.append(thread)
        _thread.start_new_thread(self._run, (thread, work))
        return thread

    def _start_beside(self, work):
        self.start(work, self.current.vertex, self.current.process)

    def _submit(self, work):
        future = Future()
        self._start_beside(lambda: future.set_result(work()))
        return future

    def _run(self, thread, work):
        self._idents.add(threading.get_ident())
        try:
            self._await_turn(thread)
            thread.result = work()
        except Killed:
            pass
        except BaseException as error:
            self.crashes.append(error)
        finally:
            with suppress(Exception):
                connections.close_all()
            self._idents.remove(threading.get_ident())
            thread.has_ended = True
            self._pass_turn()

    def wait(self, seconds=math.inf, until=bool):
        """Let the other threads run until this time has passed, or `until` returns true."""
        thread = self.current
        if thread.is_killed:
            raise Killed
        thread.wakes_at, thread.until = self.now + max(seconds, TICK), until
        self._waiting.append(thread)
        self._pass_turn()
        self._await_turn(thread)

    def join(self, *threads):
        """Wait for the end of these threads, and return their results. Raise the error of any thread that crashes."""
        self.wait(3600, until=lambda: self.crashes or all(each.has_ended for each in threads))
        if self.crashes:
            raise self.crashes[0]
        assert all(each.has_ended for each in threads), "a thread has not ended within an hour"
        return [each.result for each in threads]

    def kill_others(self):
        others = list(self._waiting)
        for thread in others:
            thread.is_killed, thread.wakes_at = True, 0.0
        self.wait(until=lambda: all(each.has_ended for each in others))
        if self._waiting:  # started by a thread as it ended
            self.kill_others()
        self.crashes.clear()

    def _pass_turn(self):
        ready = next((each for each in self._waiting if each.wakes_at <= self.now or each.until()), None)
        if ready is None:
            ready = min(self._waiting, key=lambda each: each.wakes_at)
            self.now = ready.wakes_at
        self._waiting.remove(ready)
        self.current = ready
        ready.turn.release()

    def _await_turn(self, thread):
        thread.turn.acquire()
        if thread.is_killed:
            raise Killed
        self._resume(thread)
