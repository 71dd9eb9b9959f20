"""The stored outcomes of forms, so that each takes effect once, however often a browser sends it."""

import json
import re
import secrets
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any

from django.conf import settings
from django.http import HttpRequest
from redis.exceptions import RedisError

from mpc.hashing import TH
from vertex import liveness
from vertex.errors import ApiError

FIELD = "form_id"  # a hidden field, which distinguishes a repeated form from a new one with the same input
_KEPT = 86_400  # seconds for which an outcome is known
_LONGEST, _PATIENCE = 600, 20  # seconds that a change may take, and that its repetition waits for it
# No hash of a password may be stored, and each click makes a new signature.
_CREDENTIALS = re.compile("csrfmiddlewaretoken|passkey|.*password[12]?")


class StillRunning(ApiError):
    """The error for a repeated form whose first submission has no outcome yet."""

    def __init__(self) -> None:
        text = "this form was already submitted and is still being processed: submit it again in a minute"
        super().__init__("not_ready", text)


def form_id(request: HttpRequest) -> str:
    """Return the value of the hidden field: the one that was sent, or a new one."""
    return request.POST.get(FIELD) or secrets.token_hex(16)


def receipt_of(request: HttpRequest) -> str:
    """Return the name of a sent form's outcome. It depends on the operator, the page and all input but credentials."""
    sent = sorted(field for field in request.POST.lists() if not _CREDENTIALS.fullmatch(field[0]))
    return TH("form", json.dumps([request.user.get_username(), request.path, sent]).encode()).hex()


def outcome_of(receipt: str) -> Any:
    """Return the outcome of a form that has taken effect, or None."""
    stored: Any = liveness.connection().get(_name(receipt))
    return json.loads(stored) if stored is not None else None


def once(receipt: str, change: Callable[[], Any], *, needs_redis: bool = True) -> Any:
    """Call `change` and return its outcome (JSON), unless this form has one already. Errors and None are not stored.

    Without `needs_redis`, `change` is called even while Redis is down. Use that if it refuses a repetition itself.
    """
    with ExitStack() as held:
        try:
            held.enter_context(_locked(receipt))
            if (outcome := outcome_of(receipt)) is not None:
                return outcome
        except RedisError:
            if needs_redis:
                raise
        if (outcome := change()) is not None:
            with suppress(RedisError):  # the change has been made, so it must not be reported as failed
                liveness.connection().set(_name(receipt), json.dumps(outcome), ex=_KEPT)
        return outcome


@contextmanager
def _locked(receipt: str) -> Iterator[None]:
    lock = liveness.connection().lock(f"{_name(receipt)}:lock", timeout=_LONGEST, blocking_timeout=_PATIENCE)
    if not lock.acquire():
        raise StillRunning
    try:
        yield
    finally:
        with suppress(RedisError):  # the lock has expired, or will
            lock.release()


def _name(receipt: str) -> str:
    return f"{settings.VERTEX_NAME}:form:{receipt}"
