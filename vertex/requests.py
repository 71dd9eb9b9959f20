"""The current HTTP request's id, for log lines and audit events. Workers use the id of the request they work for."""

from collections.abc import Iterator
from contextlib import contextmanager

import structlog

DROPPED_HEADERS = "vertex.dropped_headers"  # key in the WSGI environment: the names of headers with an underscore
_NAME = "request_id"  # `ContractMiddleware` binds the id under this name during a request


def request_id() -> str:
    """Return the current request's id, or an empty string. In `web` it is the id that `ContractMiddleware` sets."""
    return str(structlog.contextvars.get_contextvars().get(_NAME, ""))


@contextmanager
def bound_request_id(given: str) -> Iterator[None]:
    """Use `given` as the current request's id inside the `with` block. Do nothing if `given` is empty."""
    if not given:
        yield
        return
    with structlog.contextvars.bound_contextvars(**{_NAME: given}):
        yield
