"""Backoff formulas."""

from datetime import timedelta
from typing import TypeVar

Duration = TypeVar("Duration", float, timedelta)
_MAX_EXPONENT = 16  # prevents an overflow; every backoff reaches its limit sooner


def exponential_backoff(retries: int, first: Duration, longest: Duration, *, factor: float = 2.0) -> Duration:
    """Return a pause that starts at `first` and is multiplied by `factor` with each retry, up to `longest`."""
    return min(longest, first * factor ** min(retries, _MAX_EXPONENT))


def age_backoff(scaled_age: Duration, shortest: Duration, longest: Duration) -> Duration:
    """Return a pause that grows with the time already waited, such as `age / 4`. It needs no stored retry count."""
    return min(longest, max(shortest, scaled_age))
