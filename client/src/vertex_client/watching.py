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
from vertex_client.answers import Move, Operation, PeerOutcome
from vertex_client.answers.common import backups_step
from vertex_client.errors import StillPending, VertexError
from vertex_client.exchange import Exchange, Pause, exchange
from vertex_client.routes.keys import KeyRoutes
from vertex_client.routes.reshares import ReshareRoutes

T = TypeVar("T")

KEYS_A_SECOND = 50  # the longest pause grows by a second for this many keys, because the answer about a move lists all
OPEN_STAGES = frozenset({"waiting", "moving", "stored", "committed"})
# What is missing from the vertices with each outcome.
MISSING = {
    "silent": "an answer of {}",
    "not_asked": "this vertex to ask {}",
    "unreachable": "{}, which can't be reached",
    "suspended": "{}, which is suspended here",
    "approval": "the approval of the operators of {}",
    "paused": "the operators of {} to end their pause",
}


@dataclass(frozen=True)
class OperationProgress:
    """An operation, and the moves that it has begun. Once it is done, `operation.result` has its result."""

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
        return missing_steps(self.moves, operation.peers, None if operation.until else operation.decision_id)


def is_over(move: Move) -> bool:
    """Return whether a move is done or has failed."""
    if move.plan is not None:
        return move.plan.state in ("done", "failed")
    return move.state == "rejected" or not OPEN_STAGES & {key.stage for key in move.keys}


def missing_steps(moves: Sequence[Move], peers: Sequence[PeerOutcome] = (), decision_id: str | None = None) -> str:
    """Return the answers, approvals and deletions that are missing, as text. `decision_id` is the vertex's own."""
    going = [move for move in moves if not is_over(move)]
    vertices = [each for move in going if move.plan is not None for each in move.plan.vertices] or peers
    steps = []
    for outcome, text in MISSING.items():
        if names := sorted({each.name for each in vertices if each.outcome == outcome}):
            steps.append(text.format(", ".join(names)))
    if decision_id is not None:
        steps.append(f"this vertex's decision {decision_id}")
    own = {each.decision_id: each.until for move in going if (each := move.backups_decision) is not None}
    steps += [backups_step("this vertex's", *each) for each in own.items()]
    others = (each for each in vertices if each.decision_id not in own)
    steps += [backups_step(f"{each.name}'s", each.decision_id, each.until) for each in others if each.until]
    if names := sorted({name for move in going for name in _awaited(move)}):
        steps.append(f"the deletion of old shares at {', '.join(names)}")
    return "; ".join(steps)


def _awaited(move: Move) -> set[str]:
    """Return the vertices for whose deletions a move waits."""
    names = {name for key in move.keys if key.stage in ("stored", "committed") for name in key.waits_for}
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

    @abstractmethod
    def _read(self) -> Exchange[T]:
        """Yield the requests that read the subject, and return its state."""

    @abstractmethod
    def _has_ended(self, state: T) -> bool:
        """Return whether this state is the last."""

    @abstractmethod
    def _moves(self, state: T) -> Sequence[Move]:
        """Return the moves in this state."""

    @abstractmethod
    def _still_pending(self, condition: str) -> StillPending:
        """Return the error for a watch that ends before its subject."""

    def next_change(self) -> Exchange[T | None]:
        """Yield the steps that wait for a change, as `exchange` does. Return the new state, or None after the last."""
        if self._last is None:
            try:
                self._last = yield from self._read()
            except VertexError as error:
                if waiting.is_passing(error):
                    raise self._still_pending(f"can't be read ({error})") from error
                raise
            return self._last
        if self._has_ended(self._last):
            return None
        longest = waiting.LONGEST_POLL + sum(len(move.keys) for move in self._moves(self._last)) / KEYS_A_SECOND
        condition = "has not ended yet"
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
                condition = "has not ended yet"
                if state != self._last:
                    self._last = state
                    return state
        raise self._still_pending(condition)


class OperationWatch(_Watch[OperationProgress]):
    """A reader of the changes of an operation. After the state of a failed operation it raises its VertexError."""

    def _read(self) -> Exchange[OperationProgress]:
        operation = yield from exchange(self._access, KeyRoutes.operation(self._id), self._deadline)
        known = {move.move_id: move for move in self._last.moves} if self._last else {}
        for move_id in dict.fromkeys([*known, *operation.move_ids]):
            if move_id not in known or not is_over(known[move_id]):
                known[move_id] = yield from exchange(self._access, ReshareRoutes.move(move_id), self._deadline)
        return OperationProgress(operation, tuple(known.values()))

    def _has_ended(self, state: OperationProgress) -> bool:
        return waiting.has_ended(state.operation)

    def _moves(self, state: OperationProgress) -> Sequence[Move]:
        return state.moves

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
