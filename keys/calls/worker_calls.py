"""Calls whose work is one task of a worker.

The task gets only the call's id, and reads the rest from the call's row. So the task can be sent again if a worker or
the broker has lost it.
"""

from typing import Any
from uuid import UUID

from django.db import transaction

from keys.calls import abandoned, operations
from keys.models import Operation
from vertex.celery import Task, app


def send_to_worker(operation: Operation, *, task: Task[str], arguments: dict[str, Any]) -> None:
    """Have a worker do the work of a pending call, once the current transaction is committed.

    ``arguments`` (JSON) are stored until the call has ended, so a secret in them must be sealed. Raises ApiError
    `not_ready` if the call has ended.
    """
    with transaction.atomic():
        abandoned.require_pending(operation)
        Operation.objects.filter(id=operation.id).update(task=task.name, arguments=arguments)
        transaction.on_commit(lambda: queue_task(operation.id, task.name), robust=True)  # the sweep sends it again


def find_pending(operation_id: str) -> Operation | None:
    """Return the call for which a worker got a task, or None if the call has ended."""
    calls = Operation.objects.select_related("user")
    return calls.filter(id=UUID(operation_id), state=Operation.State.PENDING).first()


def lock_pending(operation_id: UUID) -> bool:
    """Lock a pending call's row for this transaction.

    Return False if the call has ended or another worker has locked its row.
    """
    calls = Operation.objects.select_for_update(of=("self",), skip_locked=True)
    return calls.filter(id=operation_id, state=Operation.State.PENDING).first() is not None


def requeue_lost_calls() -> int:
    """Send the task of each pending call again if it may be lost. Return the number of tasks."""
    lost = operations.find_lost_calls(task__gt="")
    for operation in lost:
        queue_task(operation.id, operation.task)
    return len(lost)


def queue_task(operation_id: UUID, task: str) -> None:
    """Send the task that does a call's work, by the name that the call's row stores."""
    app.send_task(task, args=[str(operation_id)], queue="life")
