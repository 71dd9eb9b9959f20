"""Operations: the rows of calls that a worker finishes, and of calls with an Idempotency-Key.

This module stores and ends them. `performing` takes a call from its start to its answer.

An Idempotency-Key is forgotten after `VERTEX_OPERATION_LIFE`, or immediately after a 429 or 503 whose call can no
longer take effect. After a crash while starting the call, it is freed in about 30 seconds, or 10 minutes for a batch.
"""

from collections.abc import Collection, Mapping
from datetime import timedelta
from http import HTTPStatus
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models.functions import Now

from audit.peer_names import name_peers_in
from keys import clock
from keys.calls import queries, wakes
from keys.calls.call import Call
from keys.models import Operation
from keys.notifications.webhooks.events import operation_finished
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from vertex.outages import is_backend_down
from vertex.postgres.rows import attach, new

State = Operation.State
MAX_AGAIN = 20  # maximum number of lost tasks that one periodic sweep sends again


class KeyReused(ApiError):
    """The refusal of a call whose Idempotency-Key belongs to the `earlier` one. `advice` ends the message."""

    def __init__(self, earlier: Operation, advice: str = "; choose a new one") -> None:
        text = f"this Idempotency-Key was already used for a different request{advice}"
        super().__init__("bad_request_params", text, code=ErrorCode.IDEMPOTENCY_KEY_REUSED)
        self.earlier = earlier


def new_operation(call: Call) -> Operation:
    """Return the row for a call, without storing it."""
    operation = new(
        Operation,
        user_id=call.user.id if call.user else None,
        caller=call.caller,
        token=call.token,
        action=call.action,
        idempotency_key=call.idempotency_key,
        request_digest=call.digest,
        request_id=call.request_id,
        deadline=call.deadline,
    )
    attach(operation, user=call.user)
    return operation


def store_or_find(operation: Operation) -> Operation | None:
    """Store a call that has an Idempotency-Key. If an earlier call has the same key, return that call instead.

    Nobody else can ask for a call without a key, so `abandoned.require_pending` stores it later, with its work.
    """
    if operation.idempotency_key is None:
        return None
    found = None
    while found is None:  # repeat if the earlier call's row is deleted between the two queries
        if queries.insert_operation_if_new(operation):
            return None
        found = Operation.objects.filter(caller=operation.caller, idempotency_key=operation.idempotency_key).first()
    if bytes(found.request_digest or b"") != operation.request_digest:
        raise KeyReused(found)
    return found


def is_replayed(call: Call, body: Any) -> bool:
    """Return whether this response body is stored under the call's Idempotency-Key, so that a retry gets it again.

    Return False during an outage, because a retry with the same key is always safe.
    """
    stored = Operation.objects.filter(caller=call.caller, idempotency_key=call.idempotency_key)
    try:
        return body in stored.values_list("result", flat=True)
    except Exception as error:
        if not is_backend_down(error):
            raise
        return False


def read_again(operation: Operation) -> Operation:
    """Read an operation's state and answer again, and return it. Raise ApiError `not_ready` if it was deleted."""
    found = queries.read_outcome(operation.id)
    if found is None:
        raise ApiError("not_ready", "an identical concurrent request was refused: retry this one", retry_after=1)
    operation.state, operation.status, operation.result = found
    return operation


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
            with_peers=operation.with_peers,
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
    ended = store_outcome(operation_id, result=result, error=error)
    if ended is None:
        return False
    operation_finished(operation_id)
    transaction.on_commit(lambda: wakes.wake(operation_id))
    if ended.batch_id is not None:
        _finish_batch(operation_id)
    return True


def finish_each(
    outcomes: Mapping[UUID, dict[str, Any] | ApiError],
    items: Mapping[UUID, Mapping[str, Any]] | None = None,
    *,
    even_if_failed: Collection[UUID] = (),
) -> set[UUID]:
    """End pending operations as `finish` does, each with its result or its error, but in one round trip.

    `items` has the argument `item` of `operation_finished` for each operation. Return the ids of those that ended.
    The outcome of an operation in `even_if_failed` also replaces an earlier error.
    """
    ids = sorted(outcomes)  # a fixed order of locks
    ends = queries.end_operations(
        [_outcome(operation_id, outcomes[operation_id]) for operation_id in ids], even_if_failed
    )
    ended = {operation_id: end.batch_id for operation_id, end in zip(ids, ends, strict=True) if end is not None}
    if whole := [operation_id for operation_id, batch in ended.items() if batch is None]:
        for operation_id in whole:
            operation_finished(operation_id, items[operation_id] if items else None)
        transaction.on_commit(lambda: wakes.wake(*whole))
    last_parts = {batch: operation_id for operation_id, batch in ended.items() if batch is not None}
    for batch in sorted(last_parts):
        _finish_batch(last_parts[batch])
    return set(ended)


def store_outcome(
    operation_id: UUID,
    *,
    result: dict[str, Any] | list[dict[str, Any]] | None = None,
    error: ApiError | None = None,
) -> queries.Ended | None:
    """End a pending operation without an event or a signal, unlike `finish`. Return None if it had already ended."""
    return queries.end_operations([_outcome(operation_id, error or result or {})])[0]


def _outcome(operation_id: UUID, outcome: Any) -> queries.OperationEnd:
    if isinstance(outcome, ApiError):
        body = name_peers_in(outcome).body
        return queries.OperationEnd(operation_id, State.FAILED, outcome.status, body, outcome.retry_after is not None)
    return queries.OperationEnd(operation_id, State.DONE, 200, outcome, free_key=False)


def _finish_batch(part_id: UUID) -> None:
    """End a batch if all its parts have ended. If all have failed with `not_ready`, the batch fails in the same way.

    Parts that end at the same time wait for the lock on the batch's row. So the last of them sees that all have ended.
    """
    batch = Operation.objects.select_for_update(of=("self",)).filter(parts=part_id, state=State.PENDING).first()
    if batch is None or batch.parts.filter(state=State.PENDING).exists():
        return
    ended: list[Any] = list(batch.parts.order_by("index").values_list("status", "result"))
    if all(status == HTTPStatus.SERVICE_UNAVAILABLE for status, _ in ended):
        finish(operation_id=batch.id, error=ApiError.from_body(ended[0][1]))
    else:
        finish(operation_id=batch.id, result=[batch_item(status, result) for status, result in ended])


def batch_item(status: int, body: Any) -> dict[str, Any]:
    """Return the answer to one request as an item of its batch's answer."""
    return {"Signature" if status == HTTPStatus.OK else "Error": body}


def end_overdue(operation_id: UUID | None = None) -> int:
    """End the overdue calls whose work needs no protocol session, or only this one with its task. Return their number.

    `abandoned.end_abandoned_calls` ends those whose work has not begun.
    """
    overdue = Operation.objects.filter(state=State.PENDING, session=None, parts=None, deadline__lt=Now())
    overdue = overdue.filter(with_peers=False).exclude(task="", arguments={}, parent=None)
    if operation_id is not None:
        overdue = overdue.filter(id=operation_id).exclude(task="")
    undone = ApiError("not_ready", "no worker of this vertex finished the request in time: retry it")
    # A call with arguments and no task, such as `agree`, has stored an order that outlasts it.
    ordered = ApiError(
        "executor_result", "the request did not finish in time, but is still in progress", code=ErrorCode.IN_PROGRESS
    )
    finished = 0
    for operation in overdue.only("task", "arguments"):
        if finish(operation_id=operation.id, error=ordered if operation.arguments and not operation.task else undone):
            finished += 1
    return finished


def find_lost_calls(**which: Any) -> list[Operation]:
    """Return the oldest pending calls whose task was sent some time ago and may be lost.

    Keyword arguments filter the calls, as in Django's `filter`.
    """
    now = clock.now()
    sent = now - timedelta(seconds=max(1.0, settings.VERTEX_SWEEP))
    pending = Operation.objects.filter(state=State.PENDING, session=None, created_at__lt=sent, deadline__gt=now)
    return list(pending.filter(**which).order_by("created_at")[:MAX_AGAIN])
