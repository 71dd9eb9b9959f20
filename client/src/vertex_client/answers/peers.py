"""Answers about the vertex's card and its peers."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal


@dataclass(frozen=True)
class Card:
    """The line of text by which a vertex introduces itself. Operators compare its `digits` over another channel."""

    card: str
    name: str
    digits: str


@dataclass(frozen=True)
class Counts:
    """Numbers of requests for a signature, by outcome."""

    done: int
    refused: int
    failed: int


@dataclass(frozen=True)
class RemainingEntry:
    """A key, policy, standing approval or request that a `RemainingItem` counts."""

    id: str
    name: str


@dataclass(frozen=True)
class RemainingItem:
    """All that a company still has of one `kind`, such as `keys` or `refused`. `entries` names only some of them."""

    kind: str
    count: int
    text: str
    advice: str
    entries: tuple[RemainingEntry, ...]


@dataclass(frozen=True)
class Remaining:
    """What a company can still do at one vertex. With `is_final`, that vertex's operators have no step left."""

    summary: str
    is_final: bool
    items: tuple[RemainingItem, ...]


@dataclass(frozen=True)
class Peer:
    """A vertex whose card the operators have accepted. `name` is their choice, `vertex_name` is on the card.

    * `invited` counts this vertex's requests to the peer, and `asked` the peer's requests to this vertex.
    * `letters_refused`: the numbers of refused letters, by reason.
    * `leaves_unfinished`: the peer has lately begun many more signatures than it has finished.
    * `remaining`: only `Vertex.peer` returns it.
    """

    name: str
    vertex_name: str
    digits: str
    card: str
    state: Literal["active", "suspended", "receipts_only", "removed"] | str
    created_at: datetime
    last_contact: datetime | None
    invited: Counts
    asked: Counts
    letters_refused: dict[str, int]
    leaves_unfinished: bool
    remaining: Remaining | None = field(default=None, kw_only=True)


@dataclass(frozen=True)
class FormerCard:
    """A card that the peer `name` has had. `replaced_by`: its next card's digits, or None if the peer was removed."""

    name: str
    digits: str
    card: str
    replaced_by: str | None
    ended_at: datetime


@dataclass(frozen=True)
class Peers:
    """All peers of a vertex, and the cards that peers have had."""

    results: tuple[Peer, ...]
    former_cards: tuple[FormerCard, ...] = ()


@dataclass(frozen=True)
class PeerChange:
    """The answer to a change that takes two operators: the changed `peer`, or the decision that waits for approval."""

    peer: Peer | None = None
    decision_id: str | None = None


@dataclass(frozen=True)
class StandingApproval:
    """The operators' approval of up to `keys_a_day` new keys of one kind, which `peer` may ask for.

    `user_id` and `policy_id` are the owner and the policy that each key gets at this vertex. `keys_today` counts the
    last 24 hours. `in_force` is False while the policy differs from the approved one, or a party is no active peer."""

    standing_approval_id: str
    peer: str
    scheme: str
    parties: tuple[str, ...]
    threshold: int
    user_id: str
    policy_id: str | None
    keys_a_day: int
    keys_today: int
    created_at: datetime
    in_force: bool = True


@dataclass(frozen=True)
class StandingApprovals:
    """All standing approvals of a vertex."""

    results: tuple[StandingApproval, ...]
