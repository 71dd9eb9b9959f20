"""The progress of operations and moves, without I/O. The blocking and the asynchronous client share this code."""

import math
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

from vertex_client import arguments, waiting
from vertex_client.access import Access
from vertex_client.answers import Move, Operation, PartProgress, PeerOutcome
from vertex_client.answers.common import backups_step, held_step
from vertex_client.errors import StillPending, VertexError
from vertex_client.exchange import Exchange, Pause, exchange
from vertex_client.routes.keys import KeyRoutes
from vertex_client.routes.reshares import ReshareRoutes

T = TypeVar("T")

KEYS_A_SECOND = 50  # the longest pause grows by a second for this many keys, because the answer about a move lists all
LARGE_REQUEST = 250  # with more keys, a request's moves are not all read at each poll
OPEN_STAGES = frozenset({"waiting", "moving", "stored", "committed"})
# What is missing from the vertices with each outcome.
MISSING = {
    "silent": "a response from {}",
    "not_asked": "this vertex to ask {}",
    "unreachable": "{}, which can't be reached",
    "card_not_accepted": "the operators of {} to accept this vertex's card",
    "suspended": "{}, which is suspended here",
    "approval": "approval by the operators of {}",
    "paused": "the operators of {} to resume",
}


@dataclass(frozen=True)
class OperationProgress:
    """An operation, and the moves that it has begun. Once it is done, `operation.result` has its result.

    While a request for more than 250 keys is pending, `moves` and `stages` can lag behind `operation.progress`.
    """

    operation: Operation
    moves: tuple[Move, ...] = ()

    @property
    def stages(self) -> dict[str, int]:
        """The number of keys in each stage."""
        return dict(Counter(key.stage for move in self.moves for key in move.keys))

    @property
    def waiting_for(self) -> str:
        """The missing steps, such as "the approval of the operators of b, d". Empty if no vertex is known to lag."""
        if self.operation.finished_at is not None:
            return ""
        operation = self.operation
        decision_id = None if operation.until else operation.decision_id
        if not (parts := _parts_if_large(operation)):
            return missing_steps(self.moves, operation.peers, decision_id)
        # The operation is current, but doesn't say whether this vertex has paused a move.
        states, peers = {part.move_id: part.state for part in parts}, {peer.name for peer in operation.peers}
        waiting_moves = [move for move in self.moves if states.get(move.move_id) == "waiting"]
        own = [each for each in _vertices(waiting_moves) if each.outcome == "paused" and each.name not in peers]
        running = [move for move in self.moves if states.get(move.move_id) == "running"]
        return _missing([*waiting_moves, *running], [*operation.peers, *own], decision_id)


def _parts_if_large(operation: Operation) -> Sequence[PartProgress]:
    progress = operation.progress
    return progress.parts if progress is not None and progress.total > LARGE_REQUEST else ()


def _vertices(moves: Sequence[Move]) -> list[PeerOutcome]:
    return [each for move in moves if move.plan is not None for each in move.plan.vertices]


def is_over(move: Move) -> bool:
    """Return whether a move is done or has failed."""
    if move.plan is not None:
        return move.plan.state in ("done", "failed")
    return move.state == "rejected" or not OPEN_STAGES & {key.stage for key in move.keys}


def missing_steps(moves: Sequence[Move], peers: Sequence[PeerOutcome] = (), decision_id: str | None = None) -> str:
    """Return the answers, approvals and deletions that are missing, as text. `decision_id` is the vertex's own."""
    going = [move for move in moves if not is_over(move)]
    return _missing(going, _vertices(going) or peers, decision_id)


def _missing(going: Sequence[Move], vertices: Sequence[PeerOutcome], decision_id: str | None) -> str:
    steps = []
    for outcome, text in MISSING.items():
        if names := sorted({each.name for each in vertices if each.cause == outcome}):
            steps.append(text.format(", ".join(names)))
    if decision_id is not None:
        steps.append(f"this vertex's decision {decision_id}")
    own = {each.decision_id: each.until for move in going if (each := move.backups_decision) is not None}
    steps += [backups_step("this vertex's", *each) for each in own.items()]
    others = (each for each in vertices if each.decision_id not in own)
    steps += [backups_step(f"{each.name}'s", each.decision_id, each.until) for each in others if each.until]
    if held := [move for move in going if move.held_for]:
        steps.append(held_step(sum(move.held_keys for move in held), {name for move in held for name in move.held_for}))
    if names := sorted({name for move in going for name in _awaited(move)}):
        steps.append(f"the deletion of old shares at {', '.join(names)}")
    return "; ".join(steps)


def _awaited(move: Move) -> set[str]:
    """Return the vertices for whose deletions a move waits."""
    keys = [key for key in move.keys if key.stage in ("stored", "committed")]
    if move.held_for and move.held_keys >= len(keys):  # the old holders are not the ones that lag
        return set()
    names = {name for key in keys for name in key.waits_for}
    if absent := set(move.plan.absent if move.plan is not None else ()):
        names &= set(move.vertices)  # one that was absent from the start has a placeholder instead of a name
    return names - absent


class _Watch(ABC, Generic[T]):
    """A reader of the changes of one subject. It goes on while the vertex restarts, if it has read the subject once."""

    def __init__(self, access: Access, subject_id: str, timeout: float | None) -> None:
        self._access, self._id = access, subject_id
        self._deadline = math.inf if timeout is None else time.monotonic() + arguments.wait("timeout", timeout)
        self._last: T | None = None
        self._pause = waiting.FIRST_POLL
        self._has_answered = False

    @abstractmethod
    def _read(self) -> Exchange[T]:
        """Yield the requests that read the subject, and return its state."""

    @abstractmethod
    def _has_ended(self, state: T) -> bool:
        """Return whether this state is the last."""

    @abstractmethod
    def _moves(self, state: T) -> Sequence[Move]:
        """Return the moves that each poll reads in this state."""

    @abstractmethod
    def _still_pending(self, condition: str) -> StillPending:
        """Return the error for a watch that ends before its subject."""

    def next_change(self) -> Exchange[T | None]:
        """Yield the steps that wait for a change, as `exchange` does. Return the new state, or None after the last."""
        if self._last is None:
            try:
                self._last = yield from self._read()
            except VertexError as error:
                if not waiting.is_passing(error):
                    raise
                if not self._has_answered:
                    raise self._still_pending(f"can't be read ({error})") from error
            else:
                return self._last
        elif self._has_ended(self._last):
            return None
        polled = () if self._last is None else self._moves(self._last)
        longest = waiting.LONGEST_POLL + sum(len(move.keys) for move in polled) / KEYS_A_SECOND
        condition = "is still in progress"
        while (left := self._deadline - time.monotonic()) > 0:
            yield Pause(min(self._pause, left))
            self._pause = min(longest, self._pause * 2)
            try:
                state = yield from self._read()
            except VertexError as error:
                condition = f"can't be read ({error})"
                if not waiting.is_passing(error):
                    break
            else:
                condition = "is still in progress"
                if state != self._last:
                    self._last = state
                    return state
        raise self._still_pending(condition)


class OperationWatch(_Watch[OperationProgress]):
    """A reader of the changes of an operation. After the state of a failed operation it raises its VertexError."""

    def __init__(self, access: Access, subject_id: str, timeout: float | None) -> None:
        super().__init__(access, subject_id, timeout)
        self._known: dict[str, Move] = {}
        self._read_as: dict[str, PartProgress | None] = {}  # each move's progress when it was read, the oldest first
        self._next_read = 0.0

    def _read(self) -> Exchange[OperationProgress]:
        operation = yield from exchange(self._access, KeyRoutes.operation(self._id), self._deadline)
        self._has_answered = True
        parts = {part.move_id: part for part in _parts_if_large(operation)}
        unknown = [move_id for move_id in operation.move_ids if move_id not in self._known]
        for move_id in [*self._outdated(parts), *unknown]:
            move = yield from exchange(self._access, ReshareRoutes.move(move_id), self._deadline)
            self._read_as.pop(move_id, None)
            self._known[move_id], self._read_as[move_id] = move, parts.get(move_id)
            self._next_read = time.monotonic() + len(move.keys) / KEYS_A_SECOND
        return OperationProgress(operation, tuple(self._known.values()))

    def _outdated(self, parts: dict[str, PartProgress]) -> list[str]:
        """Return the moves to read again. Those of a large request take turns, and only if they run or have changed."""
        going = [move_id for move_id in self._read_as if not is_over(self._known[move_id])]
        if not parts:
            return going
        active = {key for key, part in parts.items() if part.state == "running" or part != self._read_as.get(key)}
        return [move_id for move_id in going if move_id in active][:1] if time.monotonic() >= self._next_read else []

    def _has_ended(self, state: OperationProgress) -> bool:
        return waiting.has_ended(state.operation)

    def _moves(self, state: OperationProgress) -> Sequence[Move]:
        return () if _parts_if_large(state.operation) else state.moves

    def _still_pending(self, condition: str) -> StillPending:
        return StillPending(f"operation {self._id} {condition}: watch it again", self._id)


class MoveWatch(_Watch[Move]):
    """A reader of the changes of a move."""

    def _read(self) -> Exchange[Move]:
        return exchange(self._access, ReshareRoutes.move(self._id), self._deadline)

    def _has_ended(self, state: Move) -> bool:
        return is_over(state)

    def _moves(self, state: Move) -> Sequence[Move]:
        return [state]

    def _still_pending(self, condition: str) -> StillPending:
        return StillPending(f"move {self._id} {condition}: watch it again")
