"""A user's client that repeats calls with the same Idempotency-Key while a vertex is unavailable."""

import time
import uuid
from typing import Any

import httpx

from tests.vertices.outside import Answer, Caller

PAUSE = 0.2  # seconds before a call is repeated
NO_ROOM = "room_creation_problem"  # the error type that a vertex returns while the relay is unavailable
AWAY = frozenset({429, 500, 502, 503, 504})


class Unanswered(Exception):
    """The error for a call that a vertex did not answer in time, or answered with an error."""


def call(caller: Caller, route: str, body: Any = None, *, patience: float, **headers: str) -> Answer:
    """Repeat a call until the vertex gives a final answer. POST requests get an Idempotency-Key, so that they take
    effect only once. `patience` is the time limit in seconds.
    """
    if route.startswith("POST") and "idempotency_key" not in headers:
        headers["idempotency_key"] = uuid.uuid4().hex
    deadline = time.monotonic() + patience
    last: object = None
    while time.monotonic() < deadline:
        try:
            answer = caller.call(route, body, **headers)
            if answer.status not in AWAY and not (answer.status == 400 and answer.body.get("err_type") == NO_ROOM):
                return answer
            last = answer.body
        except (httpx.HTTPError, ValueError) as error:  # a ValueError means that the JSON was incomplete
            last = error
        time.sleep(PAUSE)
    raise Unanswered(f"{caller.url} {route}: {last!r}")


def ok(caller: Caller, route: str, body: Any = None, *, patience: float) -> Any:
    """Repeat a call until the vertex gives a final answer, which must have status 200. Return the body of this
    answer.
    """
    answer = call(caller, route, body, patience=patience)
    if answer.status != 200:
        raise Unanswered(f"{caller.url} {route}: {answer.status} {answer.body}")
    return answer.body
