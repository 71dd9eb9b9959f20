"""The ends of a period, as people type them and programs print them. They are in UTC, unless they name an offset."""

import re
from datetime import UTC, datetime, timedelta

_MONTHS = ("JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC")
_WEEKDAY = r"(?:(?:MON|TUE|WED|THU|FRI|SAT|SUN),? )?"
_YEAR, _MONTH, _DAY = r"(?P<year>\d{4})", f"(?P<month>{'|'.join(_MONTHS)})", r"(?P<day>\d\d?)"
_SECOND = r"(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?"
_CLOCK = rf"(?P<hour>\d\d?):(?P<minute>\d\d)(?::{_SECOND})?(?: (?P<half>AM|PM))?"
# A zone's name is ambiguous, so it may only follow its offset, as in Go and Java.
_OFFSET = r"(?P<offset>[+-]\d\d(?::?[0-5]\d)?)(?: [A-Z]{3,5}| [+-]\d{2,4}|\[[\w/+-]+\])?"
_ZONE = rf"(?: ?(?:Z|Z\[UTC\]|UTC|GMT|{_OFFSET}))?"
_FORMS = (
    rf"{_WEEKDAY}{_YEAR}-(?P<month>\d\d)-(?P<day>\d\d)(?:(?:T|,? ){_CLOCK}|(?!-\d\d$)){_ZONE}",  # RFC 3339, SQL
    rf"{_YEAR}(?P<month>\d\d)(?P<day>\d\d)T(?P<hour>\d\d)(?P<minute>\d\d)(?:{_SECOND})?{_ZONE}",  # ISO 8601, basic
    rf"{_WEEKDAY}{_DAY} {_MONTH} {_YEAR} {_CLOCK}{_ZONE}",  # mail, HTTP
    rf"{_WEEKDAY}{_MONTH} {_DAY} {_CLOCK}{_ZONE} {_YEAR}",  # date
    rf"{_WEEKDAY}{_MONTH} {_DAY} {_YEAR} {_CLOCK} GMT(?P<offset>[+-]\d\d[0-5]\d)(?: \([^()]+\))?",  # JavaScript
    rf"{_WEEKDAY}{_MONTH} {_DAY} {_CLOCK} {_YEAR}{_ZONE}",  # git, OpenSSL
)
_LENGTHS = {
    "fraction": timedelta(microseconds=1),
    "second": timedelta(seconds=1),
    "minute": timedelta(minutes=1),
    "day": timedelta(days=1),
}


def span_of(text: str) -> tuple[datetime, datetime]:
    """Return the first moment of a day, minute, second or microsecond, and the first moment after it.

    Raise ValueError unless the text has one of `_FORMS`, such as `2026-01-31` or `2026-01-31T14:05:09+01:00`.
    """
    text = " ".join(text.upper().split())
    found = next(filter(None, (re.fullmatch(form, text, re.ASCII) for form in _FORMS)), None)
    if found is None:
        raise ValueError("not a time")
    parts = found.groupdict("0") | {"offset": found["offset"] or "Z"}
    if parts["month"] in _MONTHS:
        parts["month"] = str(_MONTHS.index(parts["month"]) + 1)
    if half := found.groupdict().get("half"):
        if not 1 <= int(parts["hour"]) <= 12:
            raise ValueError("not a time")
        parts["hour"] = str(int(parts["hour"]) % 12 + (12 if half == "PM" else 0))
    standard = "{year}-{month:0>2}-{day:0>2}T{hour:0>2}:{minute:0>2}:{second:0>2}.{fraction}{offset}".format_map(parts)
    try:
        start = datetime.fromisoformat(standard).astimezone(UTC)
        return start, start + next(length for part, length in _LENGTHS.items() if found[part])
    except OverflowError as error:
        raise ValueError("not a time") from error
