"""Queues in which threads wait without a database connection."""

import math
import time
from collections import Counter, deque
from collections.abc import Callable, Hashable
from threading import Lock

RECENT = 1.0  # seconds for which a caller counts as active after it has entered


class Queues:
    """One queue for each name. At most `width` threads are inside for a name, and they enter in order of arrival."""

    def __init__(self, width: int) -> None:
        self._width, self._lock = width, Lock()
        self._inside = Counter[Hashable]()
        self._waiting: dict[Hashable, deque[Lock]] = {}

    def enter(
        self, name: Hashable = None, *, timeout: float = -1, before_wait: Callable[[], None] | None = None
    ) -> bool:
        """Wait until this thread is inside. Return False after `timeout` seconds, which are unlimited by default."""
        with self._lock:
            self._let_in(name)
            if not self._waiting.get(name) and self._inside[name] < self._width:
                self._inside[name] += 1
                self._note_free_entry(name)
                return True
            turn = Lock()
            turn.acquire()
            self._waiting.setdefault(name, deque()).append(turn)
        try:
            if before_wait is not None:
                before_wait()
            return turn.acquire(timeout=timeout) or not self._withdraw(name, turn)
        except BaseException:
            if not self._withdraw(name, turn):
                self.leave(name)
            raise

    def leave(self, name: Hashable = None) -> None:
        """Give this thread's place to the thread that has waited longest."""
        with self._lock:
            self._inside[name] -= 1
            self._let_in(name)
            if not self._inside[name]:
                del self._inside[name]
                self._waiting.pop(name, None)

    def waiting(self) -> int:
        """Return the number of threads that wait, for all names together."""
        with self._lock:
            return sum(map(len, self._waiting.values()))

    def _let_in(self, name: Hashable) -> None:
        waiting = self._waiting.get(name)
        while waiting and self._inside[name] < self._width_of_queue(name):
            self._inside[name] += 1
            waiting.popleft().release()

    def _width_of_queue(self, name: Hashable) -> int:
        """Return how many threads may be inside for a name for which others wait."""
        return self._width

    def _note_free_entry(self, name: Hashable) -> None:
        """Note that a thread has entered without a wait."""

    def _withdraw(self, name: Hashable, turn: Lock) -> bool:
        """Stop waiting. Return False if the thread has got a place meanwhile."""
        with self._lock:
            waits = turn in self._waiting.get(name, ())
            if waits:
                self._waiting[name].remove(turn)
            return waits


class CallerQueues(Queues):
    """Queues by caller. While another caller is active and needs no queue, a queue lets only `narrow` threads inside.

    Threads that have a connection compete for the interpreter's lock after each statement. So each further thread of a
    burst delays the other caller's statements, even if the pool has free connections.
    """

    def __init__(self, width: int, narrow: int) -> None:
        super().__init__(width)
        self._narrow = min(width, narrow)
        # The last two callers that have entered without a wait, each with the time.
        self._last: tuple[Hashable, float] = (None, -math.inf)
        self._before: tuple[Hashable, float] = self._last

    def _width_of_queue(self, name: Hashable) -> int:
        _, other_at = self._before if self._last[0] == name else self._last
        return self._narrow if time.monotonic() - other_at < RECENT else self._width

    def _note_free_entry(self, name: Hashable) -> None:
        if self._last[0] != name:
            self._before = self._last
        self._last = name, time.monotonic()
