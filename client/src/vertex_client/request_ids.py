"""The ids by which a call is found in the logs of all its vertices. They travel in the header X-Request-Id."""

import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

HEADER = "X-Request-Id"
_shared: ContextVar[str | None] = ContextVar("request_id", default=None)


def next_request_id() -> str:
    """Return the id for a request: that of the surrounding `one_request_id`, or else a new one."""
    return _shared.get() or secrets.token_hex(16)


@contextmanager
def one_request_id() -> Iterator[str]:
    """Give one id to all requests of the block, and of the tasks that it creates."""
    token = _shared.set(request_id := next_request_id())
    try:
        yield request_id
    finally:
        _shared.reset(token)
