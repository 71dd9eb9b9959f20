"""Readers of single values. An error continues a sentence that begins with the value's name: "X must be …"."""

import re
from decimal import Decimal

from vertex_input.errors import InputError

ON = ("1", "true", "yes", "on", "y", "ok")
OFF = ("0", "false", "no", "off", "n")
UNITS = {
    **dict.fromkeys(("ms", "msec", "millisecond", "milliseconds"), Decimal("0.001")),
    **dict.fromkeys(("", "s", "sec", "secs", "second", "seconds"), Decimal(1)),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), Decimal(60)),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), Decimal(3_600)),
    **dict.fromkeys(("d", "day", "days"), Decimal(86_400)),
    **dict.fromkeys(("w", "week", "weeks"), Decimal(7 * 86_400)),
}
BYTES = {"": 1, "b": 1, "kb": 10**3, "mb": 10**6, "gb": 10**9, "tb": 10**12}
BYTES |= {"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40}

_DIGITS = r"[0-9](?:_?[0-9]){0,17}"
_AMOUNT = re.compile(rf"\+?({_DIGITS}(?:\.[0-9]{{0,9}})?|\.[0-9]{{1,9}}) *([A-Za-z]*)")
# In many countries `86.400` is 86400.
_THOUSANDS = re.compile(r"[1-9][0-9]{0,2}\.[0-9]{3}")


def unquoted(text: str) -> str:
    """Return the text without white space and one pair of quotes around it. `'a','b'` has no such pair."""
    text = text.strip().removeprefix("\ufeff").strip()
    if len(text) > 1 and text[0] in "'\"" and text.find(text[0], 1) == len(text) - 1:
        return text[1:-1].strip()
    return text


def switch(text: str) -> bool:
    """Return whether the text means on. A word that means neither on nor off is refused."""
    word = unquoted(text).lower()
    if word not in ON + OFF:
        raise InputError("must be 1 (also true, yes, on) or 0 (also false, no, off)")
    return word in ON


def whole(text: str) -> int:
    """Return the number in a text of at most 18 digits, such as `1000` or `1_000`."""
    text = unquoted(text)
    if not re.fullmatch(rf"\+?{_DIGITS}", text):
        raise InputError("must be a whole number in digits, without a sign, point, comma or unit")
    return int(text)


def duration(text: str) -> float:
    """Return the seconds in a text such as `90`, `1.5s`, `500ms`, `2 min`, `24h` or `7d`."""
    number, unit = _amount(text)
    # A capital M can mean months.
    if number is None or unit == "M" or unit.lower() not in UNITS:
        raise InputError("must be a number of seconds, or a number with one of the units ms, s, min, h, d and w")
    return float(number * UNITS[unit.lower()])


def size(text: str) -> int:
    """Return the bytes in a text such as `65536`, `64KiB` or `1.5 MB`."""
    number, unit = _amount(text)
    if number is None or unit.lower() not in BYTES:
        raise InputError("must be a number of bytes, or a number with one of the units kB, MB, GB, KiB, MiB and GiB")
    count, parts = number.as_integer_ratio()
    total, rest = divmod(count * BYTES[unit.lower()], parts)
    if rest:
        raise InputError("must be a whole number of bytes")
    return total


def items(text: str) -> list[str]:
    """Return the items of a list that commas or white space separate."""
    return [unquoted(item) for item in re.split(r"[,\s]+", unquoted(text)) if item]


def phrases(text: str) -> list[str]:
    """Return the items of a list that commas or line breaks separate. An item can contain spaces."""
    return [item for item in map(unquoted, re.split(r"[,\r\n]", unquoted(text))) if item]


def _amount(text: str) -> tuple[Decimal | None, str]:
    """Split a text into a number and a unit. The number is None if the text has another form."""
    found = _AMOUNT.fullmatch(unquoted(text))
    if not found:
        return None, ""
    if _THOUSANDS.fullmatch(found[1]):
        raise InputError("has a point that could separate thousands or decimals: write it without a point")
    return Decimal(found[1]), found[2]
