"""The SQL about the rows of calls."""

import json
from collections.abc import Collection, Sequence
from typing import Any, NamedTuple
from uuid import UUID

from keys.models import Operation
from vertex.postgres.rows import execute, fetch, fetch_each, insert, insert_if_new


class OperationEnd(NamedTuple):
    """The end of an operation. With `free_key`, its Idempotency-Key is deleted."""

    id: UUID
    state: Operation.State
    status: int
    result: Any
    free_key: bool


class Ended(NamedTuple):
    """An operation that has just ended. `batch_id` is None unless it is a part of a batch."""

    batch_id: UUID | None


def insert_operation_later(operation: Operation) -> None:
    """Insert an operation together with the transaction's next statement."""
    insert(operation)


def insert_operation_if_new(operation: Operation) -> bool:
    """Insert an operation unless its caller has used its Idempotency-Key. Return whether it was inserted."""
    return insert_if_new(operation)


def lock_operation(operation_id: UUID) -> None:
    """Lock an operation's row until the commit, if it exists."""
    execute("SELECT FROM keys_operation WHERE id = %s FOR UPDATE", [operation_id])


def lock_if_pending(operation_id: UUID) -> bool:
    """Lock an operation's row until the commit, if it is pending. Return whether it is."""
    query = "SELECT FROM keys_operation WHERE id = %s AND (state = 'pending') IS TRUE FOR NO KEY UPDATE"
    return bool(execute(query, [operation_id]))


def read_outcome(operation_id: UUID) -> tuple[str, int | None, Any] | None:
    """Return an operation's state, status and result, or None if it was deleted."""
    found = fetch("SELECT state, status, result FROM keys_operation WHERE id = %s", [operation_id])
    return found[0] if found else None


def end_operations(outcomes: Sequence[OperationEnd], even_if_failed: Collection[UUID] = ()) -> list[Ended | None]:
    """Store the outcomes of pending operations and delete their arguments. Return None for each unchanged one."""
    # Without `IS TRUE`, PostgreSQL would look for the row among all pending ones, and not by its id.
    statement = """
        UPDATE keys_operation SET state = %s, status = %s, result = %s, finished_at = statement_timestamp(),
               arguments = '{}', idempotency_key = CASE WHEN %s THEN NULL ELSE idempotency_key END
         WHERE id = %s AND (state = 'pending' OR %s AND state = 'failed') IS TRUE RETURNING parent_id
    """
    values = [
        [end.state.value, end.status, json.dumps(end.result), end.free_key, end.id, end.id in even_if_failed]
        for end in outcomes
    ]
    return [Ended(*found[0]) if found else None for found in fetch_each(statement, values)] if values else []
