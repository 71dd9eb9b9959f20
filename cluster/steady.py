"""Callers that make one call after the other, while something else happens to their key."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from threading import Event, Thread

from cluster.peers import wait_until


@dataclass
class Calls:
    """The calls of one steady caller: the times (Unix seconds) at which they have succeeded, and their errors."""

    ends: list[float] = field(default_factory=list)
    errors: list[Exception] = field(default_factory=list)

    def wait_for_next(self) -> None:
        """Wait until a call that begins after now has ended."""
        wanted = len(self.ends) + len(self.errors) + 2
        wait_until(lambda: len(self.ends) + len(self.errors) >= wanted, "the next call of a steady caller")


@contextmanager
def steadily(call: Callable[[], object], *, pause: float = 0.0) -> Iterator[Calls]:
    """Make a call again and again during the block, with `pause` seconds in between. No failed call is repeated."""
    calls, ended = Calls(), Event()

    def repeat() -> None:
        while not ended.wait(pause):
            try:
                call()
                calls.ends.append(time.time())
            except Exception as error:
                calls.errors.append(error)

    thread = Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield calls
    finally:
        ended.set()
        thread.join()
