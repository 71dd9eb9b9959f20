"""Checks of an exported event log, without a database or settings.

The log consists of JSON lines: events in order, and signed heads. A head is an event's number and hash, signed by a
vertex. The log can be in several files, such as sealed segments. A segment's first line states its format. Files
without that line have format 1.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO, TypeVar

from audit import chain
from audit.heads import OWN, PREFIX, SEEN, Head, PublicKey
from audit.passkeys import SignatureCheck

T = TypeVar("T")
# Upper limit for a line's length in bytes. An event has at most 64 KiB of data, besides its other fields.
MAX_LINE = 262_144
_EVENT = '{"action":'
SEGMENT_FORMAT = 1
SEGMENT_HEADER = chain.canonical({"format": f"vertex-audit-segment/{SEGMENT_FORMAT}"})
_FORMAT = re.compile(rb'{"format":"vertex-audit-segment/([1-9][0-9]{0,8})"')
BEGINNING = chain.Claim(0, chain.EMPTY, "the beginning of the log")


class UnreadableInput(Exception):
    """The error raised if a given key or head can't be read, or a file has a newer format. The log was not checked."""


@dataclass(frozen=True, slots=True)
class Checks:
    """The public keys and signed heads to check a log against. A signature is checked only if its key is given.

    If the log does not begin with event 1, `after` has the number and hash of the event before its first one.
    """

    key: PublicKey | None = None
    witness_keys: tuple[PublicKey, ...] = ()
    claims: tuple[chain.Claim, ...] = ()
    against: tuple[Head, ...] = ()
    after: chain.Claim = BEGINNING
    passkeys: bool = True  # whether to check the signatures of operators' passkeys

    def all_claims(self, own: Iterable[Head]) -> Iterator[chain.Claim]:
        yield from self.claims
        yield from (head.claim for head in (*own, *self.against))

    def check_signatures(self, own: Iterable[Head]) -> None:
        """Check the signatures of all heads, first of those in the log (`own`). Raise Broken if one is wrong."""
        for head in own:
            if head.format != OWN:
                raise chain.Broken(head.seq, "the log contains a head signed by a peer")
        for head in (*own, *self.against):
            keys = self.witness_keys if head.format == SEEN else (self.key,) if self.key else ()
            if keys:
                head.check(keys)

    def verify(self, entries: Iterable[chain.Entry], own: Iterable[Head]) -> "Report":
        """Check the hash chain of the events, and all signed heads against it. Raise Broken for the first bad event."""
        after = self.after.seq, self.after.hash
        check = SignatureCheck(whole=self.after.seq == 0) if self.passkeys else lambda entry: None
        seq, digest = chain.verify(entries, self.all_claims(own), after=after, check=check)
        return Report(seq, digest, max((head.seq for head in own), default=0), self)


@dataclass(frozen=True, slots=True)
class Report:
    """The result for a correct log. `seq` and `hash` are the number and hash of its last event.

    `signed` is the number of the last event that a signed head covers, or 0."""

    seq: int
    hash: bytes
    signed: int
    checks: Checks = field(repr=False)

    def lines(self) -> Iterator[str]:
        """Yield the result as text for people, then a note for each check that was not possible."""
        unchecked = self.checks.after.seq
        yield f"ok: {self.seq - unchecked} events, head {self.hash.hex()}"
        if unchecked:
            yield f"note: neither events 1 to {unchecked} nor signed heads and passkeys in them were checked"
        if self.signed < self.seq:
            yield f"note: no signed head covers the events after {self.signed}: deleted ones would go unnoticed"
        if self.signed and self.checks.key is None:
            yield "note: no key was given, so the log's signed heads were not verified"
        if any(head.format == SEEN for head in self.checks.against) and not self.checks.witness_keys:
            yield "note: no witness key was given, so the peers' signatures were not verified"


def verify_files(paths: Sequence[Path], checks: Checks) -> Report:
    """Check an exported log. `paths` are the files with its parts, in order.

    Raise Broken, which names the first bad event, OSError if a file can't be read, or UnreadableInput.
    """
    own = heads_in(paths)
    report = checks.verify(entries_in(paths), own)
    if report.seq == checks.after.seq:
        raise chain.Broken(report.seq + 1, "is missing: the file holds no event")
    if checks.key is not None and not own:
        raise chain.Broken(report.seq, "no signed head follows: the file was cut, or exported before a head was signed")
    checks.check_signatures(own)
    return report


def read_heads(path: Path) -> tuple[Head, ...]:
    """Return all signed heads in a file. Raise UnreadableInput if a line can't be read or if there is no head.

    The file can contain a peer's output of `manage.py audit_heads`, answers of `GET /audit/head`, or an exported log.
    """
    heads = []
    try:
        with path.open("rb") as file:
            for number, line in _lines(file):
                if not line.startswith(_EVENT):
                    heads.append(_parse(number, line, Head.from_line if line.startswith(PREFIX) else Head.from_answer))
    except (OSError, ValueError) as error:
        raise UnreadableInput(f"{path}: {error}") from error
    if not heads:
        raise UnreadableInput(f"{path}: the file contains no signed head")
    return tuple(heads)


def read_key(path: Path) -> PublicKey:
    """Return the public key in a PEM file. Raise UnreadableInput if there is no P-256 key in it."""
    try:
        return PublicKey.from_pem(path.read_bytes())
    except (OSError, ValueError) as error:
        raise UnreadableInput(f"{path}: {error}") from error


def parse_claim(text: str, option: str = "--head") -> chain.Claim:
    """Parse the value of an option: ``SEQ:HASH``, an event's number and hash. Raise UnreadableInput for other text."""
    seq, _, digest = text.partition(":")
    try:
        claim = chain.Claim(int(seq), bytes.fromhex(digest), "the given head")
    except ValueError as error:
        raise UnreadableInput(f"{option} must be SEQ:HASH, not {text!a}") from error
    if claim.seq < 0 or len(claim.hash) != 32:
        raise UnreadableInput(f"{option} must be SEQ:HASH with 64 hex digits, not {text!a}")
    return claim


def heads_in(paths: Iterable[Path]) -> tuple[Head, ...]:
    """Return the signed heads in a log. After a bad line, skip the rest of the file. `entries_in` reports this line."""
    heads: list[Head] = []
    for path in paths:
        with path.open("rb") as file, suppress(ValueError):
            heads.extend(_head(number, line) for number, line in _lines(file) if line.startswith(PREFIX))
    return tuple(heads)


def entries_in(paths: Iterable[Path]) -> Iterator[chain.Entry]:
    """Yield the events in a log. Raise Broken for a line that can't be read."""
    last = 0
    for path in paths:
        try:
            with path.open("rb") as file:
                for number, line in _lines(file):
                    if line.startswith(PREFIX):
                        _head(number, line)
                        continue
                    entry = _parse(number, line, chain.Entry.from_line)
                    yield entry
                    last = entry.seq
        except ValueError as error:
            raise chain.Broken(last + 1, f"can't be read: {error}") from error


def _head(number: int, line: str) -> Head:
    return _parse(number, line, Head.from_line)


def _parse(number: int, line: str, parse: Callable[[str], T]) -> T:
    """Parse a line. Raise ValueError, which names the line's number."""
    try:
        return parse(line)
    except ValueError as error:
        raise ValueError(f"line {number}: {error}") from error


def _lines(file: BinaryIO) -> Iterator[tuple[int, str]]:
    """Yield each line's number and text, without the newline. Skip the line that states the format.

    Raise ValueError for a line that is not ASCII, and UnreadableInput for a newer format.
    """
    number = 0
    while raw := file.readline(MAX_LINE + 1):
        number += 1
        if stated := _FORMAT.match(raw):  # in any line, because files may have been joined
            if (found := int(stated[1])) > SEGMENT_FORMAT:
                known = f"this release reads format {SEGMENT_FORMAT}"
                raise UnreadableInput(f"{file.name} has format {found}, and {known}: upgrade Vertex")
            if raw == f"{SEGMENT_HEADER}\n".encode():
                continue
        if len(raw) > MAX_LINE:
            raise ValueError(f"line {number}: longer than any line of an audit log")
        if not raw.isascii():
            raise ValueError(f"line {number}: not ASCII text")
        yield number, raw.decode("ascii").removesuffix("\n")
