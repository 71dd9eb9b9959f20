"""One reading of a reshare's evidence for a whole response, whose parts would otherwise each read it again."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import wraps
from typing import Any, TypeVar
from uuid import UUID

from reshare.models import Reshare

T = TypeVar("T")
_results: ContextVar[dict[tuple[object, UUID], Any] | None] = ContextVar("results", default=None)


@contextmanager
def one_reading() -> Iterator[None]:
    """Let each `read_once` function read a reshare only once in this block. No decision may be taken in it."""
    token = _results.set({})
    try:
        yield
    finally:
        _results.reset(token)


def read_once(read: Callable[[Reshare], T]) -> Callable[[Reshare], T]:
    """Make a function repeat its first result about a reshare within `one_reading`. Callers must not change that."""

    @wraps(read)
    def remembering(row: Reshare) -> T:
        if (results := _results.get()) is None:
            return read(row)
        if (read, row.id) not in results:
            results[read, row.id] = read(row)
        result: T = results[read, row.id]
        return result

    return remembering
