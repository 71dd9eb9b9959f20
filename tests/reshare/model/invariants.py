"""Checks of the invariants I1 to I5 of docs/internals/lifecycle.md in a state of the model.

They use the existing shares and all sent receipts. They count the receipts without the code of the commit rule, so that
a mistake in that code is found.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import combinations
from typing import NamedTuple

from reshare.rule.facts import conflicts, count
from reshare.rule.table import Transition, enabled
from reshare.rule.types import Ballot, Kind
from tests.reshare.model.knowledge import LOST, Knowledge
from tests.reshare.model.world import Local, State, World

_RESCUE = frozenset(
    {"reissue", "erase", "attest", "accept confirmed", "accept following", "accept gone", "accept completed"}
    | {"accept ordered", "answer", "confirm"}
)
_PROPOSE = frozenset({"propose"})
_NONE = Ballot(0, b"")


class Sent(NamedTuple):
    """The attempts that are committed, aborted or complete according to all sent receipts.

    They are counted without `reshare.rule.facts`.
    """

    committed: frozenset[bytes]
    aborted: frozenset[bytes]
    complete: frozenset[bytes]


class Fate(NamedTuple):
    """The state of one party's old share and new shares.

    `stored`, `destroyed`, `active` and `lost` are bit masks of new shares. Bit i stands for the share of attempt i.
    """

    old_key: bool
    stored: int
    destroyed: int
    active: int
    lost: int
    erased_for: bytes | None
    user_deleted: bool


class Judge:
    def __init__(self, world: World, *, check_i4: bool = False, check_blame: bool = True) -> None:
        self.world, self.check_i4, self.check_blame = world, check_i4, check_blame
        self._sent: dict[tuple[tuple[int, ...], ...], Sent] = {}
        self._accused: dict[tuple[int, tuple[int, ...]], bool] = {}
        self._fates: dict[int, Fate] = {}
        self._rescued: dict[tuple[tuple[int, ...], tuple[int, ...]], bool] = {}
        self.all = (1 << len(world.rids)) - 1

    def mask(self, rids: frozenset[bytes]) -> int:
        return sum(1 << index for index, rid in enumerate(self.world.rids) if rid in rids)

    def fate(self, identifier: int) -> Fate:
        found = self._fates.get(identifier)
        if found is None:
            local = self.world.locals[identifier]
            stored = frozenset(r.rid for r in local.sent | local.acceptor.issued if r.kind == Kind.STORED)
            lost = frozenset(r.rid for r in local.sent if r.kind == LOST)
            accepted = local.acceptor.accepted
            erased = accepted is not None and not local.old_key and not local.acceptor.deleted
            found = self._fates[identifier] = Fate(
                local.old_key,
                self.mask(stored & local.new_keys),
                self.mask(stored - local.new_keys - lost),
                self.mask(local.active),
                self.mask(lost),
                accepted.rid if accepted is not None and erased else None,
                local.acceptor.deleted,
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
        stored, destroyed, active = self.all, 0, 0
        for fate in joint:
            stored &= fate.stored | fate.lost
            destroyed |= fate.destroyed
            active |= fate.active
        for bit in (1 << index for index in range(len(world.rids))):
            if len([fate for fate in joint if fate.stored & bit]) < world.size.new_t:
                stored &= ~bit
        if olds < world.size.t and not stored:
            return "I1"
        complete = self.mask(sent.complete)
        if active and (olds >= world.size.t or active & (active - 1) or complete & ~active):
            return "I2"
        if active & destroyed:
            return "I3"
        if any(fate.erased_for is not None and fate.erased_for not in sent.committed for fate in fates):
            return "I5"
        if not world.size.liar and sent.committed & sent.aborted:
            return "I5"
        if self.check_blame and self.accuses(state):
            return "accused"
        return "I4" if self.check_i4 and not self.can_always_finish(state) else None

    # Invariant I4: the parties can always finish a reshare

    def can_always_finish(self, state: State) -> bool:
        """Return whether a reshare can finish if the largest tolerated number of old parties falls silent."""
        size = self.world.size
        olds, joiners = state[: size.leaving + size.staying], state[size.leaving + size.staying :]
        given_up = sum(self.fate(identifier).user_deleted for identifier in olds)
        silent = max(0, size.tolerated - given_up)
        survivors = {tuple(sorted(living)) for living in combinations(olds, len(olds) - silent)}
        return all(self._can_finish(living, joiners) for living in survivors)

    def _can_finish(self, living: tuple[int, ...], joiners: tuple[int, ...]) -> bool:
        found = self._rescued.get((living, joiners))
        if found is None:
            parties = [self.world.locals[identifier] for identifier in living]
            holding = sum(p.old_key and p.acceptor.accepted is None and not p.acceptor.deleted for p in parties)
            found = holding >= self.world.size.t + self.world.size.extra
            found = found or self._carried(parties, [self.world.locals[identifier] for identifier in joiners])
            self._rescued[living, joiners] = found
        return found

    def _carried(self, parties: list[Local], joiners: list[Local]) -> bool:
        """Return whether these parties can complete a committed attempt that one of them proposes again.

        In each round, the party that accepted the highest ballot proposes that ballot's attempt again, and the others
        answer. If the commit rule forbids that proposal, the party makes any proposal that the rule allows. The first
        proposal considers only receipts about its own attempt, so more rounds may be needed.
        """
        alone = True
        for _ in range(len(self.world.rids) + 3):
            accepted = [party.acceptor.accepted or _NONE for party in parties]
            highest = max(accepted)
            if highest == _NONE:
                return False
            proposer = (accepted.index(highest),)
            proposed = self._act(parties, proposer, _PROPOSE, joiners, highest.rid, alone=alone)
            parties = proposed if proposed != parties else self._act(parties, proposer, _PROPOSE, joiners)
            alone = False
            while (after := self._act(parties, range(len(parties)), _RESCUE, joiners)) != parties:
                parties = after
            if self._knowledge(parties, joiners).facts.complete:
                return True
        return False

    def _knowledge(self, parties: list[Local], joiners: list[Local], only: bytes | None = None) -> Knowledge:
        proofs, first = self.world.names, self.world.size.leaving + self.world.size.staying
        senders = [(proofs[index], party) for index, party in enumerate(parties)]
        senders += [(proofs[first + index], party) for index, party in enumerate(joiners)]
        received = frozenset(
            r._replace(party=proof) for proof, party in senders for r in party.sent if only in (None, r.rid)
        )
        facts = count([each for each in self.world.attempts if only in (None, each.rid)], received)
        lost = tuple(r.rid for _, party in senders for r in party.sent if r.kind == LOST)
        certified = frozenset(p.acceptor.accepted.rid for p in parties if p.acceptor.accepted is not None)
        return Knowledge(facts._replace(committed=facts.committed | certified), frozenset(), lost)

    def _act(
        self,
        parties: list[Local],
        acting: Iterable[int],
        names: frozenset[str],
        joiners: list[Local],
        rid: bytes | None = None,
        *,
        alone: bool = False,
    ) -> list[Local]:
        """Let each party in `acting` perform one transition that changes something.

        No party sees the receipts that the others send in this call.
        """
        table = tuple(transition for transition in self.world.table if transition.name in names)
        known, after = self._knowledge(parties, joiners, rid if alone else None), list(parties)
        for index in acting:
            after[index] = next(self._results(parties[index], known, table, rid), parties[index])
        return after

    def _results(
        self, local: Local, known: Knowledge, table: tuple[Transition, ...], rid: bytes | None
    ) -> Iterator[Local]:
        for view in self.world.views(local, known):
            for move in enabled(view, table):
                if rid is not None and (move.attempt is None or move.attempt.rid != rid):
                    continue
                result = local
                for step in move.steps:
                    result = self.world.apply(result, step)
                if result != local:
                    yield result
