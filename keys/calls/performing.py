"""The way of a call from its start to its answer: `perform` with a worker, `run_now` without one."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from datetime import datetime
from typing import Any, TypeVar
from uuid import UUID

import redis
from django.conf import settings
from django.db import OperationalError, connection, transaction

from keys.calls import abandoned, answers, operations, wakes
from keys.calls.answers import Answer, Pending
from keys.calls.call import Call, Preference
from keys.calls.sealed_secrets import AnswerKey
from keys.calls.waiting_places import WaitingPlaces
from keys.models import Operation, ProtocolSession
from vertex import redis_commands
from vertex.errors import ApiError, as_api_error, is_backend_down

T = TypeVar("T")
State = Operation.State
Make = Callable[[], tuple[dict[str, Any], dict[str, Any]]]
waiting_places = WaitingPlaces(settings.VERTEX_MAX_WAITERS)


def unfinished_error(operation_id: UUID) -> ApiError:
    """Return the error for a call that still goes on when its caller's wait is over.

    If its session is parked, the error names the parties for which it waits.
    """
    running = ProtocolSession.objects.filter(operation_id=operation_id, state=ProtocolSession.State.RUNNING)
    present, awaits = running.values_list("round", "params__awaits").first() or (None, None)
    parties = awaits["parties"] if awaits and awaits["round"] == present else ""
    text = f"not finished in time{parties}; the call may go on: see /operations/{operation_id}"
    return ApiError("executor_result", text)


def perform(
    call: Call,
    *,
    start: Callable[[Operation, datetime], None],
    cancel: Callable[[UUID], object] = lambda operation_id: None,
    unfinished: Callable[[UUID], ApiError] = unfinished_error,
    answer_key: AnswerKey | None = None,
) -> Answer | Pending:
    """Answer a call that a worker finishes: create its row, start the work, and wait for the result.

    An async call doesn't wait. A failed call's stored error is an Answer. Raise ApiError if the call can't start or
    doesn't end in time.

    ``start(operation, deadline)`` starts the work. ``cancel(operation_id)`` ends the call after a timeout, if the
    call has changed nothing yet. ``unfinished(operation_id)`` returns the error if the call goes on.

    ``answer_key`` is the view's key pair, to which the worker encrypts an answer that contains a secret. Only this view
    can decrypt it, so a repeated call doesn't get the secret.
    """
    wanted = call.preference
    if answer_key is not None and wanted.respond_async:
        raise ApiError("bad_request_params", "this call can't be async, because its answer contains a secret")
    # An async call doesn't wait, so it doesn't count towards the limit of waiting calls.
    with nullcontext() if wanted.respond_async else waiting_places.take(call.caller):
        redis_commands.check_running()  # fail now if Redis is down, because no worker would get the call
        operation = operations.new_operation(call)
        try:
            if (earlier := operations.store_or_find(operation)) is None:
                with _named_in_outage(operation):
                    start(operation, call.deadline)
        except BaseException:
            with suppress(OperationalError):  # then `end_abandoned_calls` does it later
                with_new_connection_if_broken(lambda: abandoned.drop_what_has_not_begun(operation.id))
            raise
        with _named_in_outage(earlier or operation):
            if earlier is not None:  # only the first call may end its work
                return respond(earlier, wanted, cancel=lambda operation_id: None, unfinished=unfinished)
            return respond(operation, wanted, cancel=cancel, unfinished=unfinished, answer_key=answer_key)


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


def respond(
    operation: Operation,
    wanted: Preference,
    *,
    cancel: Callable[[UUID], object],
    unfinished: Callable[[UUID], ApiError] = unfinished_error,
    answer_key: AnswerKey | None = None,
) -> Answer | Pending:
    """Return a call's answer once the call has finished, or Pending at once if the caller prefers that.

    Raises the error of ``unfinished`` if the call doesn't finish in time.
    """
    if operation.state == State.PENDING and wanted.respond_async:
        return Pending(operation.id)
    if operation.state == State.PENDING:
        try:
            operation = _wait_for_end(operation, wanted.seconds)
        except redis.RedisError:  # the client gets an error, so the work must not begin later
            cancel(operation.id)
            if operations.read_again(operation).state != State.DONE:
                raise
    if operation.state == State.PENDING:
        cancel(operation.id)
        operation = operations.read_again(operation)
    if operation.state == State.PENDING:
        raise unfinished(operation.id)
    return answers.answer_of(operation, answer_key)


def _wait_for_end(operation: Operation, seconds: float) -> Operation:
    """Wait until an operation has ended, or until `seconds` are over. Return its present row.

    Read the row every few seconds, because a worker can die after it has stored the result and before it calls `wake`.
    """
    deadline = time.monotonic() + seconds
    while operation.state == State.PENDING and (left := deadline - time.monotonic()) > 0:
        wakes.wait_for(operation.id, seconds=min(left, wakes.READ_AGAIN))
        # A broken connection must not cost the answer.
        with_new_connection_if_broken(lambda: operations.read_again(operation))
    return operation


@contextmanager
def _named_in_outage(operation: Operation) -> Iterator[None]:
    """Turn a failure of the database or Redis into an error that tells the caller where to find the call's outcome."""
    try:
        yield
    except Exception as error:
        if not is_backend_down(error):
            raise
        text = f"{as_api_error(error).message}, but the call may have taken effect: see /operations/{operation.id}"
        raise ApiError("not_ready", text) from error


def with_new_connection_if_broken(work: Callable[[], T]) -> T:
    """Do some work with the database, and once more if the connection was broken."""
    try:
        return work()
    except OperationalError:
        connection.close()
        return work()
