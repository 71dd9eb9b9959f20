"""Backoff formulas, the query that claims due rows for a periodic job, and the lanes in which its work takes turns."""

from collections import deque
from collections.abc import Callable, Hashable
from datetime import timedelta
from threading import Lock
from typing import Any, TypeVar, TypeVarTuple

from django.db import transaction
from django.db.models import DurationField, Expression, ExpressionWrapper, Q, QuerySet
from django.db.models.functions import Greatest, Least, Now

Duration = TypeVar("Duration", float, timedelta)
Args = TypeVarTuple("Args")
MAX_WAITING = 32  # calls in one lane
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


class Lanes:
    """The periodic work of a process. Each lane occupies at most one thread, so the others stay free for requests.

    A call may be dropped, so use this only for work that a sweep or a peer repeats.
    """

    def __init__(self) -> None:
        self._lock = Lock()
        self._waiting: dict[Hashable, deque[tuple[Callable[..., object], tuple[Any, ...]]]] = {}  # of the busy lanes

    def run(self, lane: Hashable, function: Callable[[*Args], object], *args: *Args) -> None:
        """Call a function now, or leave the call to the thread that is working in this lane.

        An equal call waits only once, and a full lane drops its oldest call. An error drops all that wait.
        """
        with self._lock:
            is_busy = lane in self._waiting
            waiting = self._waiting.setdefault(lane, deque(maxlen=MAX_WAITING))
            if (function, args) not in waiting:
                waiting.append((function, args))
        if not is_busy:
            self._work(lane)

    def _work(self, lane: Hashable) -> None:
        while True:
            with self._lock:
                if not self._waiting[lane]:
                    del self._waiting[lane]
                    return
                function, args = self._waiting[lane].popleft()
            try:
                function(*args)
            except BaseException:
                with self._lock:
                    del self._waiting[lane]
                raise


lanes = Lanes()
