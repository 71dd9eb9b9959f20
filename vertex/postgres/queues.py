"""Queues in which threads wait without a database connection."""

from collections import Counter, deque
from collections.abc import Callable, Hashable
from threading import Lock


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
            if self._inside[name] < self._width:
                self._inside[name] += 1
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
            if waiting := self._waiting.get(name):
                waiting.popleft().release()
                return
            self._inside[name] -= 1
            if not self._inside[name]:
                del self._inside[name]
                self._waiting.pop(name, None)

    def waiting(self) -> int:
        """Return the number of threads that wait, for all names together."""
        with self._lock:
            return sum(map(len, self._waiting.values()))

    def _withdraw(self, name: Hashable, turn: Lock) -> bool:
        """Stop waiting. Return False if the thread has got a place meanwhile."""
        with self._lock:
            waits = turn in self._waiting.get(name, ())
            if waits:
                self._waiting[name].remove(turn)
            return waits
