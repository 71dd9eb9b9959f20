"""Answers about the renewal of a vertex's identity."""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal


@dataclass(frozen=True)
class RemainingKey:
    """A key in which the vertex still has its old party. `waits_for` has the peers that hold it up."""

    key_id: str
    name: str
    public_key: str
    stage: Literal["peers", "busy", "due", "moving", "stopped", "room"] | str
    waits_for: tuple[str, ...]
    move_id: str | None
    reason: str


@dataclass(frozen=True)
class Renewal:
    """The last renewal. `public_key` (PEM) is for rule servers, and `peers` have not responded to the new card yet."""

    state: Literal["none", "preparing", "prepared", "switching", "moving", "retiring", "done"] | str
    card: str | None
    digits: str | None
    public_key: str | None
    decision_id: str | None
    was_stolen: bool
    switched_at: datetime | None
    peers: tuple[str, ...]
    keys: tuple[RemainingKey, ...]
    old_parties: int


@dataclass(frozen=True)
class RenewalSwitch:
    """The answer to the switch: the `renewal`, or the decision that waits for another operator."""

    renewal: Renewal | None = None
    decision_id: str | None = None
