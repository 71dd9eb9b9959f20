"""The wait for an asynchronous call, without I/O. The blocking and the asynchronous client share this code."""

import math
import time
from dataclasses import replace
from typing import Any, TypeVar

from vertex_input.errors import InputError

from vertex_client import arguments
from vertex_client._effects import after_change
from vertex_client.access import Access
from vertex_client.answers import Begun, Operation
from vertex_client.calls import Call, new_idempotency_key
from vertex_client.decoding import read
from vertex_client.errors import StillPending, Unreachable, VertexError
from vertex_client.exchange import Exchange, Pause, exchange, leaves_outcome_open
from vertex_client.routes.keys import KeyRoutes

T = TypeVar("T")

FIRST_POLL = 0.05  # seconds before the first request for an operation's state; each further pause is twice as long
LONGEST_POLL = 2.0
LONGEST_CALL = 7 * 86_400  # seconds; no vertex keeps a call open for longer
PASSING = frozenset({429, 500, 502, 503, 504})  # statuses of a vertex that is busy or restarts, and of its proxy


def has_ended(operation: Operation) -> bool:
    """Return True if an operation is done, and False if it is pending. Raises VertexError if it has failed."""
    if (error := operation.error) is not None:
        raise VertexError(
            error.err_type,
            error.err_msg,
            operation.status or 0,
            request_id=operation.request_id,
            decision_id=error.decision_id,
            digests=error.digests,
            peers=error.peers,
            err_code=error.err_code,
            retry_key=error.retry_key,
        )
    return operation.finished_at is not None


def is_passing(error: VertexError) -> bool:
    """Return whether a wait goes on after this error. A call survives a restart of the vertex, so the wait must too."""
    return isinstance(error, Unreachable) or error.status in PASSING


def respond_async(seconds: int | None) -> str:
    """Return the `Prefer` header of an async call that ends after `seconds`. Older vertices read only `wait`."""
    return "respond-async" if seconds is None else f"respond-async, wait={seconds}, expires-in={seconds}"


def start_and_wait(access: Access, call: Call[T], seconds: float, timeout: float | None) -> Exchange[T]:
    """Yield the steps that start a call asynchronously and wait for its end, as `exchange` does. Return its answer."""
    if not (seconds := arguments.seconds("seconds", seconds)):
        raise InputError("seconds must be more than 0")
    whole = math.ceil(min(seconds, LONGEST_CALL))
    deadline = time.monotonic() + (whole + access.timeout if timeout is None else arguments.wait("timeout", timeout))
    key = (call.idempotency_key or new_idempotency_key()) if call.creates else None
    start: Call[Any] = replace(call, prefer=respond_async(whole), idempotency_key=key)
    try:
        answer = yield from exchange(access, replace(start, read=lambda data: data))
        with after_change():
            operation_id = read(Begun)(answer).operation_id if isinstance(answer, dict) else None
        if operation_id:
            answer = (yield from _poll(access, operation_id, key, deadline)).result
        with after_change():
            return call.read(answer)
    except VertexError as error:
        error.idempotency_key = key
        error.may_have_acted |= leaves_outcome_open(error)
        raise


def _poll(access: Access, operation_id: str, key: str | None, deadline: float) -> Exchange[Operation]:
    """Read an operation until it is done, and return it. Raises VertexError only if the operation has failed.

    Raises StillPending after the deadline, a time of `time.monotonic`, and if the vertex refuses to show the operation.
    """
    pause = FIRST_POLL
    while True:
        yield Pause(max(0.0, min(pause, deadline - time.monotonic())))
        pause = min(LONGEST_POLL, pause * 2)
        try:
            operation = yield from exchange(access, KeyRoutes.operation(operation_id), deadline)
        except VertexError as error:
            state = f"can't be read ({error})"
            if not is_passing(error):
                break
        else:
            if has_ended(operation):
                return operation
            state = "is still in progress"
        if time.monotonic() >= deadline:
            break
    advice = "wait for it again" + (f" with the Idempotency-Key {key}" if key else "")
    raise StillPending(f"operation {operation_id} {state}: {advice}", operation_id, key)
