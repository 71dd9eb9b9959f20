"""The current HTTP request's id, for log lines and audit events. Workers use the id of the request they work for."""

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

import structlog

DROPPED_HEADERS = "vertex.dropped_headers"  # key in the WSGI environment: the names of headers with an underscore
_NAME = "request_id"  # `ContractMiddleware` binds the id under this name during a request
_VALID = re.compile(r"[A-Za-z0-9._-]{1,64}")


def request_id() -> str:
    """Return the current request's id, or an empty string. In `web` it is the id that `ContractMiddleware` sets."""
    return str(structlog.contextvars.get_contextvars().get(_NAME, ""))


def valid_request_id(given: str) -> str:
    """Return a caller's or a peer's request id if it is safe to log and store, else an empty string."""
    return given if _VALID.fullmatch(given) else ""


def common_request_id(ids: Iterable[str]) -> str:
    """Return the id of work that serves these requests. It is empty if they have different ids."""
    distinct = set(ids)
    return distinct.pop() if len(distinct) == 1 else ""


@contextmanager
def bound_request_id(*given: str) -> Iterator[None]:
    """Use an id as the current request's inside the `with` block. Ignore empty ones.

    Work for several requests has no id of its own. Its log lines list theirs as `request_ids`.
    """
    ids = sorted(set(given) - {""})
    names: dict[str, object] = {"request_ids": ids} if len(ids) > 1 else {_NAME: ids[0]} if ids else {}
    with structlog.contextvars.bound_contextvars(**names):
        yield
