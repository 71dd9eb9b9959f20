"""The shares and copies of a key that could still sign, according to a proof.

Only its holder's signature ends a share or a copy. The writer's ledger can add one, but never remove one.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Literal, NamedTuple

import msgspec

from audit import declarations
from audit.declarations import SHARE_COPIES, Declaration
from audit.exposure import Exposure
from keys.receipts import signed as receipts
from reshare.proofs.erasures import erases_original, is_about_absent, is_about_copy, original_ended_by
from reshare.proofs.evidence import KeyEvidence, VerifiedAttempt
from reshare.proofs.forgeries import Signers
from reshare.proofs.lines import Kind
from reshare.proofs.shares_left import deletions_of, erased_at, parties_with_new_shares

Doubt = Literal["absent", "new_card", "restored", "unsigned"]  # why a DELETED receipt has not ended a share
Place = tuple[bytes, bytes, str]  # party, gid and kind
_NO_THRESHOLD = 1 << 16  # of a generation that only a ledger names


class WriteOff(NamedTuple):
    """A ledger's record that a share or copy is `lost`, `stolen` or `refused`."""

    cause: str
    at: datetime


@dataclass(frozen=True)
class Remnant:
    """A party's old share, parked share, or copies of one kind. `is_claimed`: only a ledger or witness names it."""

    party: bytes
    gid: bytes
    kind: Kind
    exists: bool = True
    count: int = 1
    since: datetime | None = None
    ended_at: datetime | None = None
    lost_at: datetime | None = None
    stolen_at: datetime | None = None
    refused_at: datetime | None = None
    is_current: bool = False  # a copy of a present share
    is_claimed: bool = False
    threshold: int = _NO_THRESHOLD
    doubt: Doubt | None = None
    uncopied: bool = False  # the directory of this deleted automatic backup is declared free of snapshots

    @property
    def is_old(self) -> bool:
        return not self.is_current

    @property
    def write_off(self) -> WriteOff | None:
        """The writer's reason not to wait for its erasure, if it has one."""
        causes = {"lost": self.lost_at, "stolen": self.stolen_at, "refused": self.refused_at}
        return next((WriteOff(cause, at) for cause, at in causes.items() if at), None)

    @property
    def place(self) -> Place:
        return self.party, self.gid, self.kind


def remnants_of(key: KeyEvidence, signers: Signers) -> dict[Place, Remnant]:
    """Return all that exists or has existed of a key, besides its present shares."""
    replaced = {attempt.statement.old.gid for attempt in key.completed}
    activated = {attempt.statement.gid_new for attempt in key.completed}
    found = {remnant.place: remnant for remnant in (*_old_shares(key, signers), *_parked_shares(key))}
    # Of two declarations with one serial, the one without a destruction holds. A deletion that may be forged shows
    # only that there was a file, and comes first, so that it replaces no other declaration.
    unsigned = set(filter(signers.is_unsigned_deletion, key.declarations))
    files = (msgspec.structs.replace(deletion, destroyed_at=None) for deletion in unsigned)
    for declared in (*sorted(files, key=_rank), *sorted(key.declarations - unsigned, key=_rank)):
        if declared.kind != "parked" or declared.gid not in activated | replaced:
            found[declared.party, declared.gid, declared.kind] = replace(
                _declared(declared), is_claimed=declared.witness is not None
            )
    for copies in _undeclared(key):
        if copies.place not in found or found[copies.place].count < copies.count:
            found[copies.place] = copies
    for held in key.held:
        claimed = Remnant(bytes.fromhex(held.party), bytes.fromhex(held.gid), held.kind, is_claimed=True)
        known = found[claimed.place] if claimed.place in found and found[claimed.place].exists else claimed
        found[claimed.place] = replace(
            known,
            since=known.since or held.since,
            lost_at=held.lost_at or known.lost_at,
            stolen_at=held.stolen_at or known.stolen_at,
            refused_at=held.refused_at or known.refused_at,
        )
    old = replaced | {bytes.fromhex(holding.gid) for holding in key.held if holding.is_old}
    present = {bytes.fromhex(holding.gid) for holding in key.held} - old
    thresholds = _thresholds(key)
    return {
        at: replace(
            remnant,
            is_current=remnant.kind in (*SHARE_COPIES, "stolen") and remnant.gid in present,
            threshold=thresholds.get(remnant.gid, _NO_THRESHOLD),
        )
        for at, remnant in found.items()
    }


def open_quorums(key: KeyEvidence, remnants: list[Remnant]) -> list[bytes]:
    """Return the generations of which enough parties have an old share, a new share or an old backup to sign."""
    exposure = Exposure.of(remnant for remnant in remnants if remnant.exists)
    return [bytes.fromhex(generation.gid) for generation in exposure.generations if generation.is_old_quorum]


def _thresholds(key: KeyEvidence) -> dict[bytes, int]:
    """Return the threshold of each generation. A signed one replaces the writer's claim."""
    thresholds = {bytes.fromhex(held.gid): held.threshold for held in key.held if held.threshold is not None}
    for attempt in key.attempts.values():
        about = attempt.statement
        thresholds |= {about.old.gid: about.old.t, about.gid_new: about.new_t}
    return thresholds


def _receipts(attempt: VerifiedAttempt) -> list[receipts.Receipt]:
    return [receipt for stated in attempt.parties.values() for receipt in stated.receipts]


def _deletions(key: KeyEvidence) -> list[receipts.Receipt]:
    return [
        receipt
        for attempt in key.attempts.values()
        for receipt in deletions_of(attempt.statement.old.gid, attempt.statement.old.identities, _receipts(attempt))
    ]


def _old_shares(key: KeyEvidence, signers: Signers) -> Iterator[Remnant]:
    """Yield the replaced shares, and then the erased ones again. A party may have erased for another attempt."""
    for attempt in key.completed:
        yield from (Remnant(party, attempt.statement.old.gid, "share") for party in attempt.statement.old.identities)
    yield from sorted(_deleted_shares(key, signers), key=lambda share: (not share.exists, share.doubt is None))


def _deleted_shares(key: KeyEvidence, signers: Signers) -> Iterator[Remnant]:
    """Yield what each DELETED receipt proves about the original share, together with a later statement about it."""
    replaced = {attempt.statement.old.gid for attempt in key.completed}
    last = {(declared.party, declared.gid, declared.kind): declared for declared in sorted(key.declarations, key=_rank)}
    deletions = _deletions(key)
    for attempt in key.attempts.values():
        old = attempt.statement.old
        for deletion in deletions_of(old.gid, old.identities, _receipts(attempt)):
            party, is_unsigned = deletion.party, signers.is_unsigned(attempt, deletion)
            expected, stated = signers.expected(attempt, party), last.get((party, old.gid, "restored"))
            doubt: Doubt = "unsigned" if is_unsigned else "restored" if is_about_copy(deletion) else "new_card"
            if is_about_absent(deletion, deletions) and not is_unsigned:
                doubt = "absent"
            if erases_original(deletion, expected) and not is_unsigned and doubt != "absent":
                # The file may lack the reshare that shows the former card, and still have the new card's statement.
                vouched = doubt if stated and expected and original_ended_by(stated) == expected else None
                yield Remnant(party, old.gid, "share", exists=False, ended_at=erased_at(deletion), doubt=vouched)
            elif stated and original_ended_by(stated) in signers.erasers_of(attempt, party):
                yield Remnant(party, old.gid, "share", exists=False, ended_at=_declared(stated).ended_at, doubt=doubt)
            elif old.gid in replaced:
                yield Remnant(party, old.gid, "share", doubt=doubt)


def _parked_shares(key: KeyEvidence) -> Iterator[Remnant]:
    """Yield the new shares of attempts that are not complete."""
    for attempt in key.attempts.values():
        if not attempt.is_complete:
            about = attempt.statement
            parties = parties_with_new_shares(about.rid, about.new_identities, _receipts(attempt))
            yield from (Remnant(party, about.gid_new, "parked") for party in parties)


def _undeclared(key: KeyEvidence) -> Iterator[Remnant]:
    for deletion in _deletions(key):
        if count := declarations.undeclared_copies(deletion.body):
            yield Remnant(deletion.party, deletion.gid, "backup", count=count)


class _Rank(NamedTuple):
    """The sort key of a declaration."""

    serial: int
    exists: bool
    copies: int
    since: int


def _rank(declared: Declaration) -> _Rank:
    return _Rank(declared.serial, declared.destroyed_at is None, declared.count, declared.since)


def _declared(declared: Declaration) -> Remnant:
    since = datetime.fromtimestamp(declared.since, UTC)
    ended = None if declared.destroyed_at is None else datetime.fromtimestamp(declared.destroyed_at, UTC)
    remnant = Remnant(declared.party, declared.gid, declared.kind, ended is None, declared.count, since, ended)
    return replace(remnant, uncopied=declared.file is not None and declared.file.uncopied)
