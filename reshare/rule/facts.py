"""Facts that follow from receipts, such as which attempts are committed. `guards.py` checks these facts.

A receipt that arrives late can delay a step, but never permit a wrong one, because most facts stay true when more
receipts arrive. The exceptions are `carriable`, `conflicted`, `highest` and, with a liar, `doomed`.
"""

from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from reshare.rule.types import DIGESTED, Attempt, Ballot, Kind, Mode, Receipt

NO_BALLOT = Ballot(0, b"")
SIGNED_BY_NEW = frozenset({Kind.STORED, Kind.FAILED, Kind.COMPLETED})


class Facts(NamedTuple):
    """Facts about the reshare attempts of one generation (`gid`).

    Sets contain `rid`s unless their type says otherwise.
    """

    stored: frozenset[bytes] = frozenset()  # Attempts with a STORED receipt of every new party.
    failed: frozenset[bytes] = frozenset()
    doomed: frozenset[bytes] = frozenset()  # Attempts with a new party that has signed FAILED, and no STORED.
    committed: frozenset[bytes] = frozenset()  # Attempts with enough CONFIRMED receipts to be committed.
    aborted: frozenset[bytes] = frozenset()  # Attempts with enough ABORTED receipts to be aborted.
    kept: frozenset[bytes] = frozenset()  # Attempts with t ABORTED receipts, so that f liars can't commit them.
    unanimous: frozenset[bytes] = frozenset()  # Attempts with an ABORTED receipt of every old party.
    deleting: frozenset[bytes] = frozenset()  # Attempts with a DELETED receipt of an old party, for any ballot.
    complete: frozenset[Ballot] = frozenset()  # Ballots with enough DELETED receipts to be complete.
    proposed: frozenset[Ballot] = frozenset()
    carriable: frozenset[Ballot] = frozenset()  # Proposed ballots under which an attempt may continue.
    highest: Ballot = NO_BALLOT  # The highest ballot in any receipt or attempt.
    conflicted: bool = False  # True if a party signed receipts that contradict each other.

    @property
    def completed(self) -> frozenset[bytes]:
        return frozenset(ballot.rid for ballot in self.complete)


class Conflict(NamedTuple):
    """Two receipts of one party that contradict each other.

    The party is dishonest, or its machine was restored from a backup.
    """

    party: bytes
    first: Receipt
    second: Receipt


def counts_for(receipt: Receipt, attempt: Attempt) -> bool:
    """Return whether this receipt counts for the attempt.

    It must have the attempt's `rid` and digest. Its signer must be in the quorum that signs receipts of this kind.
    """
    return (
        receipt.rid == attempt.rid
        and (receipt.kind not in DIGESTED or (receipt.digest is not None and receipt.digest == attempt.digest))
        and receipt.party in (attempt.new if receipt.kind in SIGNED_BY_NEW else attempt.old)
    )


def stored_needed(attempt: Attempt) -> int:
    return len(attempt.new)


def confirmed_needed(attempt: Attempt) -> int:
    return attempt.d


def aborted_needed(attempt: Attempt) -> int:
    return attempt.n - attempt.d + 1


def kept_needed(attempt: Attempt) -> int:
    return attempt.t


def deleted_needed(attempt: Attempt) -> int:
    return attempt.d


def deleted_for(receipt: Receipt) -> Ballot:
    """Return the ballot for which a DELETED receipt counts. It counts for no other ballot of the same attempt."""
    return receipt.ballot


def tolerated_liars(attempts: Collection[Attempt]) -> int:
    """Return the number of dishonest old parties that every one of these attempts tolerates."""
    return min((attempt.f for attempt in attempts), default=0)


def reports_needed(attempts: Collection[Attempt]) -> int:
    """Return how many parties must report an accepted ballot, so that at least one of them is honest."""
    return tolerated_liars(attempts) + 1


def promises_needed(attempts: Collection[Attempt]) -> int:
    """Return how many old parties must promise a higher ballot before an attempt may continue under it."""
    return min((attempt.t for attempt in attempts), default=0) + tolerated_liars(attempts)


def highest_reported(promises: Iterable[Receipt], needed: int) -> Ballot | None:
    """Return the highest accepted ballot that at least `needed` parties have reported, or None.

    If fewer parties report it, all of them may be dishonest. A report of a higher ballot of the same attempt counts
    as well.
    """
    reported: dict[bytes, dict[bytes, Ballot]] = {}
    for promise in promises:
        if promise.reported is not None:
            by_party = reported.setdefault(promise.reported.rid, {})
            by_party[promise.party] = max(promise.reported, by_party.get(promise.party, promise.reported))
    ranked = (sorted(ballots.values(), reverse=True) for ballots in reported.values())
    return max((ballots[needed - 1] for ballots in ranked if len(ballots) >= needed), default=None)


def may_carry(ballot: Ballot, promises: Collection[Receipt], attempts: Collection[Attempt]) -> bool:
    """Return whether a committed attempt may continue under `ballot`, which was proposed for it.

    Enough parties must have signed PROMISED for this ballot. If the highest accepted ballot that they report belongs to
    another attempt, that attempt must continue instead.
    """
    if len({promise.party for promise in promises}) < promises_needed(attempts):
        return False
    highest = highest_reported(promises, reports_needed(attempts))
    return highest is None or highest.rid == ballot.rid


def conflicts(attempts: Collection[Attempt], receipts: Collection[Receipt]) -> Iterator[Conflict]:
    """Yield every pair of receipts in which a party contradicts itself.

    A party that has promised a higher ballot must not erase its share for a lower one. So its PROMISED and DELETED
    receipts contradict each other, with two exceptions:

    * The party had erased its share before it promised. Its PROMISED receipt then reports the ballot of the deletion,
      or a later one.
    * Enough other parties have signed DELETED to complete the attempt, so this party had to follow them.
    """
    by_party: dict[bytes, list[Receipt]] = {}
    for receipt in receipts:
        by_party.setdefault(receipt.party, []).append(receipt)
    deleted: dict[Ballot, set[bytes]] = {}
    for receipt in receipts:
        if receipt.kind == Kind.DELETED:
            deleted.setdefault(receipt.ballot, set()).add(receipt.party)
    needed = {attempt.rid: attempt.d for attempt in attempts}
    for party, own in by_party.items():
        for index, first in enumerate(own):
            for second in own[index + 1 :]:
                if first.rid == second.rid and _contradict(first, second):
                    yield Conflict(party, first, second)
        promises = [receipt for receipt in own if receipt.kind == Kind.PROMISED]
        for deletion in own:
            if deletion.kind != Kind.DELETED:
                continue
            others = len(deleted[deletion.ballot] - {party})
            if deletion.rid in needed and others >= needed[deletion.rid]:
                continue
            for promise in promises:
                unreported = promise.reported is None or promise.reported < deletion.ballot
                if deletion.ballot < promise.ballot and unreported:
                    yield Conflict(party, promise, deletion)


def _contradict(first: Receipt, second: Receipt) -> bool:
    """Return whether these two receipts about one `rid` contradict each other.

    An honest party signs at most one of them.
    """
    if first.kind == second.kind:
        if first.kind == Kind.PROMISED:
            return first.k == second.k and first != second
        return first.digest != second.digest and first.digest is not None and second.digest is not None
    kinds = {first.kind, second.kind}
    return kinds == {Kind.CONFIRMED, Kind.ABORTED} or kinds == {Kind.STORED, Kind.FAILED}


def read(attempts: Collection[Attempt], receipts: Collection[Receipt]) -> Facts:
    """Return all facts about these attempts that follow from the receipts."""
    conflicted = next(conflicts(attempts, receipts), None) is not None
    return count(attempts, receipts)._replace(conflicted=conflicted)


def count(attempts: Collection[Attempt], receipts: Collection[Receipt]) -> Facts:
    """Return the same facts as `read`, but without the search for conflicts. `conflicted` is always False."""
    stored, failed, doomed, committed, aborted, kept, unanimous, deleting = (set[bytes]() for _ in range(8))
    complete, proposed, carriable = (set[Ballot]() for _ in range(3))
    for attempt in attempts:
        signers: dict[Kind, set[bytes]] = {}
        deletions: dict[Ballot, set[bytes]] = {}
        promises: dict[Ballot, list[Receipt]] = {}
        for receipt in receipts:
            if not counts_for(receipt, attempt):
                continue
            signers.setdefault(receipt.kind, set()).add(receipt.party)
            if receipt.kind == Kind.DELETED:
                deletions.setdefault(Ballot(deleted_for(receipt).k, attempt.rid), set()).add(receipt.party)
            elif receipt.mode == Mode.CARRYING:
                promises.setdefault(receipt.ballot, []).append(receipt)
        counts = {kind: len(parties) for kind, parties in signers.items()}
        for kind, threshold, target in (
            (Kind.STORED, stored_needed(attempt), stored),
            (Kind.FAILED, 1, failed),
            (Kind.CONFIRMED, confirmed_needed(attempt), committed),
            (Kind.ABORTED, aborted_needed(attempt), aborted),
            (Kind.ABORTED, kept_needed(attempt), kept),
            (Kind.ABORTED, attempt.n, unanimous),
            (Kind.DELETED, 1, deleting),
        ):
            if counts.get(kind, 0) >= threshold:
                target.add(attempt.rid)
        if signers.get(Kind.FAILED, set()) - signers.get(Kind.STORED, set()):
            doomed.add(attempt.rid)
        complete.update(b for b, parties in deletions.items() if len(parties) >= deleted_needed(attempt))
        proposed.update(promises)
        carriable.update(b for b, received in promises.items() if may_carry(b, received, attempts))
    ballots = [*(receipt.ballot for receipt in receipts), *(attempt.ballot for attempt in attempts)]
    return Facts(
        stored=frozenset(stored),
        failed=frozenset(failed),
        doomed=frozenset(doomed),
        committed=frozenset(committed),
        aborted=frozenset(aborted),
        kept=frozenset(kept),
        unanimous=frozenset(unanimous),
        deleting=frozenset(deleting),
        complete=frozenset(complete),
        proposed=frozenset(proposed),
        carriable=frozenset(carriable),
        highest=max(ballots, default=NO_BALLOT),
    )
