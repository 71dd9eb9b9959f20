"""The reader of files that people save.

Editors and shells add byte-order marks, CRLF, blank lines and spaces, and PowerShell writes UTF-16. None of these
changes what a file means. Each function raises InputError with the file's name and the cause.

`json.detect_encoding`, with which `json.loads` reads bytes, chooses the encoding. It follows a byte-order mark, and
otherwise means UTF-8 unless one of the first two bytes is NUL (RFC 4627, section 3). Unlike `webencodings`, it adds no
dependency to the client, or to the copy of `audit.verify` that auditors run.
"""

import io
import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from vertex_input.errors import InputError
from vertex_input.values import unquoted

MAX_FILE = 4 << 20  # bytes of a file that is read whole
MAX_LINE = 16 << 20  # characters of one line
_CTRL_Z = "\x1a"  # `copy a+b` on Windows ends a file with it
_NOT_TEXT = re.compile(r"[\0\ud800-\udfff]")  # a surrogate stands for a byte that is not UTF-8


def read_bytes(path: Path, limit: int = MAX_FILE) -> bytes:
    """Return a file's bytes unchanged. A file of more than `limit` bytes is refused without being read whole."""
    with _opened(path) as file:
        data = file.read(limit + 1)
    if len(data) > limit:
        raise InputError(f"{path} is larger than the limit of {limit:,} bytes")
    return data


def read_text(path: Path, limit: int = MAX_FILE) -> str:
    """Return a file's text without a byte-order mark, and with LF at the ends of lines."""
    return decode(read_bytes(path, limit), str(path))


def read_value(path: Path) -> str:
    """Return the one value in a file, such as a token, without white space and quotes around it."""
    value = unquoted(read_text(path))
    if not value:
        raise InputError(f"{path} is empty: write the value into it")
    if "\n" in value:
        raise InputError(f"{path} has several lines: keep only the value")
    return value


def read_lines(path: Path, limit: int = MAX_LINE) -> Iterator[tuple[int, str]]:
    """Yield the number (from 1) and the trimmed text of each line that is not blank. The file may have any size."""
    with _opened(path) as file:
        yield from lines_of(file, str(path), limit)


def lines_of(file: io.BufferedReader, name: str, limit: int = MAX_LINE) -> Iterator[tuple[int, str]]:
    """Yield the lines of an open file, like `read_lines`. `name` names it in errors."""
    with _as_text(file, name) as text:
        for number, line in enumerate(iter(lambda: text.readline(limit + 1), ""), 1):
            if len(line.removesuffix("\n")) > limit:
                raise InputError(f"{name}, line {number} is longer than the limit of {limit:,} characters")
            _check_text(line, name, number)
            # Files that were joined with `cat` have a mark at the start of each part.
            if line := line.removeprefix("\ufeff").strip():
                yield number, line


def decode(data: bytes, name: str, *, is_exact: bool = False) -> str:
    """Return the text of saved bytes, like `read_text`. `name` names them in errors.

    With `is_exact`, Ctrl-Z is kept instead of refused, because stored data may depend on each character.
    """
    with _as_text(io.BufferedReader(io.BytesIO(data)), name) as file:
        text = file.read()
    _check_text(text.replace(_CTRL_Z, "") if is_exact else text, name, 1)
    return text


@contextmanager
def _as_text(file: io.BufferedReader, name: str) -> Iterator[io.TextIOWrapper]:
    """Decode a file, and close it afterwards. The caller must pass all that it reads to `_check_text`.

    Strict decoding would fail for a whole buffer, so a bad byte could hide a forgery in the lines before it.
    """
    try:
        with io.TextIOWrapper(file, json.detect_encoding(file.peek(4)), "surrogateescape") as text:
            yield text
    except UnicodeError:
        raise InputError(f"{name} is not text, or is damaged UTF-16: save it as UTF-8") from None


@contextmanager
def _opened(path: Path) -> Iterator[io.BufferedReader]:
    try:
        with path.open("rb") as file:
            yield file
    except OSError as error:
        raise InputError(f"{path} can't be read: {error.strerror}") from error


def _check_text(text: str, name: str, first_line: int) -> None:
    if found := _NOT_TEXT.search(text):
        line = first_line + text.count("\n", 0, found.start())
        raise InputError(f"{name}, line {line} is not UTF-8 text: save the file as UTF-8")
    if (position := text.find(_CTRL_Z)) >= 0:
        line = first_line + text.count("\n", 0, position)
        raise InputError(f"{name}, line {line} has an invisible Ctrl-Z: remove it, or join files with `copy /b`")
