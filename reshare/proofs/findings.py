"""The shares and copies of a key that could still sign, according to a proof.

Only its holder's signature ends a share or a copy. The writer's ledger can add one, but never remove one.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from audit import declarations
from audit.declarations import SHARE_COPIES, WHOLE_KEY, Declaration
from keys.receipts import signed as receipts
from reshare.proofs.evidence import Key
from reshare.proofs.lines import Kind

Place = tuple[bytes, bytes, str]  # party, gid and kind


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
    is_current: bool = False  # a backup of the present shares
    is_claimed: bool = False

    @property
    def place(self) -> Place:
        return self.party, self.gid, self.kind


def remnants_of(key: Key) -> dict[Place, Remnant]:
    """Return all that exists or has existed of a key, besides its present shares."""
    replaced = {each.statement.old.gid for each in key.completed}
    activated = {each.statement.gid_new for each in key.completed}
    found = {each.place: each for each in (*_old_shares(key), *_parked_shares(key))}
    # Of two declarations with one serial, the one without a destruction holds.
    for declared in sorted(key.declarations, key=_rank):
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
        found[claimed.place] = replace(known, since=known.since or held.since, lost_at=held.lost_at or known.lost_at)
    old = replaced | {bytes.fromhex(each.gid) for each in key.held if each.is_old}
    present = {bytes.fromhex(each.gid) for each in key.held} - old
    return {
        at: replace(each, is_current=each.kind in SHARE_COPIES and each.gid in present) for at, each in found.items()
    }


def open_quorums(key: Key, remnants: list[Remnant]) -> list[bytes]:
    """Return the generations of which enough parties have an old share, a parked share or a backup to sign."""
    thresholds: dict[bytes, int] = {}
    for attempt in key.attempts.values():
        about = attempt.statement
        thresholds |= {about.old.gid: about.old.t, about.gid_new: about.new_t}
    shares = [each for each in remnants if each.exists and not each.is_current and each.kind not in WHOLE_KEY]
    return [gid for gid, t in thresholds.items() if len({each.party for each in shares if each.gid == gid}) >= t]


def erased_at(receipt: receipts.Receipt) -> datetime | None:
    """Return the time in a DELETED receipt, or None if it has no valid one."""
    try:
        time = datetime.fromisoformat(receipt.body["time"])
        return time.astimezone(UTC) if time.tzinfo else None
    except (KeyError, TypeError, ValueError, OverflowError):
        return None


def _deletions(key: Key) -> list[receipts.Receipt]:
    parties = (conduct for attempt in key.attempts.values() for conduct in attempt.parties.values())
    return [each for conduct in parties for each in conduct.signed(receipts.DELETED)]


def _old_shares(key: Key) -> Iterator[Remnant]:
    """Yield the replaced shares, and then the erased ones again. A party may have erased for another attempt."""
    for attempt in key.completed:
        yield from (Remnant(party, attempt.statement.old.gid, "share") for party in attempt.statement.old.identities)
    for each in _deletions(key):
        yield Remnant(each.party, each.gid, "share", exists=False, ended_at=erased_at(each))


def _parked_shares(key: Key) -> Iterator[Remnant]:
    """Yield the new shares of attempts that are not complete. A missing STORED receipt may only be withheld."""
    for attempt in key.attempts.values():
        for party in () if attempt.is_complete else attempt.statement.new_identities:
            conduct = attempt.parties[party]
            if conduct.signed(receipts.STORED) or not conduct.signed(receipts.FAILED):
                yield Remnant(party, attempt.statement.gid_new, "parked")


def _undeclared(key: Key) -> Iterator[Remnant]:
    for each in _deletions(key):
        if count := declarations.undeclared_copies(each.body):
            yield Remnant(each.party, each.gid, "backup", count=count)


def _rank(declared: Declaration) -> tuple[int, bool, int, int]:
    return declared.serial, declared.destroyed_at is None, declared.count, declared.since


def _declared(each: Declaration) -> Remnant:
    since = datetime.fromtimestamp(each.since, UTC)
    ended = None if each.destroyed_at is None else datetime.fromtimestamp(each.destroyed_at, UTC)
    return Remnant(each.party, each.gid, each.kind, ended is None, each.count, since, ended)
