"""The hash chain of the event log. It does no I/O, so the same code checks the table and an exported file.

Each event's hash covers its content and the hash of the event before it. So the chain reveals changed, missing and
inserted events.

It does not reveal that the end of the log was cut off or rewritten. Therefore other parties keep the signed number and
hash of the last event (`audit.heads`).
"""

import hashlib
import json
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Self

# Value of `previous` in the first event, which has no event before it.
EMPTY = hashlib.sha256(b"vertex/audit/genesis/1").digest()
_MAX_DEPTH = 16
_UNSTORABLE = re.compile(r"[\0\ud800-\udfff]")
_CANONICAL = json.JSONEncoder(sort_keys=True, separators=(",", ":"), ensure_ascii=True)


class Broken(Exception):
    """The error raised if the event log's hash chain is broken. `seq` is the number of the first bad event."""

    def __init__(self, seq: int, reason: str) -> None:
        super().__init__(f"event {seq}: {reason}")
        self.seq = seq
        self.reason = reason


class Gap(Broken):
    """The error raised if the events from `seq` up to the one before `found` are missing."""

    def __init__(self, seq: int, reason: str, found: "Entry") -> None:
        super().__init__(seq, reason)
        self.found = found


@dataclass(frozen=True, slots=True)
class Claim:
    """A hash (32 bytes) that event `seq` must have. `source` says where the hash comes from, such as a signed head."""

    seq: int
    hash: bytes
    source: str


@dataclass(frozen=True, slots=True)
class Entry:
    """One event of the log. `hash` covers all other fields. `previous` is the hash of the event before it.

    Both hashes have 32 bytes."""

    seq: int
    time: datetime
    action: str
    actor: str
    subject: str
    data: dict[str, Any]
    previous: bytes
    hash: bytes

    def to_line(self) -> str:
        """Return the event as a line of an exported log (JSON, no newline)."""
        return canonical(
            {
                "seq": self.seq,
                "time": time_text(self.time),
                "action": self.action,
                "actor": self.actor,
                "subject": self.subject,
                "data": self.data,
                "previous": self.previous.hex(),
                "hash": self.hash.hex(),
            },
            depth=_MAX_DEPTH + 1,  # the line adds a level around the data
        )

    @classmethod
    def from_line(cls, line: str) -> Self:
        """Parse a line that `to_line` made. Raise ValueError for any other line."""
        try:
            fields = json.loads(line)
            entry = cls(
                seq=int(fields["seq"]),
                time=datetime.fromisoformat(fields["time"]),
                action=str(fields["action"]),
                actor=str(fields["actor"]),
                subject=str(fields["subject"]),
                data=dict(fields["data"]),
                previous=bytes.fromhex(fields["previous"]),
                hash=bytes.fromhex(fields["hash"]),
            )
            same = entry.to_line() == line
        except (KeyError, TypeError, ValueError, OverflowError, RecursionError) as error:
            raise ValueError("not an exported event") from error
        if not same:
            raise ValueError("not an exported event in canonical form")
        return entry


def entry_hash(
    *, seq: int, time: datetime, action: str, actor: str, subject: str, data: Mapping[str, Any], previous: bytes
) -> bytes:
    """Return the event's hash (32 bytes). Raise ValueError if `canonical` refuses the data."""
    parts = (str(seq), time_text(time), action, actor, subject, canonical(data))
    return digest("event", *(part.encode() for part in parts), previous)


def verify(
    entries: Iterable[Entry],
    claims: Iterable[Claim] = (),
    *,
    after: tuple[int, bytes] = (0, EMPTY),
    check: Callable[[Entry], None] = lambda entry: None,
) -> tuple[int, bytes]:
    """Check all hashes, and that the log contains the events in `claims`. Return the last event's number and hash.

    If the log does not begin with event 1, `after` is the number and the hash of the event before its first one.
    Claims about earlier events are ignored. `check` is called with each event whose hash is right.

    Raise Broken, which names the first event that was changed, is missing, or contradicts a claim.
    """
    seq, previous = after
    claimed: dict[int, list[Claim]] = {}
    for claim in claims:
        if claim.seq >= seq:
            claimed.setdefault(claim.seq, []).append(claim)
    _check_claims(seq, previous, claimed)
    for entry in entries:
        if entry.seq != seq + 1:
            hint = "" if seq or entry.seq < 2 else ". If a sealed segment contains it, pass the segment's file too"
            reason = f"is missing: found event {entry.seq} instead{hint}"
            raise Gap(seq + 1, reason, entry) if entry.seq > seq + 1 else Broken(seq + 1, reason)
        if entry.previous != previous:
            raise Broken(entry.seq, "does not follow from the event before it")
        if entry.hash != _hash_of(entry):
            raise Broken(entry.seq, "was changed: its hash does not match its content")
        check(entry)
        seq, previous = entry.seq, entry.hash
        _check_claims(seq, previous, claimed)
    if claimed:
        claim = claimed[min(claimed)][0]
        raise Broken(seq + 1, f"is no longer there: the log ends before it, but {claim.source} names event {claim.seq}")
    return seq, previous


def _check_claims(seq: int, digest: bytes, claimed: dict[int, list[Claim]]) -> None:
    for claim in claimed.pop(seq, ()):
        if claim.hash != digest:
            raise Broken(seq, f"its hash differs from that in {claim.source}")


def canonical(value: Any, *, depth: int = _MAX_DEPTH) -> str:
    """Return a value as JSON with sorted keys and no spaces, so that equal values always have equal text and hashes.

    Raise ValueError for values that the database might alter: floats, NUL, lone surrogates, keys that are not text.
    """
    _check(value, depth)
    return _CANONICAL.encode(value)


def digest(purpose: str, *parts: bytes) -> bytes:
    """Return the SHA-256 hash of `purpose` and the parts, so that hashes for different purposes always differ."""
    tagged = (f"vertex/audit/{purpose}/1".encode(), *parts)
    return hashlib.sha256(b"".join(len(part).to_bytes(8, "big") + part for part in tagged)).digest()


def statement_hash(statement: Mapping[str, Any]) -> bytes:
    """Return the hash (32 bytes) of the facts that operators are shown."""
    return digest("decision", canonical(dict(statement)).encode())


def time_text(time: datetime) -> str:
    return time.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%f+00:00")


def _hash_of(entry: Entry) -> bytes:
    try:
        return entry_hash(
            seq=entry.seq,
            time=entry.time,
            action=entry.action,
            actor=entry.actor,
            subject=entry.subject,
            data=entry.data,
            previous=entry.previous,
        )
    except (ValueError, OverflowError) as error:
        raise Broken(entry.seq, f"was changed: {error}") from error


def _check(value: Any, depth: int) -> None:
    if depth == 0:
        raise ValueError("event data is nested too deeply; use fewer levels")
    if isinstance(value, str):
        if _UNSTORABLE.search(value):
            raise ValueError("text must not contain NUL or a lone surrogate")
    elif isinstance(value, Mapping):
        for key, item in value.items():
            if not isinstance(key, str):
                raise ValueError("keys must be text")
            _check(key, depth)
            _check(item, depth - 1)
    elif isinstance(value, list | tuple):
        for item in value:
            _check(item, depth - 1)
    elif not (value is None or isinstance(value, bool | int)):
        raise ValueError(f"values of type {type(value).__name__} are not allowed; use text or an integer")
