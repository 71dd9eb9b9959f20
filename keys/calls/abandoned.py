"""Cleanup of calls whose process died after it had created the call's row and before any work began."""

from datetime import timedelta

from django.conf import settings
from django.db.models import Q
from django.db.models.functions import Now

from keys.calls import operations
from keys.models import Operation
from vertex.errors import ApiError
from vertex.postgres.rows import execute, insert

# A batch gets more time to begin, because its requests may join their rooms one after another.
_BATCH = Q(action__endswith=".batch-sign")
BATCH_PATIENCE = timedelta(minutes=10)


def end_abandoned_calls() -> int:
    """End calls whose process has probably died before any work began. Return the number of ended calls.

    The calls fail with `not_ready`, so that clients can repeat them with the same Idempotency-Key.
    """
    patience = timedelta(seconds=10 * settings.VERTEX_SWEEP + 2 * settings.VERTEX_RULE_TIMEOUT)
    old = (Q(created_at__lt=Now() - patience) & ~_BATCH) | Q(created_at__lt=Now() - BATCH_PATIENCE)
    calls = Operation.objects.filter(old, state=Operation.State.PENDING)
    calls = calls.filter(session=None, parts=None, task="", arguments={})
    return sum(map(operations.fail_if_not_begun, calls.values_list("id", flat=True)[:500]))


def require_pending(operation: Operation) -> None:
    """Store a new call's row. For a row that exists already, raise ApiError `not_ready` if its call has ended.

    Call this in the transaction that starts the call's work. Otherwise a slow process could begin the work of a call
    that `end_abandoned_calls` has ended.
    """
    if operation._state.adding:
        insert(operation)
        return
    pending = "SELECT FROM keys_operation WHERE id = %s AND (state = 'pending') IS TRUE FOR NO KEY UPDATE"
    if not execute(pending, [operation.id]):
        raise ApiError("not_ready", "the call took too long to begin; repeat it", retry_after=1)
