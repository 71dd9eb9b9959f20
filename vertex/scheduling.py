"""Backoff formulas, and the query that claims due rows for a periodic job."""

from datetime import timedelta
from typing import Any, TypeVar

from django.db import transaction
from django.db.models import DurationField, Expression, ExpressionWrapper, Q, QuerySet
from django.db.models.functions import Greatest, Least, Now

Duration = TypeVar("Duration", float, timedelta)
_MAX_EXPONENT = 16  # prevents an overflow; every backoff reaches its limit sooner


def exponential_backoff(retries: int, first: Duration, longest: Duration, *, factor: float = 2.0) -> Duration:
    """Return a pause that starts at `first` and is multiplied by `factor` with each retry, up to `longest`."""
    return min(longest, first * factor ** min(retries, _MAX_EXPONENT))


def age_backoff(scaled_age: Duration, shortest: Duration, longest: Duration) -> Duration:
    """Return a pause that grows with the time already waited, such as `age / 4`. It needs no stored retry count."""
    return min(longest, max(shortest, scaled_age))


def age_backoff_expression(scaled_age: Expression, shortest: timedelta, longest: timedelta) -> Expression:
    """Return `age_backoff` as a database expression."""
    return Least(longest, Greatest(shortest, ExpressionWrapper(scaled_age, DurationField())))


def claim_due(
    rows: QuerySet[Any], *fields: str, limit: int, longest: timedelta | None = None, **changes: object
) -> list[tuple[Any, ...]]:
    """Apply `changes` to the rows whose `due_at` passed longest ago, and return their `fields`.

    `changes` must postpone or clear `due_at`, so that a row is claimed again only if its task is lost or wants a retry.
    Rows that another transaction has locked are skipped, so this never waits. If no pause exceeds `longest`, a row that
    is due still later shows that the clock was set back, and is due now.
    """
    is_due = Q(due_at__lte=Now())
    due = rows.filter(is_due if longest is None else is_due | Q(due_at__gt=Now() + longest))
    if not due.exists():  # saves an idle vertex the transaction
        return []
    with transaction.atomic():
        locked = due.order_by("due_at").select_for_update(skip_locked=True, no_key=True)
        claimed = list(locked.values_list("pk", *fields)[:limit])
        rows.filter(pk__in=[row[0] for row in claimed]).update(**changes)
    return [row[1:] for row in claimed]
