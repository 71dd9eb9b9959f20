"""The readers of auditors' files: exported event logs, signed heads and public keys.

The log consists of JSON lines: events in order, and signed heads. A head is an event's number and hash, signed by a
vertex. The log can be in several files, such as sealed segments. A segment's first line states its format. Files
without that line have format 1.

A line that is not JSON is probably an accident, so the log is neither intact nor forged. The other lines are still
checked, so that such a line hides no forgery in them.
"""

import json
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import islice
from pathlib import Path
from typing import TypeVar

from vertex_input.errors import InputError
from vertex_input.inputs import Lines, is_json, mail_damage, name_of, not_json, read_input

from audit import chain
from audit.heads import OWN, PREFIX, Head, PublicKey

T = TypeVar("T")
# Upper limit for a line's length in characters. An event has at most 64 KiB of data, besides its other fields.
MAX_LINE = 262_144
SEGMENT_FORMAT = 1
SEGMENT_HEADER = chain.canonical({"format": f"vertex-audit-segment/{SEGMENT_FORMAT}"})
_EVENT = '{"action":'
_SEGMENT = '{"format":"vertex-audit-segment/'
_FORMAT = re.compile(_SEGMENT + '([1-9][0-9]{0,8})"')
_MARKS = (_EVENT, _SEGMENT, f'{PREFIX}"{{\\"format\\":\\"{OWN}')  # a file without any of these is no log


class UnreadableInput(Exception):
    """The error raised if a log, a key or a head can't be read, or has a newer format. The log was not checked."""


def open_parts(paths: Iterable[Path]) -> list[Lines]:
    """Return the files of a log. Raise UnreadableInput if one of them is missing, empty or another kind of file."""
    with _readable():
        parts = [Lines(path, MAX_LINE) for path in paths]
        for part in parts:
            if not part.contains(*_MARKS):
                cause = "is not an exported event log" if next(iter(part), None) else "is empty"
                raise UnreadableInput(f"{part.name} {cause}: pass a segment or the output of audit_export")
    return parts


def heads_in(parts: Iterable[Lines]) -> tuple[Head, ...]:
    """Return the signed heads in a log. After a bad line, skip the rest of the file. `Events` reports this line."""
    heads: list[Head] = []
    for part in parts:
        with suppress(ValueError, UnreadableInput):
            lines = ((n, line) for n, line in _lines(part) if line.startswith(PREFIX) and is_json(line))
            heads.extend(_parse(n, line, Head.from_line) for n, line in lines)
    return tuple(heads)


class Events:
    """The events in the files of a log that begins after event number `after`.

    Lines that are not JSON are skipped, and `damage` describes the first. Iteration raises Broken for other bad lines.
    It raises UnreadableInput for a newer format, and if events may be in the skipped lines.
    """

    def __init__(self, parts: Iterable[Lines], after: int) -> None:
        self.damage = ""
        self._parts, self._last = parts, after
        self._skipped = False  # whether a line was skipped since the last event

    def __iter__(self) -> Iterator[chain.Entry]:
        rest: tuple[int, bytes] | None = None  # the end of the chain that follows lost events
        for entry in self._read():
            if self._skipped and entry.seq > self._last + 1:
                rest = entry.seq - 1, entry.previous
            if rest is None:
                yield entry
            else:
                rest = chain.verify([entry], after=rest)
            self._last, self._skipped = entry.seq, False
        if rest is not None or self._skipped:
            self.refuse_damage()

    def refuse_damage(self) -> None:
        """Raise UnreadableInput if a line was skipped."""
        if self.damage:
            raise UnreadableInput(f"{self.damage}. The log was NOT verified: get a new copy")

    def _read(self) -> Iterator[chain.Entry]:
        for part in self._parts:
            try:
                yield from self._entries(part)
            except InputError as error:
                self._skip(str(error))
            except ValueError as error:
                raise chain.Broken(self._last + 1, f"can't be read: {error}, in {part.name}") from error

    def _entries(self, part: Lines) -> Iterator[chain.Entry]:
        for number, line in _lines(part):
            try:
                if line.startswith(PREFIX):
                    _parse(number, line, Head.from_line)
                else:
                    yield _parse(number, line, chain.Entry.from_line)
            except ValueError:
                if is_json(line):
                    raise
                self._skip(self.damage or not_json(part, number))

    def _skip(self, damage: str) -> None:
        self.damage, self._skipped = self.damage or damage, True


def read_heads(path: Path) -> tuple[Head, ...]:
    """Return all signed heads in a file. Raise UnreadableInput if a line can't be read or if there is no head.

    The file can contain a peer's output of `vertex audit_heads`, answers of `GET /audit/head`, or an exported log.
    """
    with _readable(f"{name_of(path)}: "):
        lines = Lines(path, MAX_LINE)
        with _naming_mail_damage(line for _, line in lines):
            heads = tuple(_heads(_lines(lines)))
    if not heads:
        raise UnreadableInput(f"{name_of(path)}: the file contains no signed head")
    return heads


def read_key(path: Path) -> PublicKey:
    """Return the public key in a PEM file. Raise UnreadableInput if there is no P-256 key in it."""
    with _readable(f"{name_of(path)}: "):
        lines = list(filter(None, map(str.strip, read_input(path).splitlines())))
        with _naming_mail_damage(lines):
            return PublicKey.from_pem("\n".join(lines).encode())


def _heads(lines: Iterator[tuple[int, str]]) -> Iterator[Head]:
    for number, line in lines:
        if line.startswith(PREFIX):
            yield _parse(number, line, Head.from_line)
        elif not line.startswith(_EVENT):
            text = line  # `jq` spreads an answer over several lines
            while text[0] == "{" and text[-1] != "}" and len(text) < MAX_LINE and (more := next(lines, None)):
                text += more[1]
            yield from _parse(number, text, _answers)


def _answers(text: str) -> list[Head]:
    """Parse answers of `GET /audit/head`. `curl >> file` writes them without line breaks."""
    heads = []
    while text:
        try:
            _, end = json.JSONDecoder().raw_decode(text)
        except (ValueError, RecursionError) as error:
            raise ValueError("not an exported head") from error
        heads.append(Head.from_answer(text[:end]))
        text = text[end:].lstrip()
    return heads


def _parse(number: int, line: str, parse: Callable[[str], T]) -> T:
    """Parse a line. Raise ValueError, which names the line's number."""
    if not line.isascii():
        raise ValueError(f"line {number}: not ASCII text")
    try:
        return parse(line)
    except ValueError as error:
        raise ValueError(f"line {number}: {error}") from error


def _lines(part: Lines) -> Iterator[tuple[int, str]]:
    """Yield each line's number and text. Skip blank lines, and the line that states the format.

    Raise UnreadableInput for a newer format.
    """
    for number, line in part:
        stated = _FORMAT.match(line)  # in any line, because files may have been joined
        if stated and int(stated[1]) > SEGMENT_FORMAT:
            known = f"this release reads format {SEGMENT_FORMAT}"
            raise UnreadableInput(f"{part.name} has format {stated[1]}, and {known}: upgrade Vertex")
        if line != SEGMENT_HEADER:
            yield number, line


@contextmanager
def _naming_mail_damage(lines: Iterable[str]) -> Iterator[None]:
    """Replace a ValueError's message if the first lines show that mail or chat has changed the file."""
    try:
        yield
    except ValueError as error:
        if cause := mail_damage(islice(lines, 100)):
            raise ValueError(cause) from error
        raise


@contextmanager
def _readable(place: str = "") -> Iterator[None]:
    """Turn a ValueError into UnreadableInput. An InputError names its place already."""
    try:
        yield
    except ValueError as error:
        raise UnreadableInput(str(error) if isinstance(error, InputError) else f"{place}{error}") from error
