"""The facts that a party of the model may know after certain receipts were sent.

A party may have received only some of these receipts. This module tries as many combinations as are needed to find
every possible move.

To save time, votes, deletions and promises are counted separately, and each result is cached.
"""

from collections.abc import Iterator
from itertools import product
from typing import NamedTuple

from reshare.rule import facts as reading
from reshare.rule.facts import Facts
from reshare.rule.types import Attempt, Ballot, Kind, Mode, Receipt
from tests.reshare.model.answers import Receipts, Shares, shares_after


class Knowledge(NamedTuple):
    facts: Facts
    through: frozenset[bytes]  # attempts in which enough old parties have dealt
    shares: Shares = Shares()


Parts = tuple[tuple[Receipts, ...], ...]  # votes, deletions and promises, each as one set per party


def split_receipts(sent: Receipts) -> tuple[Receipts, Receipts, Receipts]:
    """Split one party's receipts into votes, DELETED receipts, and PROMISED receipts for proposals."""
    deletions = frozenset(r for r in sent if r.kind == Kind.DELETED)
    carrying = frozenset(r for r in sent if r.mode == Mode.CARRYING)
    return sent - deletions - carrying, deletions, carrying


class PossibleKnowledge:
    """Everything that a party may know after the parties `names` have sent certain receipts.

    `lies` has every receipt that the dishonest party could sign.
    """

    def __init__(
        self,
        attempts: tuple[Attempt, ...],
        names: tuple[bytes, ...],
        *,
        dealers: int,
        highest: int,
        lies: Receipts,
        reordered: bool,
    ) -> None:
        self._attempts, self._names, self._dealers = attempts, names, dealers
        self._highest, self._reordered = highest, reordered
        self._lies = split_receipts(lies)
        self._votes: dict[tuple[Receipts, ...], tuple[tuple[Facts, ...], frozenset[bytes]]] = {}
        self._deletions: dict[tuple[Receipts, ...], Facts] = {}
        self._promises: dict[tuple[Receipts, ...], tuple[Facts, ...]] = {}
        self._carried: dict[tuple[Ballot, Receipts], bool] = {}
        self._none = reading.count(attempts, ())

    def subsets(self, parts: Parts) -> tuple[Knowledge, ...]:
        """Return everything that a party may know, depending on which of the sent receipts it has received.

        `parts` has the votes, the DELETED receipts and the PROMISED receipts of all parties.
        """
        votes, through = self._voted(parts[0])
        everything, *bounded = self._promised(parts[2])
        found = [_together(votes[0], self._deleted(parts[1]), everything)]
        found += [_together(votes[0], self._none, promises) for promises in bounded]
        found += [_together(fewer, self._deleted(parts[1]), everything) for fewer in votes[1:]]
        shares = shares_after(self._attempts, parts[0])
        return tuple(Knowledge(facts, through, shares) for facts in dict.fromkeys(found))

    def _named(self, sent: tuple[Receipts, ...], part: int) -> Receipts:
        parties = zip(self._names, sent, strict=False)
        return frozenset(r._replace(party=name) for name, each in parties for r in each) | self._lies[part]

    def _voted(self, sent: tuple[Receipts, ...]) -> tuple[tuple[Facts, ...], frozenset[bytes]]:
        found = self._votes.get(sent)
        if found is None:
            receipts = self._named(sent, 0)
            subsets = [receipts]
            if self._reordered:
                subsets += [frozenset(r for r in receipts if r.kind != kind) for kind in (Kind.ABORTED, Kind.STORED)]
            facts = tuple(reading.count(self._attempts, subset) for subset in subsets)
            found = self._votes[sent] = facts, self.through(receipts)
        return found

    def through(self, receipts: Receipts) -> frozenset[bytes]:
        """Return the attempts in which enough parties have dealt for the protocol to succeed."""
        dealt = [r.rid for r in receipts if r.mode == Mode.DEALING]
        return frozenset(a.rid for a in self._attempts if dealt.count(a.rid) >= self._dealers)

    def _deleted(self, sent: tuple[Receipts, ...]) -> Facts:
        found = self._deletions.get(sent)
        if found is None:
            found = self._deletions[sent] = reading.count(self._attempts, self._named(sent, 1))
        return found

    def _promised(self, sent: tuple[Receipts, ...]) -> tuple[Facts, ...]:
        """Return the facts that a party may know from these PROMISED receipts.

        The first ones are from all receipts. The next ones are from the receipts for ballots with k <= 0, with k <= 1,
        and so on.
        """
        found = self._promises.get(sent)
        if found is None:
            receipts = self._named(sent, 2)
            carriable = frozenset(self._carriable(receipts))
            subsets = [receipts]
            subsets += [frozenset(r for r in receipts if r.k <= bound) for bound in range(self._highest + 1)]
            facts = (reading.count(self._attempts, subset) for subset in subsets)
            found = tuple(each._replace(carriable=carriable & each.proposed) for each in facts)
            self._promises[sent] = found
        return found

    def _carriable(self, receipts: Receipts) -> Iterator[Ballot]:
        """Yield the proposed ballots that a party may accept if it has received some of these PROMISED receipts."""
        carried: dict[Ballot, list[Receipt]] = {}
        for receipt in receipts:
            carried.setdefault(receipt.ballot, []).append(receipt)
        for ballot, received in carried.items():
            key = (ballot, frozenset(received))
            if key not in self._carried:
                self._carried[key] = any(reading.may_carry(ballot, some, self._attempts) for some in _choices(received))
            if self._carried[key]:
                yield ballot


def _together(votes: Facts, deletions: Facts, promises: Facts) -> Facts:
    return votes._replace(
        deleting=deletions.deleting,
        complete=deletions.complete,
        proposed=promises.proposed,
        carriable=promises.carriable,
        highest=max(votes.highest, deletions.highest, promises.highest),
    )


def _choices(promises: list[Receipt]) -> Iterator[tuple[Receipt, ...]]:
    """Yield every subset of these PROMISED receipts that may lead to a different result.

    In each subset, a party reports at most one ballot of each attempt.
    """
    by_party: dict[tuple[bytes, bytes | None], list[Receipt | None]] = {}
    for promise in promises:
        about = None if promise.reported is None else promise.reported.rid
        by_party.setdefault((promise.party, about), [None]).append(promise)
    for chosen in product(*by_party.values()):
        yield tuple(promise for promise in chosen if promise is not None)
