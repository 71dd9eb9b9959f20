"""Operations: calls that a worker finishes, and calls with an Idempotency-Key, whose answers are stored.

Each operation has a row in the database. A view that waits for a worker blocks on a Redis list, and holds no database
connection.
"""

import json
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, TypeVar
from uuid import UUID

import msgspec
import redis
from django.conf import settings
from django.db import OperationalError, connection, transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now
from rest_framework.request import Request
from rest_framework.response import Response

from keys import clock
from keys.accounts.tokens import principal_in
from keys.calls import sealed_secrets
from keys.calls.sealed_secrets import AnswerKey
from keys.calls.waiting_places import WaitingPlaces
from keys.models import Operation
from keys.webhooks.events import operation_finished
from mpc.hashing import TH
from vertex import redis_commands
from vertex.errors import ApiError, as_api_error, is_backend_down
from vertex.postgres.rows import attach, execute, fetch, insert_if_new, new
from vertex.requests import request_id

T = TypeVar("T")
State = Operation.State
MAX_KEY = 200  # maximum length of an Idempotency-Key, in characters
SEALED = "sealed"  # name of the field for an encrypted secret in a result
MAX_AGAIN = 20  # maximum number of lost tasks that one periodic sweep sends again
_WAKE_TTL = 600  # seconds for which the signal of `wake` is kept, for views that begin to wait later
_READ_AGAIN = 5.0  # seconds after which a waiting view reads its operation again
_LATE = 5.0  # seconds by which the read timeout of Redis exceeds the longest wait of a view
waiting_places = WaitingPlaces(settings.VERTEX_MAX_WAITERS)


@dataclass(frozen=True)
class Preference:
    """The content of a `Prefer` header: whether to answer at once, and the seconds that the protocol may take."""

    respond_async: bool
    seconds: float


def preference(request: Request) -> Preference:
    """Return the content of the `Prefer` header (`respond-async, wait=<seconds>`), limited by the settings.

    Other preferences are ignored. Raises ApiError `bad_request_params` if `wait` is not a positive whole number.
    """
    parts = [part.strip().lower() for part in request.META.get("HTTP_PREFER", "").split(",")]
    respond_async = "respond-async" in parts
    limit: float = settings.VERTEX_ASYNC_TIMEOUT if respond_async else settings.VERTEX_SYNC_TIMEOUT
    for part in parts:
        name, _, value = part.partition("=")
        if name.strip() == "wait":
            value = value.strip()
            if not (value.isascii() and value.isdigit() and len(value) < 10 and int(value)):
                raise ApiError("bad_request_params", "Prefer: wait= must be a whole number of seconds, at least 1")
            limit = min(limit, int(value))
    return Preference(respond_async, limit)


def unfinished_error(operation_id: UUID) -> ApiError:
    """Return the error for a call that still goes on when its caller's wait is over."""
    return ApiError("executor_result", f"not finished in time; the call may go on: see /operations/{operation_id}")


def perform(
    request: Request,
    *,
    action: str,
    start: Callable[[Operation, datetime], None],
    cancel: Callable[[UUID], object] = lambda operation_id: None,
    unfinished: Callable[[UUID], ApiError] = unfinished_error,
    answer_key: AnswerKey | None = None,
) -> Response:
    """Answer a call that a worker finishes: create its row, start the work, and wait for the result.

    An async call doesn't wait.

    ``start(operation, deadline)`` starts the work. ``cancel(operation_id)`` ends the call after a timeout, if the
    call has changed nothing yet. ``unfinished(operation_id)`` returns the error if the call goes on.

    ``answer_key`` is the view's key pair, to which the worker encrypts an answer that contains a secret. Only this view
    can decrypt it, so a repeated call doesn't get the secret.
    """
    wanted = preference(request)
    if answer_key is not None and wanted.respond_async:
        raise ApiError("bad_request_params", "this call can't be async, because its answer contains a secret")
    # An async call doesn't wait, so it doesn't count towards the limit of waiting calls.
    with nullcontext() if wanted.respond_async else waiting_places.take(principal_in(request).actor):
        redis_commands.check_running()  # fail now if Redis is down, because no worker would get the call
        deadline = principal_in(request).time + timedelta(seconds=wanted.seconds)
        operation = _new_call(request, action=action, deadline=deadline)
        try:
            if (earlier := _store_or_find(operation)) is None:
                with _named_in_outage(operation):
                    start(operation, deadline)
        except BaseException:
            with suppress(OperationalError):  # then `end_abandoned_calls` does it later
                _with_new_connection_if_broken(lambda: _drop_what_has_not_begun(operation.id))
            raise
        with _named_in_outage(earlier or operation):
            if earlier is not None:  # only the first call may end its work
                return respond(earlier, wanted, cancel=lambda operation_id: None, unfinished=unfinished)
            return respond(operation, wanted, cancel=cancel, unfinished=unfinished, answer_key=answer_key)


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


def _with_new_connection_if_broken(work: Callable[[], T]) -> T:
    try:
        return work()
    except OperationalError:
        connection.close()
        return work()


def not_begun(operation_id: UUID) -> QuerySet[Operation]:
    """Return the call, or those requests of a batch, that are pending without a session."""
    calls = Operation.objects.filter(Q(id=operation_id) | Q(parent=operation_id))
    return calls.filter(state=State.PENDING, session=None, parts=None)


def _lock_if_not_begun(operation_id: UUID, **also: Any) -> bool:
    """Lock a call's row, and return whether it has not begun and matches the filter ``also``.

    The lock waits for a commit that begins the call.
    """
    execute("SELECT FROM keys_operation WHERE id = %s FOR UPDATE", [operation_id])
    return not_begun(operation_id).filter(id=operation_id, **also).exists()


@transaction.atomic
def fail_if_not_begun(operation_id: UUID) -> bool:
    """End a call with `not_ready`, which frees its Idempotency-Key, unless it has begun. Return whether it ended."""
    error = ApiError("not_ready", "the call was interrupted before any work began; repeat it", retry_after=1)
    return _lock_if_not_begun(operation_id, task="", arguments={}) and finish(operation_id=operation_id, error=error)


def _drop_what_has_not_begun(operation_id: UUID) -> None:
    """Delete a call that could not start, to free its Idempotency-Key. In a batch, fail the requests that could not.

    Keep a call that has a session, which happens if the database's answer to the commit was lost. Without the call's
    row, the session's worker could not check whether the API key is still valid.
    """
    with transaction.atomic():
        deleted = _lock_if_not_begun(operation_id) and Operation.objects.filter(id=operation_id).delete()
    if deleted:
        wake(operation_id)  # the same call may have been made several times at once
    else:
        for part in not_begun(operation_id).filter(parent=operation_id):
            fail_if_not_begun(part.id)


def run_now(request: Request, *, action: str, make: Callable[[], tuple[dict[str, Any], dict[str, Any]]]) -> Response:
    """Answer a call whose work needs no worker, in one transaction.

    ``make`` does the work and returns two answers. The first is for this call. The second is stored for repeated calls,
    and must contain no secret. Because of the single transaction, a repeated call never finds a partial result.
    """
    with transaction.atomic():
        operation = _new_call(request, action=action, deadline=principal_in(request).time)
        if (earlier := _store_or_find(operation)) is not None:
            return answer(earlier)
        first_answer, repeatable = make()
        if operation.idempotency_key is not None:
            _end(operation.id, result=repeatable)
    return Response(first_answer)


def _new_call(request: Request, *, action: str, deadline: datetime) -> Operation:
    """Return the row for a call, without storing it."""
    principal = principal_in(request)
    name = request.META.get("HTTP_IDEMPOTENCY_KEY")
    if name is not None and not (0 < len(name) <= MAX_KEY and name.isascii() and name.isprintable()):
        raise ApiError("bad_request_params", f"an Idempotency-Key must have 1 to {MAX_KEY} printable ASCII characters")
    operation = new(
        Operation,
        user_id=principal.user.id if principal.user else None,
        caller=principal.actor,
        token=principal.token_id or "",
        action=action,
        idempotency_key=name,
        request_digest=_digest(request, action) if name is not None else None,
        request_id=request_id(),
        deadline=deadline,
    )
    attach(operation, user=principal.user)
    return operation


def _store_or_find(operation: Operation) -> Operation | None:
    """Store a call that has an Idempotency-Key. If an earlier call has the same key, return that call instead.

    Nobody else can ask for a call without a key, so `abandoned.require_pending` stores it later, with its work.
    """
    if operation.idempotency_key is None:
        return None
    found = None
    while found is None:  # repeat if the earlier call's row is deleted between the two queries
        if insert_if_new(operation):
            return None
        found = Operation.objects.filter(caller=operation.caller, idempotency_key=operation.idempotency_key).first()
    if bytes(found.request_digest or b"") != operation.request_digest:
        raise ApiError("bad_request_params", "this Idempotency-Key was used for another request; choose a new one")
    return found


def _digest(request: Request, action: str) -> bytes:
    # The body of a GET has no meaning, so it is ignored.
    data = {} if request.method == "GET" else request.data
    parts = (data, request.query_params.lists(), request.parser_context["kwargs"])
    # Include a key in the hash. Otherwise anybody who reads the hash could test guesses of a secret in the request.
    key = settings.SECRET_KEY.encode()
    return TH(
        "request", key, action.encode(), *(msgspec.json.encode(_plain(part), order="deterministic") for part in parts)
    )


def _plain(part: Any) -> Any:
    return part if isinstance(part, dict) else list(part)


def respond(
    operation: Operation,
    wanted: Preference,
    *,
    cancel: Callable[[UUID], object],
    unfinished: Callable[[UUID], ApiError] = unfinished_error,
    answer_key: AnswerKey | None = None,
) -> Response:
    """Return a call's answer once the call has finished, or status 202 at once if the caller prefers that.

    Raises the error of ``unfinished`` if the call doesn't finish in time.
    """
    if operation.state == State.PENDING and wanted.respond_async:
        location = f"/operations/{operation.id}"
        headers = {"Location": location, "Preference-Applied": "respond-async"}
        return Response({"operation_id": str(operation.id)}, status=202, headers=headers)
    if operation.state == State.PENDING:
        try:
            operation = _wait_for_end(operation, wanted.seconds)
        except redis.RedisError:  # the client gets an error, so the work must not begin later
            cancel(operation.id)
            if _again(operation).state != State.DONE:
                raise
    if operation.state == State.PENDING:
        cancel(operation.id)
        operation = _again(operation)
    if operation.state == State.PENDING:
        raise unfinished(operation.id)
    return answer(operation, answer_key)


def _wait_for_end(operation: Operation, seconds: float) -> Operation:
    """Wait until an operation has ended, or until `seconds` are over. Return its present row.

    Read the row every few seconds, because a worker can die after it has stored the result and before it calls `wake`.
    """
    deadline = time.monotonic() + seconds
    while operation.state == State.PENDING and (left := deadline - time.monotonic()) > 0:
        wait_for(operation.id, seconds=min(left, _READ_AGAIN))
        _with_new_connection_if_broken(lambda: _again(operation))  # a broken connection must not cost the answer
    return operation


def _again(operation: Operation) -> Operation:
    """Read an operation's state and answer again, and return it. Raise ApiError `not_ready` if it was deleted."""
    found = fetch("SELECT state, status, result FROM keys_operation WHERE id = %s", [operation.id])
    if not found:
        raise ApiError("not_ready", "the same call, made at the same time, was refused: repeat it", retry_after=1)
    [(operation.state, operation.status, operation.result)] = found
    return operation


def answer(operation: Operation, answer_key: AnswerKey | None = None) -> Response:
    """Return a finished operation's result or error, including its secret if ``answer_key`` is given."""
    result, sealed = public_result(operation), _sealed(operation)
    if sealed is not None and answer_key is not None:
        result |= msgspec.json.decode(answer_key.open(bytes.fromhex(sealed), operation.id.bytes))
        Operation.objects.filter(id=operation.id).update(result=public_result(operation))
    return Response(result, status=operation.status)


def seal_answer(operation_id: UUID, secret: dict[str, str], *, public: bytes) -> dict[str, Any]:
    """Encrypt a secret for the view that waits for this call, and return it as the call's result. Called by workers."""
    return {SEALED: sealed_secrets.seal(public, msgspec.json.encode(secret), "answer", operation_id.bytes).hex()}


def public_result(operation: Operation) -> Any:
    """Return an operation's result without its sealed secret."""
    result = operation.result
    return {name: part for name, part in result.items() if name != SEALED} if isinstance(result, dict) else result


def _sealed(operation: Operation) -> str | None:
    return operation.result.get(SEALED) if isinstance(operation.result, dict) else None


def create_parts(operation: Operation, *, parts: int) -> list[Operation]:
    """Create an operation for each request of a batch.

    When the last of them has ended, the batch ends with all their answers.
    """
    created = Operation.objects.bulk_create(
        Operation(
            parent=operation,
            index=index,
            user=operation.user,
            caller=operation.caller,
            token=operation.token,
            action=operation.action,
            deadline=operation.deadline,
        )
        for index in range(parts)
    )
    operation.parts.update(created_at=Now())  # Django has used the host's clock, but the sweep uses the database's
    return created


@transaction.atomic(savepoint=False)
def finish(
    *,
    operation_id: UUID,
    result: dict[str, Any] | list[dict[str, Any]] | None = None,
    error: ApiError | None = None,
) -> bool:
    """End a pending operation, in the caller's transaction. Return False if the operation had already ended.

    An error that allows a retry frees the Idempotency-Key, so that a repeated call starts the work again.
    """
    ended = _end(operation_id, result=result, error=error)
    if not ended:
        return False
    operation_finished(operation_id)
    # Ignore errors of Redis, because a waiting view reads the operation's row every few seconds anyway.
    transaction.on_commit(lambda: wake(operation_id), robust=True)
    if ended[0][0] is not None:
        _finish_batch(operation_id)
    return True


def _end(
    operation_id: UUID,
    *,
    result: dict[str, Any] | list[dict[str, Any]] | None = None,
    error: ApiError | None = None,
) -> list[tuple[UUID | None]]:
    """End a pending operation. Return one row with the id of its batch, or no row if it had already ended."""
    freed = error is not None and error.retry_after is not None
    # Without `IS TRUE`, PostgreSQL would look for the row among all pending ones, and not by its id.
    statement = """
        UPDATE keys_operation SET state = %s, status = %s, result = %s, finished_at = statement_timestamp(),
               arguments = '{}', idempotency_key = CASE WHEN %s THEN NULL ELSE idempotency_key END
         WHERE id = %s AND (state = 'pending') IS TRUE RETURNING parent_id
    """
    state, status = (State.FAILED, error.status) if error else (State.DONE, 200)
    answer = json.dumps(error.body if error else result or {})
    return fetch(statement, [state.value, status, answer, freed, operation_id])


def _finish_batch(part_id: UUID) -> None:
    """End a batch if all its parts have ended.

    Parts that end at the same time wait for the lock on the batch's row. So the last of them sees that all have ended.
    """
    batch = Operation.objects.select_for_update(of=("self",)).filter(parts=part_id, state=State.PENDING).first()
    if batch is None or batch.parts.filter(state=State.PENDING).exists():
        return
    ended = batch.parts.order_by("index").values_list("state", "result")
    answers = [{"Signature" if state == State.DONE else "Error": result} for state, result in ended]
    finish(operation_id=batch.id, result=answers)


def end_overdue() -> int:
    """End overdue operations whose work has begun without a protocol session. Return the number of ended operations.

    `abandoned.end_abandoned_calls` ends those whose work has not begun.
    """
    overdue = Operation.objects.filter(state=State.PENDING, session=None, parts=None, deadline__lt=Now())
    overdue = overdue.exclude(task="", arguments={}, parent=None)
    error = ApiError("executor_result", "the call was not finished in time")
    return sum(finish(operation_id=operation_id, error=error) for operation_id in overdue.values_list("id", flat=True))


def find_lost_calls(**which: Any) -> list[Operation]:
    """Return the oldest pending calls whose task was sent some time ago and may be lost.

    Keyword arguments filter the calls, as in Django's `filter`.
    """
    now = clock.now()
    sent = now - timedelta(seconds=max(1.0, settings.VERTEX_SWEEP))
    pending = Operation.objects.filter(state=State.PENDING, session=None, created_at__lt=sent, deadline__gt=now)
    return list(pending.filter(**which).order_by("created_at")[:MAX_AGAIN])


def _wake_list(operation_id: UUID) -> str:
    return f"{settings.VERTEX_NAME}:operation:{operation_id}"


def wake(operation_id: UUID) -> None:
    """Wake all views that wait for this id, which names an operation or a question to a rule server."""
    name = _wake_list(operation_id)
    redis_commands.send(("RPUSH", name, 1), ("EXPIRE", name, _WAKE_TTL))


def wait_for(operation_id: UUID, *, seconds: float) -> None:
    """Close the database connection, then wait until `wake` is called for this id or `seconds` are over."""
    connection.close()
    name = _wake_list(operation_id)
    longest = max(_READ_AGAIN, settings.VERTEX_RULE_TIMEOUT)
    # Keep the element in the Redis list, so that it also wakes the next waiting view. 0 seconds would mean no limit.
    redis_commands.send(("BLMOVE", name, name, "LEFT", "RIGHT", max(seconds, 0.01)), timeout=longest + _LATE)
