"""What one party knows about its reshare, as the input of `situation`. Parties are keygen ids.

No field has a default, because a forgotten fact would silently give a wrong phase.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from audit.models import Deletion
from reshare.ledger.absent_holders import Purpose
from reshare.models import Reshare
from reshare.orders.waiting import Brake
from reshare.possession.status import ShareHolder
from reshare.possession.unanswered import UnansweredChallenge
from reshare.status.phases import Action


@dataclass(frozen=True, kw_only=True)
class Votes:
    """The old holders, and what they have signed."""

    old: Sequence[str]
    required: int  # confirmations, and erasures
    confirmed: Collection[str]
    against: Collection[str]
    erased: Collection[str]
    recorded_lost: Collection[str]

    @property
    def undecided(self) -> list[str]:
        """The old holders that can still vote."""
        return [party for party in self.old if party not in {*self.confirmed, *self.against, *self.recorded_lost}]

    @property
    def unerased(self) -> list[str]:
        return [party for party in self.old if party not in self.erased]


@dataclass(frozen=True, kw_only=True)
class NewShares:
    """The evidence about the new shares."""

    threshold: int
    holders: Sequence[ShareHolder]  # only while the reshare is open
    unstored: Sequence[str]
    has_failed: bool  # the protocol ended without a new share that the reshare needs
    unanswered: Sequence[UnansweredChallenge]
    parked: Sequence[str]  # the holders that are not known to have destroyed the shares of an abandoned reshare


@dataclass(frozen=True, kw_only=True)
class OldShares:
    """The evidence about the old shares."""

    is_short: bool  # too few are left to sign
    holds_abort: bool  # because of known losses
    awaited: Sequence[ShareHolder]  # the silent holders whose proofs an abort or a discard needs


class FileDelivery(NamedTuple):
    """The file of receipts that people must carry next."""

    purpose: Purpose
    recipients: Sequence[str]
    is_blocking: bool
    has_peers: bool  # a letter may reach a recipient first

    @property
    def needed(self) -> int:
        """The number of recipients that must get it."""
        return 1 if self.purpose in (Purpose.REPORT, Purpose.FETCH) else len(self.recipients)


@dataclass(frozen=True, kw_only=True)
class Reach:
    """Whom this party can reach."""

    untold: Sequence[str]  # old holders outside the room that haven't heard of the reshare
    delivery: FileDelivery | None
    can_ask: bool  # the new holders, for proofs


@dataclass(frozen=True, kw_only=True)
class OwnPart:
    """What this party's operators have decided, and what keeps that from becoming a vote."""

    accepted: Collection[Action]  # the actions that this vertex would not refuse
    held: Deletion.Held | None
    has_waiting_confirmation: bool
    has_waiting_rejection: bool
    brake: Brake | None
    deadline: datetime | None  # at which this party would vote to abort
    is_outbid: bool
    keeps_old_share: bool


@dataclass(frozen=True, kw_only=True)
class Observation:
    """Everything that decides a reshare's phase."""

    state: str
    since: datetime | None  # of the state
    me: str
    is_cancelled: bool  # here, before its room was full
    is_disputed: bool
    awaits_agreement: bool  # the next step rests on unsigned receipts, as the state itself may
    is_written_off: bool  # all shares that remain are written off as lost, stolen or refused
    votes: Votes
    new_shares: NewShares
    old_shares: OldShares
    reach: Reach
    own: OwnPart

    @property
    def can_complete(self) -> bool:
        """Whether the holders that are not recorded as lost could still activate the new shares."""
        votes = self.votes
        if self.state == Reshare.State.COMMITTED:
            return len({*votes.erased, *set(votes.old).difference(votes.recorded_lost)}) >= votes.required
        return self.state in Reshare.OPEN and len(votes.confirmed) + len(votes.undecided) >= votes.required
