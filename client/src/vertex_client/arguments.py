"""Readers of the values that programs, configurations and the command line pass to the client.

Values often come from the environment, so text is read like a setting: "false" is off. Each function takes the
value's name for its InputError, which is a ValueError.
"""

from collections.abc import Callable
from numbers import Real
from os import PathLike
from pathlib import Path
from typing import TypeVar

from vertex_input import values
from vertex_input.errors import InputError

T = TypeVar("T")

MAX_DIGITS = 18


def switch(name: str, given: object) -> bool:
    """Return whether a value means on. None means off."""
    return False if given is None else _read(name, values.switch, given)


def seconds(name: str, given: object) -> float:
    """Return the seconds in a number, or in a text such as `30` or `2min`."""
    if isinstance(given, Real) and not isinstance(given, bool) and float(given) >= 0:
        return float(given)
    return _read(name, values.duration, given)


def count(name: str, given: object) -> int:
    """Return a whole number that is not negative."""
    digits = values.unquoted(str(given))
    if not (digits.isascii() and digits.isdigit()) or len(digits) > MAX_DIGITS:
        raise InputError(f"{name} must be a whole number, 0 or more")
    return int(digits)


def file(name: str, given: object) -> Path:
    """Return the path of a file. `~` stands for the home directory."""
    if not isinstance(given, str | PathLike) or not str(given).strip() or "\0" in str(given):
        raise InputError(f"{name} must be the name of a file")
    path = Path(given.strip() if isinstance(given, str) else given)
    return path.expanduser() if path.parts[:1] == ("~",) else path


def _read(name: str, reader: Callable[[str], T], given: object) -> T:
    try:
        return reader(str(given))
    except InputError as error:
        raise InputError(f"{name} {error}") from None
