"""The input of a command: a saved file, a pipe, or standard input, whose name is `-`.

Each function raises InputError with the input's name and the cause.
"""

import io
import json
import re
import shutil
import sys
import weakref
from collections.abc import Iterable, Iterator
from contextlib import nullcontext, suppress
from itertools import dropwhile, islice, pairwise
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, BinaryIO

from vertex_input import files
from vertex_input.errors import InputError

STANDARD_INPUT = Path("-")
MAX_PIPED = 1 << 30  # bytes of a pipe that is read line by line
_CHUNK = 1 << 20
_NARROWEST = 60  # columns at which a mail program wraps
_HEX = re.compile("[0-9a-f]+")


def name_of(path: Path) -> str:
    """Return the name of an input for messages."""
    return "standard input" if path == STANDARD_INPUT else str(path)


def read_input(path: Path, limit: int = files.MAX_FILE) -> str:
    """Return the text of an input, like `files.read_text`. An empty input is refused."""
    if path == STANDARD_INPUT:
        data = _standard_input().read(limit + 1)
        if len(data) > limit:
            raise InputError(f"standard input is larger than the limit of {limit:,} bytes")
    else:
        data = files.read_bytes(path, limit)
    text = files.decode(data, name_of(path))
    if not text.strip():
        raise InputError(f"{name_of(path)} is empty")
    return text


def parse_json(text: str, name: str) -> Any:
    """Return the value of a JSON text. An object that has a field twice is refused."""

    def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        fields: dict[str, Any] = {}
        for field, value in pairs:
            if field in fields:
                raise ValueError(f"an object has the field {field[:40]!a} twice")
            fields[field] = value
        return fields

    try:
        return json.loads(text, object_pairs_hook=unique)
    except ValueError as error:
        hint = f". It looks as if {cause}" if (cause := mail_damage(text.splitlines())) else ""
        raise InputError(f"{name} is not valid JSON: {error}{hint}") from None
    except RecursionError:
        raise InputError(f"{name} is nested too deeply") from None


def is_json(line: str) -> bool:
    """Return whether a line is a JSON object or array. A piece of a wrapped line can be a number or a string."""
    try:
        return isinstance(json.loads(line), dict | list)
    except json.JSONDecodeError:
        return False
    except (ValueError, RecursionError):  # a huge number or deep nesting, which no accident makes
        return True


def not_json(lines: "Lines", number: int) -> str:
    """Return the message about a line that is not JSON, with its cause or the likely ones."""
    start = f"{lines.name}, line {number} is not JSON"
    with suppress(InputError):
        rest = [line for _, line in islice(dropwhile(lambda each: each[0] < number, lines), 2)]
        if cause := mail_damage(rest):
            return f"{start}: {cause}"
        if "}{" in rest[0] and is_json(f"[{rest[0].replace('}{', '},{')}]"):
            return f"{start}: two files were joined without a line break, so pass them separately"
    return f"{start}: probably it contains another program's output, or was wrapped or truncated"


def mail_damage(lines: Iterable[str]) -> str | None:
    """Return what mail or chat has done to the lines of a file that can't be read, and the remedy, or None."""
    lines = list(filter(None, map(str.strip, lines)))
    if any(line.startswith(">") for line in lines):
        cause = "its lines are quoted with `>`"
    elif any(line.startswith("```") for line in lines):
        cause = "it is inside a code fence (```)"
    elif any(_is_cut_in_text(*pair) for pair in pairwise(lines)) or _is_cut_in_hex(lines):
        cause = "its lines were wrapped"
    else:
        return None
    return f"{cause}, probably by mail or chat. Have the original sent as an attachment"


def _is_cut_in_text(line: str, following: str) -> bool:
    """Return whether a line of JSON ends inside a string, or has the same length as the next piece of it."""
    is_open = re.sub(r"\\.", "", line).count('"') % 2 == 1
    is_as_long = line.startswith("{") and len(line) == len(following) and not line.endswith("}")
    return len(line) >= _NARROWEST and (is_open or is_as_long) and not is_json(following)


def _is_cut_in_hex(lines: list[str]) -> bool:
    """Return whether hex begins with two lines of equal length. In a reshare's receipts, the first is much longer."""
    return len(lines) > 1 and _NARROWEST <= len(lines[0]) == len(lines[1]) and bool(_HEX.fullmatch(lines[0]))


class Lines:
    """The lines of an input, which can be read more than once. A pipe is therefore copied to a temporary file.

    Iteration yields what `files.read_lines` yields. `limit` is the length of a line, in characters.
    """

    def __init__(self, path: Path, limit: int = files.MAX_LINE) -> None:
        self.name = name_of(path)
        self._path, self._limit = path, limit
        try:
            if path == STANDARD_INPUT or path.is_fifo():
                self._copy(path)
            self._path.open("rb").close()
        except OSError as error:
            raise self._unreadable(error) from error

    def __iter__(self) -> Iterator[tuple[int, str]]:
        try:
            with self._path.open("rb") as file:
                yield from files.lines_of(file, self.name, self._limit)
        except OSError as error:
            raise self._unreadable(error) from error

    def contains(self, *marks: str) -> bool:
        """Return whether a line has one of these texts. The lines after the first such line are not read."""
        return any(mark in line for _, line in self for mark in marks)

    def _copy(self, path: Path) -> None:
        folder = mkdtemp()
        weakref.finalize(self, shutil.rmtree, folder)
        self._path = Path(folder) / "input"
        with (
            nullcontext(_standard_input()) if path == STANDARD_INPUT else path.open("rb") as pipe,
            self._path.open("wb") as copy,
        ):
            while chunk := pipe.read(_CHUNK):
                if copy.tell() + len(chunk) > MAX_PIPED:
                    raise InputError(f"{self.name} is larger than the limit of {MAX_PIPED:,} bytes: save it as a file")
                copy.write(chunk)

    def _unreadable(self, error: OSError) -> InputError:
        return InputError(f"{self.name} can't be read: {error.strerror}")


def _standard_input() -> BinaryIO:
    if sys.stdin is None:
        raise InputError("standard input is closed")
    if isinstance(sys.stdin, io.StringIO):  # a program that calls the command has replaced it
        return io.BytesIO(sys.stdin.read().encode())
    return sys.stdin.buffer
