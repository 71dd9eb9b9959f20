"""Work that advances side by side in one thread, such as the calls of one array.

Each piece of work is a generator. It yields after it has begun something slow, so that the others begin theirs too.
"""

from collections.abc import Generator, Sequence
from typing import TypeVar

T = TypeVar("T")
Steps = Generator[None, None, T]


def run_together(works: Sequence[Steps[T]]) -> list[T | Exception]:
    """Advance each piece of work in turn until all have ended. Return the result or the exception of each."""
    ended: dict[int, T | Exception] = {}
    while len(ended) < len(works):
        for index, work in enumerate(works):
            if index in ended:
                continue
            try:
                next(work)
            except StopIteration as stop:
                ended[index] = stop.value
            except Exception as error:
                ended[index] = error
    return [ended[index] for index in range(len(works))]


def run_alone(work: Steps[T]) -> T:
    """Return the result of one piece of work, or raise its exception."""
    [outcome] = run_together([work])
    if isinstance(outcome, Exception):
        raise outcome
    return outcome
