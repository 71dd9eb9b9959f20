"""The search's checks of single steps, on arrays. `harm.py` and `progress.py` judge each distinct case once."""

from functools import cache
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from tests.reshare.model.harm import Stake, gives_up_anything, harm, stake_of
from tests.reshare.model.progress import Progress
from tests.reshare.model.world import State, World

Array = NDArray[np.int64]


class Harm(NamedTuple):
    """A step that breaks an invariant. `row` is the index of the state before it."""

    violated: str
    row: int
    label: str


class StepChecks:
    """The checks of I1 and I6, and with `progress` also of I4."""

    def __init__(self, world: World, progress: Progress | None) -> None:
        self.world, self.progress = world, progress
        self._numbers: dict[Stake, int] = {}
        self._stakes: list[Stake] = []
        self._number_of: list[int] = []  # for each entry of `world.locals`, the index of its stake
        self._harm = cache(self._harm)

    def first_harm(self, ids: Array, rows: Array, column: int, results: Array) -> Harm | None:
        """Return a harmful one of these unexcused moves, or None.

        In each move, the party in `column` of one of the `rows` of `ids` reaches the corresponding one of `results`.
        """
        stake = self._stake_numbers()
        holds = np.array([each.holds_old_share for each in self._stakes], dtype=np.int64)[stake]
        size = self.world.size
        spare = holds[ids].sum(axis=1)[rows] + size.liar - size.t
        # No step does harm while it leaves t old shares.
        short = np.flatnonzero(spare - holds[ids[rows, column]] + holds[results] < 0)
        for move in self._distinct(stake[ids], rows[short], column, stake[results[short]]):
            row, result = int(rows[short[move]]), int(results[short[move]])
            if violated := self._harm(tuple(stake[ids[row]].tolist()), column, int(stake[result])):
                return Harm(violated, row, self._label(tuple(ids[row].tolist()), column, result))
        if self.progress is not None and size.old_losses:
            for row, result in zip(rows[spare < 0].tolist(), results[spare < 0].tolist(), strict=True):
                before = tuple(ids[row].tolist())
                is_step = self._stakes[stake[before[column]]].losses == self._stakes[stake[result]].losses
                if is_step and self.progress.strands(before, (*before[:column], result, *before[column + 1 :])):
                    return Harm("I4", row, self._label(before, column, result))
        return None

    def _stake_numbers(self) -> Array:
        for local in self.world.locals[len(self._number_of) :]:
            stake = stake_of(local)
            if stake not in self._numbers:
                self._numbers[stake] = len(self._stakes)
                self._stakes.append(stake)
            self._number_of.append(self._numbers[stake])
        return np.array(self._number_of, dtype=np.int64)

    def _distinct(self, stakes: Array, rows: Array, column: int, results: Array) -> Array:
        """Return the index of one move for each combination of stakes, among the moves that give up anything."""
        count = len(self._stakes)
        pairs, pair = np.unique(stakes[rows, column] * count + results, return_inverse=True)
        gives_up = [gives_up_anything(self._stakes[each // count], self._stakes[each % count]) for each in pairs]
        moves = np.flatnonzero(np.array(gives_up, dtype=np.bool_)[pair])
        case = pair[moves]
        for other in np.delete(stakes[rows[moves]], column, axis=1).T:
            case = np.unique(case * count + other, return_inverse=True)[1]
        return moves[np.unique(case, return_index=True)[1]]

    def _harm(self, stakes: tuple[int, ...], column: int, result: int) -> str | None:
        others = [self._stakes[number] for number in stakes]
        before = others.pop(column)
        return harm(self.world.size, others, before, self._stakes[result])

    def _label(self, state: State, column: int, result: int) -> str:
        return next(
            label for label, after in self.world.reach(state[column], self.world.knowledge(state)) if after == result
        )
