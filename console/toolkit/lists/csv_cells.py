"""The cells of CSV files, in forms that a spreadsheet reads as what they are: text, numbers or times."""

import re
from datetime import UTC, datetime
from decimal import Decimal
from typing import Self

from audit.names import uuids_in

_EXACT_DIGITS = 15  # spreadsheets round longer numbers
_SIGNS = "=+\\-@\uff1d\uff0b\uff0d\uff20"  # these begin a formula, also in their full-width forms
# Where lists are separated by semicolons, a spreadsheet also begins a cell after a semicolon or a line break.
_FORMULA = re.compile(rf"^(?=['\t\r\n]|\s*[{_SIGNS}])|(?<=[;\t\r\n])(?='|[ \"]*[{_SIGNS}])")
_CONSTANT = re.compile(r"true|false|wahr|falsch|vrai|faux|verdadei?ro|vero|falso|(on)?waar|#n/a|#[\w/]+[!?]")
_LETTER = re.compile(r"[^\W\d]|\n")  # several lines are text too
# The letters that a number, a time or an amount of money can have. Months are in English and German.
_NOTATION = re.compile(
    r"(?<=[\d., ])[et] ?(?=[+-]?\d)|(?<![^\W\d])"
    r"(jan(uary?)?|feb(ruary?)?|mar(ch)?|märz?|mrz|apr(il)?|ma[iy]|jun[ei]?|jul[iy]?|aug(ust)?|sept?(ember)?"
    r"|o[ck]t(ober)?|nov(ember)?|de[cz](ember)?|(mon|tues?|wed(nes)?|thu(rs)?|fri|sat(ur)?|sun)(day)?"
    r"|[ap]m|usd|eur|gbp|chf|kr|zł|r\$)(?![^\W\d])"
)


class Amount(Decimal):
    """An exact number that is written without a decimal separator, such as `15E-1`.

    With a decimal comma, a spreadsheet would read `0.001` as 1, and `1.5` as text or a date.
    """

    @classmethod
    def of(cls, units: int, decimals: int) -> Self:
        """Return the number of whole coins or tokens for an amount of smallest units."""
        while decimals and units % 10 == 0:
            units, decimals = units // 10, decimals - 1
        return cls(f"{units}E-{decimals}")

    def __str__(self) -> str:
        _, digits, exponent = self.as_tuple()
        return "".join(map(str, digits)) + (f"E{exponent}" if exponent else "")


class SheetTime(str):
    """A time in UTC without the `Z`, with which a spreadsheet would read it as text."""

    @classmethod
    def of(cls, time: datetime | None) -> Self:
        """Return the cell for a time, which is empty for None."""
        return cls(f"{time.astimezone(UTC):%Y-%m-%dT%H:%M:%S}" if time else "")


def cell(value: object) -> str | Amount:
    """Return a value's cell. An apostrophe precedes what a spreadsheet would compute, convert or round."""
    match value:
        case None:
            return ""
        case Amount() | SheetTime():
            return value
        case datetime():
            return f"{SheetTime.of(value)}Z"
        case int() if 0 <= value < 10**_EXACT_DIGITS:
            return str(value)
    text = value.hex() if isinstance(value, bytes | memoryview) else str(value)
    escaped = _FORMULA.sub("'", text)
    return f"'{escaped}" if not escaped.startswith("'") and _looks_like_value(text.strip().lower()) else escaped


def _looks_like_value(text: str) -> bool:
    """Return whether a spreadsheet could read a text as a number, a time, a truth value or an error."""
    if _CONSTANT.fullmatch(text):
        return True
    end = 0
    while letter := _LETTER.search(text, end):  # most texts fail at their first letter
        if (notation := _NOTATION.match(text, letter.start())) is None:
            return False
        end = notation.end()
    return any(map(str.isdecimal, text)) and not uuids_in([text])
