"""The text form of kits and of the other files that custodians exchange (docs/internals/kit-format.md).

A file consists of blocks, so files can be joined. The readers keep one block in memory at a time. They raise InputError
with the file's name, the line and the cause, and never repeat a file's content.

Mail programs and forms wrap, join and quote lines. So white space may be anywhere, or nowhere.
"""

import base64
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from io import StringIO
from pathlib import Path
from typing import Final, NamedTuple

from vertex_input.errors import InputError
from vertex_input.files import read_lines

from mpc.kit.parts import MAX_KIT_BYTES

KIT: Final = "KIT"
DRILL: Final = "DRILL"
CHALLENGE: Final = "CHALLENGE"
PIECE: Final = "PIECE"
SHARE: Final = "SEALED SHARE"
SECRET_KEY: Final = "SECRET KEY"  # noqa: S105 - the name of a kind
MAX_BYTES: Final = {KIT: MAX_KIT_BYTES, DRILL: 1_024, CHALLENGE: 1_024, PIECE: 1_024, SHARE: 4_096, SECRET_KEY: 1_024}

_WIDTH = 76
_REMEDY = "Use another copy. To continue with only the other blocks, copy the file and delete this block from it"
_BEGIN, _END = "-----BEGIN VERTEX {}-----", "-----END VERTEX {}-----"
_QUOTES, _INVISIBLE = re.compile(r"(?:[\s>|]|\\[rn])+"), re.compile("[\u00ad\u200b-\u200f\u2060\ufeff]")
_LONG_DASHES = re.compile("-{0,3}[\u2013\u2014][-\u2013\u2014]*")  # what a word processor makes of five hyphens
_LONGEST_MARK, _LONGEST_NOTES = 128, 1 << 16  # characters, with line breaks


def _wrapped(text: str) -> str:
    """Return the pattern of a text that may have white space before each character. `#` stands for a hex digit."""
    return "".join(r"\s?" + ("[0-9a-f]" if letter == "#" else re.escape(letter)) for letter in text)


_MARK = re.compile(
    rf"-{_wrapped('----')}(?:({_wrapped('BEGINVERTEX')})|{_wrapped('ENDVERTEX')})"
    rf"([A-Z\s]{{1,40}}){_wrapped('-----')}"
    "(?!-{0,4}BEGIN)"  # a mark that is cut off must not take the dashes of the next one
)
_BARE_MARK = re.compile("VERTEX(?:(?<=-----BEGINVERTEX)|(?<=-----ENDVERTEX))[A-Z]{1,20}-----")
# The last note of a block has one of these forms, because only its length shows where the data begins in a joined line.
_LAST_NOTES = (
    *(f"{name}:{'-'.join(['####'] * 8)}" for name in ("Fingerprint", "Custodian", "Machine")),
    *("Date:####-##-##", f"Kit:{'#' * 64}", f"Key:{'#' * 66}", f"Key:{'#' * 64}"),
)
_LAST_NOTE = re.compile("|".join(map(_wrapped, _LAST_NOTES)))
_ROW = f"[A-Za-z0-9+/]{{{_WIDTH}}}"
_OWN_NOTE = re.compile(rf"^[^:\n]*:.*?(?= {_ROW}(?!\S)|$)", re.MULTILINE)  # a line that a person has added
_OWN_WORDS = re.compile(rf"\A[^A-Za-z0-9+/\n](?!{_ROW}).*(?=\n+{_ROW}\n)")  # words that a person has added to a note


class _Mark(NamedTuple):
    kind: str
    begins: bool


def block(kind: str, data: bytes, **notes: str) -> str:
    """Return a block, which ends with a line break. `notes` are for people: nothing authenticates them.

    The last note must have a form of `_LAST_NOTES`.
    """
    text = base64.b64encode(data).decode()
    named = (f"{name.replace('_', ' ').capitalize()}: {_one_line(value)}" for name, value in notes.items())
    rows = (text[start : start + _WIDTH] for start in range(0, len(text), _WIDTH))
    return "\n".join((_BEGIN.format(kind), *named, *rows, _END.format(kind), ""))


def blocks_in(text: str, kind: str, name: str) -> Iterator[bytes]:
    """Yield the data of each block of a text, which must have at least one. `name` names the text in errors."""
    return _intact(blocks_or_faults_in(text, kind, name))


def blocks_at(path: Path, kind: str) -> Iterator[bytes]:
    """Yield the data of each block of a file of any size, like `blocks_in`."""
    return _intact(blocks_or_faults_at(path, kind))


def blocks_or_faults_in(text: str, kind: str, name: str) -> Iterator[bytes | InputError]:
    """Do `blocks_in`, but yield each error and go on, because the other blocks may be enough."""
    return _blocks(enumerate(text.splitlines(), 1), kind, name)


def blocks_or_faults_at(path: Path, kind: str) -> Iterator[bytes | InputError]:
    """Do `blocks_or_faults_in` for a file of any size."""
    try:
        yield from _blocks(read_lines(path, 2 * MAX_KIT_BYTES), kind, str(path))
    except InputError as error:
        yield error


def _intact(blocks: Iterable[bytes | InputError]) -> Iterator[bytes]:
    for found in blocks:
        if isinstance(found, InputError):
            raise found
        yield found


def _blocks(lines: Iterable[tuple[int, str]], kind: str, name: str) -> Iterator[bytes | InputError]:
    """Skip the text between blocks. A block with one damaged mark is an error."""
    noun, place, body, has_marks = kind.lower(), "", StringIO(), False
    begin, end = _Mark(kind, begins=True), _Mark(kind, begins=False)
    for number, text, mark in _split_at_marks(lines):
        if place:
            body.write(text)
            if body.tell() > 3 * MAX_BYTES[kind] + _LONGEST_NOTES:
                raise _too_large(place, kind)
        if mark is None:
            continue
        if place and mark == end:
            yield _decoded(body.getvalue(), place, kind)
        elif place and (mark != begin or re.search(r"\w{20}", body.getvalue())):  # or prose names it
            yield InputError(f"{place} is cut off before its END line. {_REMEDY}")
        elif mark.kind != kind and (mark.begins or not has_marks):
            wrong = f"{name}, line {number} has a {mark.kind.lower()}, but a {noun} is needed here"
            leak = f"{wrong}. If it has left its offline machine, it is no longer secret"
            yield InputError(leak if mark.kind == SECRET_KEY else wrong)
        elif mark == end:
            yield InputError(f"{name}, line {number}: the {noun} is missing its BEGIN line. {_REMEDY}")
        place = f"{name}: the {noun} from line {number}" if mark == begin else ""
        body, has_marks = StringIO(), True
    if place:
        yield InputError(f"{place} is cut off before its END line. {_REMEDY}")
    if not has_marks:
        yield InputError(f"{name} contains no {noun}: expected a block starting with {_BEGIN.format(kind)}")


def _split_at_marks(lines: Iterable[tuple[int, str]]) -> Iterator[tuple[int, str, _Mark | None]]:
    """Yield the text in parts, without a mail's quotation marks. Each has a line's number and the mark after it."""
    kinds, held = {kind.replace(" ", ""): kind for kind in MAX_BYTES}, ""
    for number, typed in lines:
        plain = typed if typed.isascii() else _LONG_DASHES.sub("-----", _INVISIBLE.sub("", typed))
        if line := _QUOTES.sub(" ", plain).strip():
            held, start = f"{held}{line}\n", 0
            has_mark = _BARE_MARK.search(held.replace(" ", "").replace("\n", ""))  # much faster
            for found in _MARK.finditer(held) if has_mark else ():
                kind = kinds.get("".join(found[2].split()), "different block")
                yield number, held[start : found.start()], _Mark(kind, begins=bool(found[1]))
                start = found.end()
            end = max(start, len(held) - _LONGEST_MARK)  # the next line may complete a mark
            yield number, held[start:end], None
            held = held[end:]


def _decoded(body: str, place: str, kind: str) -> bytes | InputError:
    readings = [_without_notes(body)]
    if body.startswith("\n") and body.endswith("\n"):  # its lines may be intact, with notes that a person has edited
        readings.append("".join(line for line in body.splitlines() if ":" not in line))
    for reading in readings:
        if (text := "".join(reading.split())) and len(text) % 4 == 0:
            with suppress(ValueError):
                data = base64.b64decode(text, validate=True)
                return data if len(data) <= MAX_BYTES[kind] else _too_large(place, kind)
    return InputError(f"{place} is damaged: characters are missing, or are not base64. {_REMEDY}")


def _without_notes(body: str) -> str:
    head = re.split(f"\n{_ROW}\n", body[:_LONGEST_NOTES], maxsplit=1)[0]
    if ends := [found.end() for found in _LAST_NOTE.finditer(head)]:
        return _OWN_WORDS.sub("", _OWN_NOTE.sub("", body[ends[-1] :]))
    return _OWN_NOTE.sub("", body)


def _too_large(place: str, kind: str) -> InputError:
    return InputError(f"{place} is larger than the limit of {MAX_BYTES[kind]:,} bytes")


def _one_line(note: str) -> str:
    """Return a note that can't be read as a mark or as data."""
    return re.sub("-{5,}", "-", "".join(character if character.isprintable() else " " for character in note))
