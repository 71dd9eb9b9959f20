"""A limit for the calls that wait in a `web` process, because each of them occupies a thread."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from threading import Lock

from vertex.errors import ApiError
from vertex.retry_advice import ASYNC_ADVICE

_ADVICE = f"retry later{ASYNC_ADVICE}"


class WaitingPlaces:
    """A limited number of places for waiting calls. No caller can take all of them.

    A caller may hold at most twice as many places as are free. So a single caller gets two thirds of all
    places, and several busy callers get equal parts.
    """

    def __init__(self, total: int) -> None:
        self._free = total
        self._held: Counter[str] = Counter()
        self._lock = Lock()

    @contextmanager
    def take(self, caller: str) -> Iterator[None]:
        """Hold a place for a waiting call until the `with` block ends.

        Raise ApiError `not_ready` if no place is free, `too_many_requests` if the caller holds too many.
        """
        with self._lock:
            if not self._free:
                raise ApiError("not_ready", f"this vertex is busy: too many calls are waiting; {_ADVICE}")
            if self._held[caller] >= 2 * self._free:
                text = f"this vertex is busy: too many of your calls are waiting; {_ADVICE}"
                raise ApiError("too_many_requests", text, retry_after=1)
            self._free -= 1
            self._held[caller] += 1
        try:
            yield
        finally:
            with self._lock:
                self._free += 1
                self._held[caller] -= 1
                if not self._held[caller]:
                    del self._held[caller]
