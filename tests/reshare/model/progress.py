"""Checks of the invariant I4 of docs/internals/lifecycle.md: the parties can finish a reshare.

They play the real transition table forward, with operators who give the right orders and holders that answer truly.

* Within the tolerated number of dead parties and lost old shares, the others can finish from every state.
* Further losses can strand a key, but the rule must not. So while the old quorum is short, no unexcused step may take
  away the way to finish, whichever of the parties that lost their shares are dead.

The second check makes two exceptions, because the promises for a carry are final and wait for no evidence. Operators
can strand new shares if they carry an attempt that has lost its new quorum, or while fewer than p parties are alive.
"""

from collections import Counter
from collections.abc import Iterable
from functools import cache
from itertools import combinations

from reshare.rule.facts import count
from reshare.rule.table import enabled
from reshare.rule.types import Ballot, Mode, Receipt
from tests.reshare.model.answers import LOST_OLD, USER_DELETED, Receipts, Shares, shares_after
from tests.reshare.model.knowledge import Knowledge
from tests.reshare.model.world import Local, State, World

_RESCUE = frozenset(
    {"reissue", "erase", "attest", "accept confirmed", "accept following", "accept gone", "accept completed"}
    | {"accept ordered", "answer", "confirm"}
)
_PROPOSE = frozenset({"propose"})
_NONE = Ballot(0, b"")


class Progress:
    def __init__(self, world: World) -> None:
        self.world = world
        self._olds = world.size.leaving + world.size.staying
        self._rescued: dict[tuple[State, State], bool] = {}
        self._completed: dict[tuple[State, State], bool] = {}
        self._result, self._marked, self._read = cache(self._result), cache(self._marked), cache(self._read)

    def _marked(self, state: State, mark: str) -> list[int]:
        """Return the positions of the parties that have this mark."""
        parties = (self.world.locals[identifier] for identifier in state)
        return [position for position, party in enumerate(parties) if any(r.kind == mark for r in party.sent)]

    def can_always_finish(self, state: State) -> bool:
        """Return whether a reshare can finish if the largest tolerated number of old parties falls silent.

        A lost or deleted old share uses up the tolerance for one party. Return True if losses exceed what I4 covers.
        """
        size, lost = self.world.size, self._marked(state, LOST_OLD)
        silent = size.tolerated - len({*lost, *self._marked(state, USER_DELETED)})
        if (lost and silent < 0) or self._shares(state).ruined:
            return True
        olds, joiners = state[: self._olds], state[self._olds :]
        survivors = {tuple(sorted(living)) for living in combinations(olds, len(olds) - max(0, silent))}
        return all(self._can_finish(living, joiners) for living in survivors)

    def strands(self, before: State, after: State) -> bool:
        """Return whether a step leaves the parties unable to complete any attempt, although they could before.

        Each party has the same position in both states.
        """
        lost = self._marked(before, LOST_OLD)
        carried = {promise.rid for promise in self._carries(after) - self._carries(before)}
        if carried & self._shares(before).ruined:
            return False
        most = min(len(lost), self._olds - self.world.attempts[0].p) if carried else len(lost)
        deaths = (dead for number in range(most + 1) for dead in combinations(lost, number))
        return any(self._can_complete(before, dead) and not self._can_complete(after, dead) for dead in deaths)

    def _carries(self, state: State) -> Counter[Receipt]:
        return Counter(r for each in state for r in self.world.locals[each].sent if r.mode == Mode.CARRYING)

    def _shares(self, state: State) -> Shares:
        return shares_after(self.world.attempts, tuple(self.world.locals[identifier].sent for identifier in state))

    def _can_complete(self, state: State, dead: tuple[int, ...]) -> bool:
        living = tuple(sorted(each for position, each in enumerate(state[: self._olds]) if position not in dead))
        key = (living, state[self._olds :])
        found = self._completed.get(key)
        if found is None:
            parties, joiners = ([self.world.locals[identifier] for identifier in group] for group in key)
            found = self._completed[key] = any(self._completes(parties, joiners, rid) for rid in self.world.rids)
        return found

    def _completes(self, parties: list[Local], joiners: list[Local], rid: bytes) -> bool:
        """Return whether these parties can complete this attempt, if need be by proposing it again in turn."""
        known = self._knowledge(parties, joiners)
        if rid not in known.facts.stored or rid in known.shares.ruined:
            return False
        for proposer in range(len(parties) + 1):
            while (after := self._act(parties, range(len(parties)), _RESCUE, joiners, rid)) != parties:
                parties = after
            if rid in self._knowledge(parties, joiners).facts.completed:
                return True
            parties = self._act(parties, range(len(parties))[proposer : proposer + 1], _PROPOSE, joiners, rid)
        return False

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
        accepted = frozenset(p.acceptor.accepted.rid for p in parties if p.acceptor.accepted is not None)
        return self._read(tuple(p.sent for p in parties), tuple(p.sent for p in joiners), accepted, only)

    def _read(
        self, olds: tuple[Receipts, ...], joiners: tuple[Receipts, ...], accepted: frozenset[bytes], only: bytes | None
    ) -> Knowledge:
        names = self.world.names
        senders = [*zip(names, olds, strict=False), *zip(names[self._olds :], joiners, strict=False)]
        received = frozenset(r._replace(party=name) for name, sent in senders for r in sent if only in (None, r.rid))
        facts = count([each for each in self.world.attempts if only in (None, each.rid)], received)
        # A party that has accepted an attempt, or promised to carry it, holds its commit certificate.
        certified = accepted | {ballot.rid for ballot in facts.proposed}
        shares = shares_after(self.world.attempts, (*olds, *joiners))
        return Knowledge(facts._replace(committed=facts.committed | certified), frozenset(), shares)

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
        known, after = self._knowledge(parties, joiners, rid if alone else None), list(parties)
        for index in acting:
            after[index] = self._result(parties[index], known, names, rid)
        return after

    def _result(self, local: Local, known: Knowledge, names: frozenset[str], rid: bytes | None) -> Local:
        table = tuple(transition for transition in self.world.table if transition.name in names)
        for view in self.world.views(local, known):
            for move in enabled(view, table):
                if rid is not None and move.attempt is not None and move.attempt.rid != rid:
                    continue
                result = local
                for step in move.steps:
                    result = self.world.apply(result, step)
                if result != local:
                    return result
        return local
