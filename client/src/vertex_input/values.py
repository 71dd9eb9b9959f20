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


def unquoted(text: str) -> str:
    """Return the text without white space and one pair of quotes around it."""
    text = text.strip().removeprefix("\ufeff").strip()
    if len(text) > 1 and text[0] == text[-1] and text[0] in "'\"":
        return text[1:-1].strip()
    return text


def switch(text: str) -> bool:
    """Return whether the text means on. A word that means neither on nor off is refused."""
    word = unquoted(text).lower()
    if word not in ON + OFF:
        raise InputError("must be 1 (also true, yes, on) or 0 (also false, no, off)")
    return word in ON


def duration(text: str) -> float:
    """Return the seconds in a text such as `90`, `1.5s`, `500ms`, `2 min`, `24h` or `7d`."""
    found = re.fullmatch(r"([0-9]{1,12}(?:\.[0-9]{1,9})?) *([A-Za-z]*)", unquoted(text))
    # A capital M can mean months.
    if not found or found[2] == "M" or found[2].lower() not in UNITS:
        raise InputError("must be a number of seconds, or a number with one of the units ms, s, min, h, d and w")
    return float(Decimal(found[1]) * UNITS[found[2].lower()])


def items(text: str) -> list[str]:
    """Return the items of a list that commas or white space separate."""
    return [unquoted(item) for item in re.split(r"[,\s]+", text) if item]
