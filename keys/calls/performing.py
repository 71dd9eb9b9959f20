"""The way of a call from its start to its answer: `perform` with a worker, `run_now` without one.

An outage can decide when a stored call is answered. Only the call's rows decide the answer (`answers.answer_of`).

`perform` takes a callback because a retry must skip the start, and because an error at the start, unlike one while
waiting, must leave nothing behind. If a commit's response is lost, `web` stores the call's row itself, which either
waits for that commit or makes it fail.
"""

import time
from collections.abc import Callable
from contextlib import nullcontext, suppress
from dataclasses import replace
from datetime import datetime
from typing import Any, TypeVar
from uuid import UUID

import structlog
from django.db import connection, transaction

from keys.calls import abandoned, answers, operations, wakes
from keys.calls.answers import Answer, Pending, Unfinished
from keys.calls.call import Call
from keys.calls.sealed_secrets import AnswerKey
from keys.models import Operation
from vertex import liveness
from vertex.door import waiting_places
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from vertex.outages import cause_of_outage, despite_outages

log = structlog.get_logger()
T = TypeVar("T")
State = Operation.State
Make = Callable[[], tuple[dict[str, Any], dict[str, Any]]]
Cancel = Callable[[UUID], object]


def perform(
    call: Call,
    *,
    start: Callable[[Operation, datetime], None],
    cancel: Cancel = operations.end_overdue,
    unfinished: Unfinished = answers.unfinished_error,
    answer_key: AnswerKey | None = None,
) -> Answer | Pending:
    """Answer a call that a worker finishes: create its row, start the work, and wait for the result.

    An async call doesn't wait. Raise ApiError if the call is refused at its start, or if its rows can't be read.

    ``start(operation, deadline)`` starts the work. ``cancel(operation_id)`` is called when the call's time is over, and
    ends the work that no worker has. ``unfinished(operation_id)`` returns the error for work that goes on.

    ``answer_key`` is the view's key pair, to which the worker encrypts an answer that contains a secret. Only this view
    can decrypt it, so a repeated call doesn't get the secret.
    """
    wanted = call.preference
    if answer_key is not None and wanted.respond_async:
        raise ApiError("bad_request_params", "this request can't be async, because its response contains a secret")
    seconds = 0.0 if wanted.respond_async else wanted.seconds
    # An async call doesn't wait, so it doesn't count towards the limit of waiting calls.
    with nullcontext() if wanted.respond_async else waiting_places.take(call.caller):
        own = operations.new_operation(call)
        try:
            operation, outage = _start(call, own, start)
        except operations.KeyReused as error:
            raise answers.with_earlier_signature(error, unfinished) from None
        until = time.monotonic() + seconds
        if outage:
            operation = _on_rows(lambda: abandoned.end_unless_begun(call, own.id, outage), own, until=until)
        if operation.state == State.PENDING and wanted.respond_async:
            return Pending(operation.id)
        wait_for_end(operation, until=until, longest=wanted.longest_block)
        return conclude(
            operation,
            cancel=cancel if operation.deadline <= call.deadline else None,  # an earlier call may have more time
            unfinished=unfinished,
            answer_key=answer_key if operation.id == own.id else None,
        )


def _start(call: Call, operation: Operation, start: Callable[[Operation, datetime], None]) -> tuple[Operation, str]:
    """Start a call unless it repeats an earlier one. Return its operation, and the outage that has interrupted this."""
    try:
        if (earlier := operations.store_or_find(operation)) is not None:
            return earlier, ""
        if not call.preference.respond_async:
            liveness.require_worker()
        start(operation, call.deadline)
    except BaseException as error:
        if outage := cause_of_outage(error):
            log.exception("call_interrupted", operation=str(operation.id))
            connection.close()
            return operation, outage
        with suppress(ApiError):  # then `end_abandoned_calls` does it later
            _on_rows(lambda: abandoned.drop_what_has_not_begun(operation.id), operation)
        raise
    return operation, ""


def run_now(call: Call, *, make: Make) -> Answer:
    """Answer a call whose work needs no worker, in one transaction.

    ``make`` does the work and returns two answers. The first is for this call. The second is stored for repeated calls,
    and must contain no secret. Because of the single transaction, a repeated call never finds a partial result.
    """
    with transaction.atomic():
        operation = operations.new_operation(call)
        if (earlier := operations.store_or_find(operation)) is not None:
            return answers.answer_of(earlier)
        first_answer, repeatable = make()
        if operation.idempotency_key is not None:
            operations.store_outcome(operation.id, result=repeatable)
    return Answer(first_answer)


def wait_for_end(operation: Operation, *, until: float, longest: float | None = None) -> None:
    """Read an operation's row until it has ended, or `time.monotonic` has reached `until`.

    Read it every few seconds, because a worker can die after it has stored the result and before it calls `wake`. With
    `longest`, no wait in Redis takes more seconds, or twice as many if Redis is silent.
    """
    while operation.state == State.PENDING and (left := until - time.monotonic()) > 0:
        wakes.wait_for(operation.id, seconds=min(left, longest or wakes.READ_AGAIN), timeout=longest and 2 * longest)
        _on_rows(lambda: operations.read_again(operation), operation, until=until)


def conclude(
    operation: Operation, *, cancel: Cancel | None, unfinished: Unfinished, answer_key: AnswerKey | None = None
) -> Answer:
    """Return the answer to a call whose caller waits no longer. `perform` describes the arguments."""

    def answer() -> Answer:
        if operation.state == State.PENDING and cancel is not None:
            cancel(operation.id)
        return answers.answer_of(operation, answer_key, unfinished=unfinished)

    return replace(_on_rows(answer, operation), operation_id=operation.id)


def _on_rows(work: Callable[[], T], operation: Operation, *, until: float = 0.0) -> T:
    """Do work on a call's rows as `despite_outages` does. If that fails, raise an ApiError that names the operation."""
    try:
        return despite_outages(work, until=until)
    except Exception as error:
        if not (cause := cause_of_outage(error)):
            raise
        text = (
            f"{cause}, but the request may have taken effect: check /operations/{operation.id}, or retry it unchanged"
        )
        raise ApiError("not_ready", text, code=ErrorCode.IN_PROGRESS) from error
