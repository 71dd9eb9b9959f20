"""The text form of kits and of the other files that custodians exchange (docs/kits.md).

A file consists of blocks, so files can be joined. The readers keep one block in memory at a time. They raise InputError
with the file's name, the line and the cause, and never repeat a file's content.
"""

import base64
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

from mpc.kit.parts import MAX_KIT_BYTES
from vertex_input.errors import InputError
from vertex_input.files import read_lines

KIT: Final = "KIT"
DRILL: Final = "DRILL"
CHALLENGE: Final = "CHALLENGE"
PIECE: Final = "PIECE"
SHARE: Final = "SEALED SHARE"
SECRET_KEY: Final = "SECRET KEY"  # noqa: S105 - the name of a kind
MAX_BYTES: Final = {KIT: MAX_KIT_BYTES, DRILL: 1_024, CHALLENGE: 1_024, PIECE: 1_024, SHARE: 4_096, SECRET_KEY: 1_024}

_WIDTH = 76
_REMEDY = "Use another copy. To use only the other blocks, delete this one in a copy of the file"
_BEGIN, _END = "-----BEGIN VERTEX {}-----", "-----END VERTEX {}-----"
_MARK = re.compile(r"(-----(?:BEGIN|END) VERTEX [A-Z ]{1,20}-----)")


def block(kind: str, data: bytes, **notes: str) -> str:
    """Return a block, which ends with a line break. `notes` are for people: nothing authenticates or reads them."""
    text = base64.b64encode(data).decode()
    named = (f"{name.replace('_', ' ').capitalize()}: {_one_line(value)}" for name, value in notes.items())
    rows = (text[start : start + _WIDTH] for start in range(0, len(text), _WIDTH))
    return "\n".join((_BEGIN.format(kind), *named, *rows, _END.format(kind), ""))


def blocks_in(text: str, kind: str, name: str) -> Iterator[bytes]:
    """Yield the data of each block of a text, which must have at least one. `name` names the text in errors."""
    return _blocks(enumerate(text.splitlines(), 1), kind, name)


def blocks_at(path: Path, kind: str) -> Iterator[bytes]:
    """Yield the data of each block of a file of any size, like `blocks_in`."""
    return _blocks(read_lines(path, 2 * MAX_KIT_BYTES), kind, str(path))


def _blocks(lines: Iterable[tuple[int, str]], kind: str, name: str) -> Iterator[bytes]:
    """Skip text between blocks, and an e-mail's quotation marks. A block with one damaged mark is an error."""
    noun, begin, end = kind.lower(), _BEGIN.format(kind), _END.format(kind)
    place, body, found = "", bytearray(), False
    for number, line in _with_marks_apart(lines):
        if place and line == end:
            yield _decoded(body, place)
            place, body, found = "", bytearray(), True
        elif _MARK.fullmatch(line):
            if place:
                break
            if line == end:
                raise InputError(f"{name}, line {number}: the {noun} has lost its BEGIN line. {_REMEDY}")
            if line != begin:
                other = next((each.lower() for each in MAX_BYTES if line == _BEGIN.format(each)), "different block")
                leak = ". If it has left its offline machine, it is no longer secret" * (other == SECRET_KEY.lower())
                raise InputError(f"{name}, line {number} has a {other}, but a {noun} is needed here{leak}")
            place = f"{name}: the {noun} from line {number}"
        elif place and ":" not in line:
            body += "".join(line.split()).lstrip(">").encode("ascii", "replace")
            if len(body) > (MAX_BYTES[kind] + 2) // 3 * 4:
                raise InputError(f"{place} is larger than the limit of {MAX_BYTES[kind]:,} bytes")
    if place:
        raise InputError(f"{place} is cut off before its END line. {_REMEDY}")
    if not found:
        raise InputError(f"{name} has no {noun}, which begins with {begin}")


def _with_marks_apart(lines: Iterable[tuple[int, str]]) -> Iterator[tuple[int, str]]:
    """Split lines at marks, because joined files may lack a line break between them."""
    for number, line in lines:
        for part in _MARK.split(line):
            yield number, part


def _decoded(body: bytearray, place: str) -> bytes:
    try:
        return base64.b64decode(body, validate=True)
    except ValueError:
        raise InputError(f"{place} is damaged: characters are missing, or are not base64. {_REMEDY}") from None


def _one_line(note: str) -> str:
    """Return a note that can't be read as a mark or as data."""
    return re.sub("-{5,}", "-", "".join(each if each.isprintable() else " " for each in note))
