"""Checks of an exported event log, without a database or settings. `audit.files` reads its files."""

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from vertex_input.inputs import Lines
from vertex_input.values import unquoted

from audit import chain
from audit.files import Events, UnreadableInput, heads_in, open_parts, read_heads, read_key
from audit.findings import Findings
from audit.heads import OWN, SEEN, Head, KeyChange, PublicKey

__all__ = ["BEGINNING", "Checks", "Report", "UnreadableInput", "parse_claim", "read_heads", "read_key", "verify_files"]

BEGINNING = chain.Claim(0, chain.EMPTY, "the beginning of the log")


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

    def check_signatures(self, own: Iterable[Head], changes: Sequence[KeyChange] = ()) -> None:
        """Check the signatures of all heads, first of those in the log (`own`). Raise Broken if one is wrong.

        `changes` must be covered by a head that `key` has signed.
        """
        for head in own:
            if head.format != OWN:
                raise chain.Broken(head.seq, "the log contains a head signed by a peer")
        for head in (*own, *self.against):
            if head.format == SEEN and self.witness_keys:
                head.check(self.witness_keys)
            elif head.format == OWN and self.key:
                head.check([self.key, *(change.previous for change in changes if head.seq < change.seq)])

    def covered_changes(self, own: Iterable[Head], stated: Sequence[KeyChange]) -> list[KeyChange]:
        """Return the key changes of a verified chain that the given key vouches for.

        Raise UnreadableInput if the log goes on after that key's replacement, because the key may have been stolen.
        """
        last = max((head.seq for head in own), default=0)
        covered = [change for change in stated if change.seq <= last]
        if replaced := [change for change in covered if change.previous == self.key]:
            text = f"the vertex replaced this key in event {replaced[0].seq}"
            raise UnreadableInput(f"{text}: pass its present key, which also verifies the earlier events")
        return covered

    @contextmanager
    def reading(self, parts: Iterable[Lines], own: Iterable[Head]) -> Iterator[Events]:
        """Yield the events in files. If a line is not JSON, raise UnreadableInput, unless a forgery is found."""
        events = Events(parts, self.after.seq)
        try:
            yield events
        except UnreadableInput:
            if events.damage:
                self.check_signatures(own)
            raise
        events.refuse_damage()

    def verify(self, entries: Iterable[chain.Entry], own: Iterable[Head], findings: Findings) -> "Report":
        """Check the hash chain of the events, and all signed heads against it. Raise Broken if the chain ends early."""
        after = self.after.seq, self.after.hash
        seq, digest = findings.verify(entries, list(self.all_claims(own)), after=after, passkeys=self.passkeys)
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

    Raise Broken, which names the first bad event, or UnreadableInput.
    """
    parts = open_parts(paths)
    own = heads_in(parts)
    with Findings() as findings, checks.reading(parts, own) as events:
        report = checks.verify(events, own, findings)
        if report.seq == checks.after.seq:
            raise chain.Broken(report.seq + 1, "is missing: the file contains no events")
        if checks.key is not None and not own:
            events.refuse_damage()
            cause = "the file was truncated or exported before a head was signed, or the later segments are missing"
            raise chain.Broken(report.seq, f"no signed head follows: {cause}")
        checks.check_signatures(own, checks.covered_changes(own, findings.key_changes))
    return report


def parse_claim(text: str, option: str = "--head") -> chain.Claim:
    """Parse the value of an option: ``SEQ:HASH``, an event's number and hash. Raise UnreadableInput for other text."""
    found = re.fullmatch(r"([0-9]{1,19}) *: *(?:0x)?([0-9a-f]{64})", unquoted(text).lower())
    if not found:
        raise UnreadableInput(f"{option} must be SEQ:HASH with 64 hex digits, not {text[:100]!a}")
    return chain.Claim(int(found[1]), bytes.fromhex(found[2]), "the given head")
