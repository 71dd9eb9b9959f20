"""The steps of a reshare, in the order in which this vertex learned of them."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from enum import StrEnum
from typing import NamedTuple

from keys.receipts.signed import ABORTED, CONFIRMED, DELETED, FAILED, STORED
from reshare.history.selectors import Participant, ReshareAccount
from reshare.models import Reshare
from reshare.proofs.conduct import OldShare, Vote

_SIMULTANEOUS = timedelta(milliseconds=100)


class Step(StrEnum):
    """The kinds of steps. Those with equal times are listed in this order."""

    STARTED = "started"
    FAILED = "failed"  # a party could not store its new share
    PENDING = "pending"  # all new shares are stored, so the old holders can confirm
    WAIVED = "waived"  # this vertex's operators went ahead without the party's proof
    CONFIRMED = "confirmed"
    REJECTED = "rejected"
    ABORTED = "aborted"
    DISPUTED = "disputed"
    ERASED = "erased"
    COMPLETED = "completed"
    CANCELLED = "cancelled"  # too many holders voted against
    LOST = "lost"
    MEMORY_CLEARED = "memory_cleared"  # this step and the next two are only about this vertex's old share
    SNAPSHOTS_UNREADABLE = "snapshots_unreadable"
    UNCOPIED = "uncopied"


# A holder that only followed has no step for its vote, because its erasure says it all.
VOTE_STEPS = {
    Vote.CONFIRMED: Step.CONFIRMED,
    Vote.REJECTED: Step.REJECTED,
    Vote.ABORTED: Step.ABORTED,
    Vote.DISPUTED: Step.DISPUTED,
}


class Entry(NamedTuple):
    """A step of one party, or of the whole reshare."""

    time: datetime
    step: Step
    party: Participant | None = None


def timeline_of(account: ReshareAccount) -> list[Entry]:
    """Return the steps that this vertex has evidence of, the earliest first."""
    row = account.reshare
    stored = [party.received[STORED] for party in account.participants if STORED in party.received]
    against = sorted(party.received[ABORTED] for party in account.participants if ABORTED in party.received)
    decisive = against[len(row.old_parties) - (row.deletions_required or 0) :]
    times = {
        Step.PENDING: max(stored) if stored and len(stored) == len(row.new_parties) else None,
        Step.COMPLETED: row.completed_at,
        Step.CANCELLED: decisive[0] if decisive and row.state == Reshare.State.ABORTED else None,
        Step.LOST: row.lost_at,
    }
    entries = [Entry(time, step) for step, time in times.items() if time is not None]
    entries += [entry for party in account.participants for entry in _steps_of(party)]
    parties = {party.keygen_id: party for party in account.participants}
    entries += [Entry(waiver.time, Step.WAIVED, parties[waiver.keygen_id]) for waiver in account.reasons.waivers]
    if row.began_at is not None:  # an absent holder can receive the first receipts before it stores the reshare
        entries.append(Entry(min([row.began_at, *(entry.time for entry in entries)]), Step.STARTED))
    return _in_order(entries)


def _in_order(entries: list[Entry]) -> list[Entry]:
    """Sort entries by time. Receipts that arrive together are stored in any order, so give them the same time."""
    merged: list[Entry] = []
    for entry in sorted(entries, key=lambda entry: entry.time):
        is_simultaneous = merged and entry.time - merged[-1].time < _SIMULTANEOUS
        merged.append(entry._replace(time=merged[-1].time) if is_simultaneous else entry)
    return sorted(merged, key=lambda entry: (entry.time, list(Step).index(entry.step)))


def _steps_of(party: Participant) -> Iterator[Entry]:
    if FAILED in party.received:
        yield Entry(party.received[FAILED], Step.FAILED, party)
    if party.conduct is None:
        return
    if (time := vote_time(party)) is not None:
        yield Entry(time, VOTE_STEPS[party.conduct.vote], party)
    if DELETED in party.received and OldShare.DISPUTED not in (party.old_share, party.conduct.erasure):
        yield Entry(party.received[DELETED], Step.ERASED, party)
    elif DELETED in party.received and party.vote != Vote.DISPUTED:
        yield Entry(party.received[DELETED], Step.DISPUTED, party)
    if party.here and party.claim:
        facts = {Step.MEMORY_CLEARED: party.claim.facts.memory, Step.SNAPSHOTS_UNREADABLE: party.claim.facts.snapshots}
        if party.claim.facts.snapshots.state == "reported":
            facts[Step.UNCOPIED] = facts.pop(Step.SNAPSHOTS_UNREADABLE)
        yield from (Entry(fact.time, step, party) for step, fact in facts.items() if fact.time)


def vote_time(party: Participant) -> datetime | None:
    """Return when a holder's vote arrived, or when the operators decided if no worker has signed the vote yet."""
    if (conduct := party.conduct) is None or conduct.vote not in VOTE_STEPS:
        return None
    signed = [time for kind, time in party.received.items() if kind in (CONFIRMED, ABORTED, DELETED)]
    return min(signed) if signed else max(record.time for record in conduct.decisions.values() if record is not None)
