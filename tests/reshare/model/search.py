"""Breadth-first search over all states of the commit rule's model (`World`). It finds a shortest path to a violation.

To save time, each state is packed into 64 bits, and array look-ups find the next states. The rule and the invariants
are evaluated only once for each distinct case.
"""

from collections.abc import Iterator
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from reshare.rule.table import TABLE, Transition
from tests.reshare.model.answers import is_excused
from tests.reshare.model.invariants import Judge
from tests.reshare.model.step_checks import Harm, StepChecks
from tests.reshare.model.world import Size, State, World

Array = NDArray[np.int64]
Keys = NDArray[np.uint64]
CHUNK = 200_000  # number of states that are expanded at a time


class Found(NamedTuple):
    """The result of a search. `violated` is the broken invariant or None, `trace` the moves that led to it."""

    states: int
    violated: str | None
    trace: tuple[str, ...]
    possible_moves: frozenset[str]  # labels of all moves that were possible
    world: World  # has every move that the search has tried


class Level(NamedTuple):
    """The sorted states that are first reached after a certain number of moves.

    For each of them, `parents` has the index of the state before it in the previous level. `harm` is a step from that
    level which breaks an invariant, if there is one.
    """

    keys: Keys
    parents: Array
    harm: Harm | None = None


def search(
    size: Size,
    table: tuple[Transition, ...] = TABLE,
    *,
    check_i4: bool = False,
    check_blame: bool = True,
    first_moves: tuple[str, ...] = (),
    limit: int = 50_000_000,
) -> Found:
    """Search all states that are reachable at this size, or only those after `first_moves`.

    `check_i4` checks that the parties can always finish, `check_blame` that the rule accuses no honest party. Raise
    RuntimeError if there are more than `limit` states.
    """
    world = World(size, table)
    lattice = Lattice(world, Judge(world, check_i4=check_i4, check_blame=check_blame))
    first = np.sort(lattice.pack(np.array(states_after(world, first_moves), dtype=np.int64)))
    levels = [Level(first, np.zeros(len(first), dtype=np.int64))]
    seen = first
    while len(levels[-1].keys):
        level = lattice.following(levels[-1].keys, seen)
        seen = np.sort(np.concatenate([seen, level.keys]), kind="stable")
        levels.append(level)
        if level.harm is not None:
            trace = (*first_moves, *_trace(lattice, levels[:-1], level.harm.row), level.harm.label)
            return Found(len(seen), level.harm.violated, trace, frozenset(lattice.possible_moves), world)
        violation = lattice.violation(level.keys)
        if violation is not None:
            row, name = violation
            trace = (*first_moves, *_trace(lattice, levels, row))
            return Found(len(seen), name, trace, frozenset(lattice.possible_moves), world)
        if len(seen) > limit:
            raise RuntimeError(f"more than {limit} states: raise the limit, or choose a smaller size")
    return Found(len(seen), None, (), frozenset(lattice.possible_moves), world)


def states_after(world: World, first_moves: tuple[str, ...]) -> list[State]:
    """Return every state that this sequence of moves can lead to from the start."""
    frontier = [world.canonical(world.start)]
    for label in first_moves:
        frontier = sorted({after for state in frontier for name, after in world.successors(state) if name == label})
    return frontier


def _trace(lattice: "Lattice", levels: list[Level], row: int) -> tuple[str, ...]:
    names: list[str] = []
    for before, level in zip(reversed(levels[:-1]), reversed(levels), strict=False):
        parent = int(level.parents[row])
        state, after = lattice.state(before.keys[parent]), lattice.state(level.keys[row])
        names.append(next(name for name, result in lattice.world.successors(state) if result == after))
        row = parent
    return tuple(reversed(names))


class Lattice:
    """The model (`World`) with its states in arrays. Each row is a state, and each column is a party."""

    def __init__(self, world: World, judge: Judge) -> None:
        self.world, self.judge = world, judge
        self.possible_moves: set[str] = set()
        self._steps = StepChecks(world, judge.progress if judge.check_i4 else None)
        self._width = len(world.start)
        self._bits = 64 // max(1, self._width)

    # Packing of states into numbers, and groups of states with the same receipts

    def pack(self, ids: Array) -> Keys:
        """Pack each row into one number, with the parties of each role sorted.

        Raise OverflowError if a row needs more than 64 bits.
        """
        if len(self.world.locals) >> self._bits:
            raise OverflowError("the states do not fit into 64 bits: choose a smaller size")
        ids = self._sorted(ids)
        keys = np.zeros(len(ids), dtype=np.uint64)
        for column in range(self._width):
            keys = (keys << np.uint64(self._bits)) | ids[:, column].astype(np.uint64)
        return keys

    def unpack(self, keys: Keys) -> Array:
        """Return the rows that `pack` has turned into these numbers."""
        mask = np.uint64((1 << self._bits) - 1)
        shifts = [np.uint64(self._bits * (self._width - 1 - column)) for column in range(self._width)]
        return np.stack([((keys >> shift) & mask).astype(np.int64) for shift in shifts], axis=1)

    def state(self, key: np.uint64) -> State:
        """Return one state in the form that World uses."""
        return tuple(int(each) for each in self.unpack(np.array([key], dtype=np.uint64))[0])

    def _sorted(self, ids: Array) -> Array:
        low, mid, high, end = self.world.groups
        return np.concatenate([np.sort(ids[:, a:b], axis=1) for a, b in ((low, mid), (mid, high), (high, end))], axis=1)

    def _alike(self, ids: Array, part: int) -> Array:
        """Return a number for each row of `ids`. Rows with the same receipts get the same number.

        Only one `part` of the receipts is compared: votes (0), deletions (1) or promises (2).
        """
        parts = np.array([numbers[part] for numbers in self.world.parts_of], dtype=np.int64)
        sent = np.array(self.world.sent_of, dtype=np.int64)
        return np.unique(self.pack(parts[sent[ids]]), return_inverse=True)[1]

    def _cases(self, ids: Array, parts: tuple[int, ...]) -> tuple[Array, Array]:
        """Group the states (`ids`) in which these parts of the receipts are equal.

        Return the number of each state's group, and the index of one state of each group.
        """
        number = np.zeros(len(ids), dtype=np.int64)
        for part in parts:
            alike = self._alike(ids, part)
            number = np.unique(number * (alike.max(initial=0) + 1) + alike, return_inverse=True)[1]
        _, rows = np.unique(number, return_index=True)
        return number, rows

    # Moves from one level of the search to the next

    def following(self, keys: Keys, seen: Keys) -> Level:
        """Return the next level of the search: all successors of `keys` that are not in `seen`."""
        found, parents = np.zeros(0, dtype=np.uint64), np.zeros(0, dtype=np.int64)
        first_harm = None
        for start in range(0, len(keys), CHUNK):
            after, rows, harm = self._expanded(self.unpack(keys[start : start + CHUNK]))
            if first_harm is None and harm is not None:
                first_harm = harm._replace(row=harm.row + start)
            after, first = np.unique(after, return_index=True)
            fresh = ~_member(after, seen) & ~_member(after, found)
            merged = np.concatenate([found, after[fresh]])
            origin = np.concatenate([parents, rows[first][fresh] + start])
            order = np.argsort(merged, kind="stable")
            found, parents = merged[order], origin[order]
        return Level(found, parents, first_harm)

    def _expanded(self, ids: Array) -> tuple[Keys, Array, Harm | None]:
        """Return every successor of these rows, the index of the row that it comes from, and any harmful step."""
        case, rows = self._cases(ids, (0, 1, 2))
        known = np.array([self.world.knowledge(tuple(map(int, ids[row]))) for row in rows], dtype=np.int64)[case]
        results: list[tuple[Array, Array]] = []
        harm = None
        for column in range(self._width):
            mine = np.arange(len(ids))
            if column not in self.world.groups:
                mine = mine[ids[:, column] != ids[:, column - 1]]
            row, party, unexcused = self._moved(ids[mine, column], known[mine])
            harm = harm or self._steps.first_harm(ids, mine[row[unexcused]], column, party[unexcused])
            after = ids[mine[row]]
            after[:, column] = party
            results.append((after, mine[row]))
        after = np.concatenate([each for each, _ in results])
        origin = np.concatenate([each for _, each in results])
        within = self._bounded(after)
        return self.pack(after[within]), origin[within], harm

    def _moved(self, party: Array, known: Array) -> tuple[Array, Array, NDArray[np.bool_]]:
        """Return every move that one party of each row can make with its knowledge.

        A move has the index of the row, the number of the party's state after the move, and whether it is unexcused.
        """
        pairs, which = np.unique(known * (1 << 32) + party, return_inverse=True)
        reached = [self.world.reach(int(pair) & 0xFFFFFFFF, int(pair) >> 32) for pair in pairs]
        self.possible_moves.update(name for reach in reached for name, _ in reach)
        lengths = np.array([len(reach) for reach in reached], dtype=np.int64)
        flat = np.array([result for reach in reached for _, result in reach], dtype=np.int64)
        starts = np.concatenate([[0], np.cumsum(lengths)[:-1]]).astype(np.int64)
        counts = lengths[which]
        row = np.repeat(np.arange(len(party)), counts)
        place = np.arange(len(row)) - np.repeat(np.cumsum(counts) - counts, counts)
        unexcused = np.array([not is_excused(name) for reach in reached for name, _ in reach], dtype=np.bool_)
        move = starts[which][row] + place
        return row, flat[move], unexcused[move]

    def _bounded(self, ids: Array) -> NDArray[np.bool_]:
        """Return the rows (as a mask) in which users have deleted no more shares than this search allows."""
        deleted = np.array([local.acceptor.deleted for local in self.world.locals], dtype=np.int64)
        within: NDArray[np.bool_] = deleted[ids].sum(axis=1) <= self.world.size.deletions
        return within

    # Checks of the invariants

    def violation(self, keys: Keys) -> tuple[int, str] | None:
        """Return the first row that breaks an invariant, with the invariant's name.

        Return None if no row breaks one.
        """
        for start in range(0, len(keys), CHUNK):
            ids = self.unpack(keys[start : start + CHUNK])
            for row in np.flatnonzero(self.suspects(ids)):
                name = self.judge.violated(tuple(map(int, ids[row])))
                if name is not None:
                    return start + int(row), name
        return None

    def suspects(self, ids: Array) -> NDArray[np.bool_]:
        """Return which rows may break an invariant, so that `Judge` must check them one by one."""
        size, judge = self.world.size, self.judge
        fates = [judge.fate(identifier) for identifier in range(len(self.world.locals))]
        index = {rid: number for number, rid in enumerate(self.world.rids)}
        old_key, destroyed, active = (
            np.array([fate[field] for fate in fates], dtype=np.int64)[ids] for field in range(3)
        )
        erased_for = np.array([1 << index[f.erased_for] if f.erased_for is not None else 0 for f in fates])[ids]
        case, rows = self._cases(ids, (0, 1))
        sent = [judge.sent(tuple(map(int, ids[row]))) for row in rows]
        committed, aborted, complete, stored = (
            np.array([judge.mask(each[field]) for each in sent], dtype=np.int64)[case] for field in range(4)
        )
        olds = old_key.sum(axis=1) + size.liar
        joint = slice(size.leaving, self._width)
        live = np.bitwise_or.reduce(active[:, joint], axis=1)
        dead = np.bitwise_or.reduce(destroyed[:, joint], axis=1)
        broken = (live != 0) & ((olds >= size.t) | (live & (live - 1) != 0) | (complete & ~live != 0))
        broken |= live & dead != 0
        broken |= np.bitwise_or.reduce(erased_for, axis=1) & ~committed != 0
        broken |= committed & ~stored != 0
        broken |= (not size.liar) & (committed & aborted != 0)
        if judge.check_blame:
            broken |= self._accusing(ids)
        return broken | self._stranded(ids, old_key) if judge.check_i4 else broken

    def _accusing(self, ids: Array) -> NDArray[np.bool_]:
        case, rows = self._cases(ids, (1,))
        deletions = [self.world.parts(tuple(map(int, ids[row])))[1] for row in rows]
        sent = np.array(self.world.sent_of, dtype=np.int64)[ids]
        accused = np.zeros(len(ids), dtype=np.bool_)
        for column in range(self._width):
            pairs, which = np.unique(case * (1 << 32) + sent[:, column], return_inverse=True)
            accusations = [self.judge.accused(int(pair) & 0xFFFFFFFF, deletions[int(pair) >> 32]) for pair in pairs]
            accused |= np.array(accusations, dtype=np.bool_)[which]
        return accused

    def _stranded(self, ids: Array, old_key: Array) -> NDArray[np.bool_]:
        """Return the rows in which too few parties may have shares left to deal again.

        `Judge` must check whether they can finish in another way.
        """
        size = self.world.size
        locals_ = self.world.locals
        holds = np.array([p.old_key and p.acceptor.accepted is None and not p.acceptor.deleted for p in locals_])
        holding = holds[ids][:, : size.leaving + size.staying].sum(axis=1)
        few: NDArray[np.bool_] = holding - np.minimum(holding, size.tolerated) < size.t + size.extra
        return few


def _member(keys: Keys, among: Keys) -> NDArray[np.bool_]:
    """Return which keys are in the sorted array `among`."""
    if not len(among):
        return np.zeros(len(keys), dtype=np.bool_)
    place = np.minimum(np.searchsorted(among, keys), len(among) - 1)
    found: NDArray[np.bool_] = among[place] == keys
    return found


def every_state(world: World) -> Iterator[State]:
    """Yield all reachable states of the model, in any order."""
    lattice = Lattice(world, Judge(world))
    seen = keys = lattice.pack(np.array([world.start], dtype=np.int64))
    while len(keys):
        yield from map(lattice.state, keys)
        keys = lattice.following(keys, seen).keys
        seen = np.sort(np.concatenate([seen, keys]))
