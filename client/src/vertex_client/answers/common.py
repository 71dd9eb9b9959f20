"""Types that all answers share."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Generic, Literal, TypeVar

T = TypeVar("T")

Scheme = Literal["ecdsa", "ed25519", "bip340"]
SCHEMES: tuple[Scheme, ...] = ("ecdsa", "ed25519", "bip340")
CARD_NOT_ACCEPTED = "card_not_accepted"

_OUTCOMES = {
    "ready": "was ready",
    "checked": "has checked the request",
    "approval": "is waiting for its operators to approve",
    "refused": "refused",
    "silent": "did not respond",
    "failed": "started but did not finish",
    "unreachable": "can't be reached",
    "clock": "refused, because the two clocks differ",
    "suspended": "is suspended",
    "unknown": "may not have received the request",
    "changing": "is completing a reshare",
    "not_asked": "was not asked",
    "paused": "has paused the move",
    "rejected": "has rejected the request",
    "absent": "is absent",
    "cancelled": "has cancelled the request",
    "withdrawn": "is no longer being asked",
}


def backups_step(whose: str, decision_id: str | None, until: datetime | str) -> str:
    """Return the decision about the backups of a move's old shares, as a step that is missing."""
    end = until if isinstance(until, datetime) else datetime.fromisoformat(until.replace("Z", "+00:00"))
    when = f"{end.astimezone(UTC):%Y-%m-%d %H:%M} UTC"
    return f"the statement that {whose} old backups are destroyed (decision {decision_id}, until {when})"


def held_step(keys: int, vertices: Iterable[str]) -> str:
    """Return the proofs for which some keys of a move are held, as a step that is missing."""
    return f"proof of the new shares at {', '.join(sorted(vertices))} ({keys} {'key' if keys == 1 else 'keys'} held)"


@dataclass(frozen=True)
class LostPeriod:
    """A period whose changes a restore of the vertex's database has lost. Those up to `found_at` may be lost too."""

    since: datetime
    until: datetime
    found_at: datetime


@dataclass(frozen=True)
class Page(Generic[T]):
    """A page of a list. `next` is the path of the next page, or None. Only the list of payments has `lost_periods`."""

    results: tuple[T, ...]
    next: str | None
    lost_periods: tuple[LostPeriod, ...] = field(default=(), kw_only=True)


@dataclass(frozen=True)
class PeerOutcome:
    """One peer's part in a call through one vertex. `decision_id` names a decision at that peer.

    `outcome` is `ready`, `approval`, `refused`, `silent`, `failed`, `unreachable`, `clock`, `changing`, `suspended`,
    `not_asked` or `unknown`. For a new key or a move also `checked`, `paused`, `rejected`, `absent`, `cancelled` or
    `withdrawn`. With `until` (ISO 8601), the decision is about old backups, and that is its deadline.
    """

    name: str
    outcome: str
    err_type: str | None = None
    decision_id: str | None = None
    until: str | None = None

    @property
    def cause(self) -> str:
        """The outcome, or `card_not_accepted` for an unreachable peer that has never answered this vertex."""
        return CARD_NOT_ACCEPTED if self.err_type == CARD_NOT_ACCEPTED else self.outcome

    def __str__(self) -> str:
        if self.cause == CARD_NOT_ACCEPTED:
            return f"{self.name} has not accepted this vertex's card"
        if self.until is not None:
            return f"{self.name} is waiting for {backups_step('its', self.decision_id, self.until)}"
        detail = f"decision {self.decision_id}" if self.decision_id else self.err_type
        text = f"{self.name} {_OUTCOMES.get(self.outcome, f'has the outcome {self.outcome}')}"
        return f"{text} ({detail})" if detail else text


@dataclass(frozen=True)
class Problem:
    """The error of a failed operation, or of one message in a batch. `VertexError` explains the fields."""

    err_type: str
    err_msg: str
    digests: tuple[str, ...] = ()
    decision_id: str | None = None
    peers: tuple[PeerOutcome, ...] = ()
    err_code: str | None = None
    retry_key: str | None = None
