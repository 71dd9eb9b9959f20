"""The input of a command: a saved file, a pipe, or standard input, whose name is `-`.

Each function raises InputError with the input's name and the cause.
"""

import io
import json
import shutil
import sys
import weakref
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, BinaryIO

from vertex_input import files
from vertex_input.errors import InputError

STANDARD_INPUT = Path("-")
MAX_PIPED = 1 << 30  # bytes of a pipe that is read line by line
_CHUNK = 1 << 20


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
        raise InputError(f"{name} is not valid JSON: {error}") from None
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


def not_json(name: str, number: int) -> str:
    """Return the message about a line that is not JSON, with the likely causes."""
    causes = "it contains another program's output, or was wrapped or truncated"
    return f"{name}, line {number} is not JSON: probably {causes}"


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
