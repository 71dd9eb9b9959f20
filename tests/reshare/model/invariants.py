"""Checks of the invariants I2 to I5 of docs/internals/lifecycle.md in a state of the model. `harm.py` has the others.

They use the existing shares and all sent receipts. They count the receipts without the code of the commit rule, so that
a mistake in that code is found.
"""

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from reshare.rule.facts import conflicts
from reshare.rule.types import Kind
from tests.reshare.model.answers import LOST, LOST_OLD
from tests.reshare.model.progress import Progress
from tests.reshare.model.world import Local, State, World


class Sent(NamedTuple):
    """The attempts that are committed, aborted or complete according to all sent receipts.

    They are counted without `reshare.rule.facts`. `stored` has those with a STORED of every new party.
    """

    committed: frozenset[bytes]
    aborted: frozenset[bytes]
    complete: frozenset[bytes]
    stored: frozenset[bytes]


class Fate(NamedTuple):
    """The state of one party's old share and new shares.

    `destroyed` and `active` are bit masks of new shares. Bit i stands for the share of attempt i.
    """

    old_key: bool
    destroyed: int
    active: int
    erased_for: bytes | None


class Judge:
    def __init__(self, world: World, *, check_i4: bool = False, check_blame: bool = True) -> None:
        self.world, self.check_i4, self.check_blame = world, check_i4, check_blame
        self._sent: dict[tuple[tuple[int, ...], ...], Sent] = {}
        self._accused: dict[tuple[int, tuple[int, ...]], bool] = {}
        self._fates: dict[int, Fate] = {}
        self.progress = Progress(world)

    def mask(self, rids: frozenset[bytes]) -> int:
        return sum(1 << index for index, rid in enumerate(self.world.rids) if rid in rids)

    def fate(self, identifier: int) -> Fate:
        found = self._fates.get(identifier)
        if found is None:
            local = self.world.locals[identifier]
            stored = frozenset(r.rid for r in local.sent | local.acceptor.issued if r.kind == Kind.STORED)
            lost = frozenset(r.rid for r in local.sent if r.kind == LOST)
            accepted = local.acceptor.accepted
            is_gone = local.acceptor.deleted or any(r.kind == LOST_OLD for r in local.sent)
            erased = not local.old_key and not is_gone
            found = self._fates[identifier] = Fate(
                local.old_key,
                self.mask(stored - local.new_keys - lost),
                self.mask(local.active),
                accepted.rid if accepted is not None and erased else None,
            )
        return found

    def sent(self, state: State) -> Sent:
        key = self.world.parts(state)[:2]
        found = self._sent.get(key)
        if found is None:
            receipts, n, d = self.world.receipts(state), self.world.size.n, self.world.size.d
            votes = Counter((r.kind, r.rid) for r in receipts)
            deletions = Counter((r.k, r.rid) for r in receipts if r.kind == Kind.DELETED)
            found = self._sent[key] = Sent(
                frozenset(rid for rid in self.world.rids if votes[Kind.CONFIRMED, rid] >= d),
                frozenset(rid for rid in self.world.rids if votes[Kind.ABORTED, rid] >= n - d + 1),
                frozenset(rid for (_, rid), parties in deletions.items() if parties >= d),
                frozenset(a.rid for a in self.world.attempts if votes[Kind.STORED, a.rid] == len(a.new)),
            )
        return found

    def accused(self, sent: int, deletions: tuple[int, ...]) -> bool:
        """Return whether the commit rule wrongly finds a contradiction in the receipts of an honest party."""
        key = (sent, deletions)
        found = self._accused.get(key)
        if found is None:
            own = next(iter(local.sent for local in self._senders(sent)))
            others = list(deletions)
            others.remove(self.world.parts_of[sent][1])
            received = [receipt._replace(party=b"accused") for receipt in own]
            for index, number in enumerate(others):
                received += [receipt._replace(party=bytes([index])) for receipt in self.world.part_receipts[number]]
            # Add every DELETED that the dishonest party can sign. These may have completed an attempt, so that the
            # honest party had to erase its share.
            received += [receipt for receipt in self.world.lies if receipt.kind == Kind.DELETED]
            found = any(conflict.party == b"accused" for conflict in conflicts(self.world.attempts, received))
            self._accused[key] = found
        return found

    def _senders(self, sent: int) -> Iterator[Local]:
        return (self.world.locals[index] for index, number in enumerate(self.world.sent_of) if number == sent)

    def accuses(self, state: State) -> bool:
        """Return whether the commit rule wrongly accuses any honest party in this state."""
        deletions = self.world.parts(state)[1]
        return any(self.accused(sent, deletions) for sent in {self.world.sent_of[each] for each in state})

    def violated(self, state: State) -> str | None:
        """Return the name of an invariant that this state breaks, or None if it breaks none."""
        world, sent = self.world, self.sent(state)
        fates = [self.fate(identifier) for identifier in state]
        joint = fates[world.size.leaving :]
        olds = sum(fate.old_key for fate in fates) + world.size.liar
        destroyed, active = 0, 0
        for fate in joint:
            destroyed |= fate.destroyed
            active |= fate.active
        complete = self.mask(sent.complete)
        if active and (olds >= world.size.t or active & (active - 1) or complete & ~active):
            return "I2"
        if active & destroyed:
            return "I3"
        if any(fate.erased_for is not None and fate.erased_for not in sent.committed for fate in fates):
            return "I5"
        if sent.committed - sent.stored or (not world.size.liar and sent.committed & sent.aborted):
            return "I5"
        if self.check_blame and self.accuses(state):
            return "accused"
        return "I4" if self.check_i4 and not self.progress.can_always_finish(state) else None
