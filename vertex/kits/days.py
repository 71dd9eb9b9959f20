"""The days of dated drills, which are counted from 1970-01-01 in UTC."""

from datetime import date, timedelta

from mpc.kit.recovery import DatedDrill

_EPOCH = date(1970, 1, 1)


def days_at(day: date) -> int:
    """Return the number of a day."""
    return (day - _EPOCH).days


def day_of(dated: DatedDrill) -> date:
    """Return the day of a drill."""
    return _EPOCH + timedelta(days=dated.days)
