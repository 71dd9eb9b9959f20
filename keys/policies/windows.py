"""The minutes of the week in which a rule `time_window` lets calls pass."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from functools import reduce
from operator import and_, or_
from typing import Any
from zoneinfo import ZoneInfo

WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_DAY = 24 * 60
_WEEK = 7 * _DAY


def is_open(window: Mapping[str, Any], now: datetime) -> bool:
    """Return whether a time is inside a window. A window over midnight belongs to the weekday on which it begins."""
    local = now.astimezone(ZoneInfo(window["timezone"]))
    return bool(_open_minutes(window) >> (local.weekday() * _DAY + local.hour * 60 + local.minute) & 1)


def overlap(windows: Sequence[Mapping[str, Any]], now: datetime) -> bool:
    """Return whether all windows are open at once at some time of the next year, in summer or in winter."""
    minutes, zones = list(map(_open_minutes, windows)), [ZoneInfo(window["timezone"]) for window in windows]
    days = (now + timedelta(days=day) for day in range(0, 366, 3))
    seasons = {tuple(_offset(day, zone) for zone in zones) for day in days}
    return any(
        reduce(and_, (_later(minute, -offset) for minute, offset in zip(minutes, offsets, strict=True)))
        for offsets in seasons
    )


def _open_minutes(window: Mapping[str, Any]) -> int:
    """Return a bit for each minute of the week that is set if the window is open. Bit 0 is Monday 00:00, local time."""
    begin, end = (int(window[name][:2]) * 60 + int(window[name][3:]) for name in ("begin", "end"))
    length = end - begin if begin <= end else end - begin + _DAY
    starts = (number * _DAY + begin for number, day in enumerate(WEEKDAYS) if day in window["weekdays"])
    return reduce(or_, (_later((1 << length) - 1, start) for start in starts), 0)


def _later(bits: int, minutes: int) -> int:
    """Move the bits of a week. Those that pass the end of Sunday come to Monday."""
    moved = bits << minutes % _WEEK
    return (moved | moved >> _WEEK) & ((1 << _WEEK) - 1)


def _offset(time: datetime, zone: ZoneInfo) -> int:
    return (time.astimezone(zone).utcoffset() or timedelta()) // timedelta(minutes=1)
