"""The verification of a proof's lines, in any format."""

import json
import re
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from mpc.errors import ProtocolError
from reshare.proofs.evidence import Evidence
from reshare.proofs.first_format import FirstFormat
from reshare.proofs.lines import (
    FORMAT,
    BadProof,
    End,
    KeyLine,
    Line,
    Mismatch,
    MoveLine,
    NewerProof,
    ReshareLine,
    Start,
)

_MALFORMED = (LookupError, TypeError, AttributeError, ValueError, OverflowError, RecursionError, msgspec.MsgspecError)
_CUT_OFF = "the proof is truncated: its last line is missing. Get a new copy"


def read(text: str) -> Evidence:
    """Verify the text of a proof, or of several joined ones. Raise BadProof if it is not correct, or NewerProof."""
    return read_numbered((number, line) for number, line in enumerate(text.split("\n"), 1) if line)


def read_numbered(lines: Iterable[tuple[int, str]]) -> Evidence:
    """Do `read` for lines that come with their numbers."""
    reader = _Reader()
    for number, line in lines:
        try:
            reader.add(json.loads(line))
        except Mismatch as error:
            raise Mismatch(f"line {number}: {error}") from error
        except ProtocolError as error:
            raise BadProof(f"line {number}: the signed description of a reshare was modified ({error})") from error
        except _MALFORMED as error:
            raise BadProof(f"line {number}: {_cause(error)}") from error
    return reader.finish()


class _Reader:
    def __init__(self) -> None:
        self._evidence = Evidence()
        self._first_format = FirstFormat(self._evidence)
        self._count = 0  # of the lines since the last `Start`; 0 after an `End`

    def add(self, entry: Mapping[str, Any]) -> None:
        if _format_of(entry) == 1 and "line" not in entry and not self._count:
            self._first_format.add(entry)
            return
        line = msgspec.convert(entry, Line)
        if isinstance(line, Start) == bool(self._count):
            raise Mismatch(_CUT_OFF if self._count else "the proof's first line is missing. Get a new copy")
        self._count += 1
        match line:
            case Start():
                self._evidence.starts.append(line)
            case KeyLine():
                self._evidence.add_key(line, self._evidence.starts[-1])
            case ReshareLine():
                self._evidence.add_reshare(line, self._evidence.starts[-1])
            case MoveLine():
                self._evidence.add_move(line)
            case End():
                if line.lines != self._count:
                    raise Mismatch(f"the proof should have {line.lines} lines, but has {self._count}. Get a new copy")
                self._count = 0

    def finish(self) -> Evidence:
        if self._count:
            raise Mismatch(_CUT_OFF)
        self._first_format.finish()
        if not (self._evidence.keys or any(start.keys for start in self._evidence.starts)):
            raise Mismatch("it contains no moves or keys")
        return self._evidence


def _format_of(entry: Mapping[str, Any]) -> int:
    found = re.fullmatch(r"vertex-moves/([1-9][0-9]{0,8})", entry.get("format", "vertex-moves/1"))
    if not found:
        raise BadProof("it is not in the format of a proof of moves")
    if int(found[1]) > FORMAT:
        raise NewerProof(
            f"it uses format {found[1]}, but this release supports formats only up to {FORMAT}: upgrade Vertex"
        )
    return int(found[1])


def _cause(error: Exception) -> str:
    if isinstance(error, json.JSONDecodeError):
        return f"not valid JSON at column {error.colno} ({error.msg}). A proof must have one JSON object per line"
    if isinstance(error, KeyError):
        return f"{error} is missing"
    return "a value has the wrong type" if isinstance(error, TypeError | AttributeError) else str(error)
