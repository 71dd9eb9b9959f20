"""The days and times that people type as the ends of a period. They are in UTC, unless they name an offset."""

import re
from datetime import UTC, datetime, timedelta

_TIME = re.compile(
    r"(?P<day>\d{4}-\d\d-\d\d)"
    r"(?:(?:T| +)(?P<minute>\d\d?:\d\d)(?P<second>:\d\d(?P<fraction>\.\d{1,6})?)?)?"
    r" *(?:Z|UTC|(?P<offset>[+-]\d\d:?\d\d))?",
    re.ASCII,
)


def span_of(text: str) -> tuple[datetime, datetime]:
    """Return the first moment of a day, minute or second, and the first moment after it.

    Raise ValueError unless the text is like `2026-01-31`, `2026-01-31 14:05` or `2026-01-31T14:05:09+01:00`.
    """
    found = _TIME.fullmatch(text.upper())
    if found is None:
        raise ValueError("not a time")
    clock = f"{found['minute'] or '00:00':0>5}{found['second'] or ''}"
    lengths = {"fraction": {"microseconds": 1}, "second": {"seconds": 1}, "minute": {"minutes": 1}, "day": {"days": 1}}
    length = next(timedelta(**length) for part, length in lengths.items() if found[part])
    try:
        start = datetime.fromisoformat(f"{found['day']}T{clock}{found['offset'] or 'Z'}").astimezone(UTC)
        return start, start + length
    except OverflowError as error:
        raise ValueError("not a time") from error
