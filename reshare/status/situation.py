"""The answer to "where does this reshare stand?": its phase, whom it waits for, and what each action would do.

`situation` is a pure function. `reshare.status.observing` reads its input from the database.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from audit.models import Deletion
from reshare.ledger.absent_holders import Purpose
from reshare.models import Reshare
from reshare.orders.waiting import Brake
from reshare.possession.status import Loss, ShareHolder, shares_left
from reshare.possession.unanswered import UnansweredChallenge
from reshare.rule.types import HolderStatus
from reshare.status.observation import Observation
from reshare.status.phases import PHASES, Action, Effect, Phase, PhaseWords

State = Reshare.State
ENDS: dict[str, Phase] = {
    State.CLEAN: Phase.FINISHED,
    State.ABORTED: Phase.ABORTED,
    State.SUPERSEDED: Phase.SUPERSEDED,
    State.FAILED: Phase.FAILED,
}
_CONCERNS = {
    HolderStatus.LOST: Phase.NEW_SHARE_LOST,
    HolderStatus.SILENT: Phase.HOLDER_SILENT,
    HolderStatus.UNPAIRED: Phase.PAIR_STATE_MISSING,
}
_BRAKES = {Brake.STOPPED: Phase.STOPPED, Brake.PAUSED: Phase.PAUSED}
_ORDERS = {
    Action.WAIVE: Effect.SKIPS_PROOFS,
    Action.SUPERSEDE: Effect.ALLOWS_ANOTHER,
    Action.CARRY: Effect.PROPOSES_AGAIN,
    Action.AGREE: Effect.RESUMES,
    Action.DISCARD: Effect.DESTROYS_NEW_SHARE,
    Action.OVERRIDE: Effect.RISKS_KEY,
    Action.RESCUE: Effect.EXPORTS_NEW_SHARE,
}


class Wait(NamedTuple):
    """A phase, and the parties that it waits for. If `needed` is not 0, any so many of them suffice."""

    phase: Phase
    parties: Sequence[str] = ()
    since: datetime | None = None
    needed: int = 0


@dataclass(frozen=True)
class Situation:
    """Where a reshare stands. `actions` are those that can succeed, each with what it would do now."""

    phase: Phase
    waits_for: Sequence[str]
    since: datetime | None
    needed: int  # of `waits_for`
    observed: Observation
    actions: Mapping[Action, Effect]

    @property
    def words(self) -> PhaseWords:
        return PHASES[self.phase]

    @property
    def is_held(self) -> bool:
        """Whether something other than the usual steps delays the reshare."""
        return self.observed.state in Reshare.OPEN and self.words.tone != "busy"

    @property
    def held_by_records(self) -> list[str]:
        """The holders that hold the reshare up only because this vertex's operators have recorded them as lost."""
        seen = self.observed
        recorded = {
            *seen.votes.recorded_lost,
            *(each.keygen_id for each in seen.new_shares.holders if each.loss == Loss.RECORDED),
        }
        blocking = seen.votes.old if self.phase == Phase.REJECTION_HELD else self.waits_for
        return sorted(recorded.intersection(blocking)) if self.is_held else []

    @property
    def held_voters(self) -> list[str]:
        """The other old holders whose confirmations wait for a silent holder too."""
        unanswered = _held_elsewhere(self.observed) if self.phase == Phase.HOLDER_SILENT else []
        return sorted({challenge.asker for challenge in unanswered if challenge.holder in self.waits_for})


def situation(seen: Observation) -> Situation:
    """Return where a reshare stands."""
    wait = _wait(seen)
    return Situation(wait.phase, wait.parties, wait.since, wait.needed or len(wait.parties), seen, _actions(seen))


def _wait(seen: Observation) -> Wait:
    votes, new = seen.votes, seen.new_shares
    if seen.awaits_agreement:
        return Wait(Phase.DISPUTED)
    if seen.is_written_off:
        return Wait(Phase.WRITTEN_OFF)
    if seen.is_cancelled:
        return Wait(Phase.CANCELLED)
    if seen.state in ENDS:
        return Wait(ENDS[seen.state])
    if seen.state == State.WAITING:
        return Wait(Phase.GATHERING, since=seen.since)
    if seen.state == State.COMPLETE:
        return Wait(Phase.COMPLETE, votes.unerased, seen.since)
    if seen.is_disputed:
        return Wait(Phase.DISPUTED)
    if new.holders and shares_left(new.holders) < new.threshold:
        lost = [holder.keygen_id for holder in new.holders if holder.loss]
        return Wait(Phase.TOO_FEW_SHARES if seen.old_shares.is_short else Phase.TOO_FEW_NEW_SHARES, lost)
    if not seen.can_complete and votes.recorded_lost:
        return Wait(Phase.DEADLOCKED, sorted(votes.recorded_lost))
    # A worker stores the last confirmation a moment before it changes the state.
    if seen.state == State.COMMITTED or 0 < votes.required <= len(votes.confirmed):
        return _while_erasing(seen)
    return _own_hold(seen) or _while_voting(seen)


def _while_erasing(seen: Observation) -> Wait:
    """Erasing needs only t new holders that pass, unlike a vote."""
    new = seen.new_shares
    failing = [holder for holder in new.holders if not holder.evidence.passes]
    overdue = [holder for holder in failing if holder.loss or holder.is_unresponsive]
    if len(new.holders) - len(failing if seen.own.held else overdue) < new.threshold and failing:
        return _for_holders(Phase.ERASURE_HELD if seen.reach.can_ask else Phase.CANNOT_ASK, overdue or failing)
    return _for_file(seen) or Wait(Phase.ERASING, seen.votes.unerased, seen.since)


def _for_file(seen: Observation) -> Wait | None:
    delivery, votes = seen.reach.delivery, seen.votes
    if delivery is None or not delivery.is_blocking:
        return None
    recipients = delivery.recipients
    helping = set(votes.old).difference(recipients, votes.against if delivery.purpose == Purpose.VOTE else ())
    needed = min(delivery.needed, max(1, votes.required - len(helping)))
    return Wait(Phase.AWAITING_FILE, recipients, seen.since, needed)


def _own_hold(seen: Observation) -> Wait | None:
    """Return what keeps this party's decision or deadline from becoming a vote, unless a new holder does."""
    own, old = seen.own, seen.old_shares
    is_rejected = own.held == Deletion.Held.REJECTION or own.has_waiting_rejection
    if is_rejected and old.holds_abort:
        return Wait(Phase.REJECTION_HELD)
    if old.awaited and (is_rejected or (seen.reach.can_ask and not own.has_waiting_confirmation)):
        return _for_holders(Phase.OLD_HOLDER_SILENT, old.awaited)
    if is_rejected:
        return Wait(Phase.CHECKING_OLD)
    if not own.has_waiting_confirmation or seen.me in seen.votes.against:
        return None
    if own.is_outbid:
        return Wait(Phase.OUTBID)
    return Wait(_BRAKES[own.brake], [seen.me]) if own.brake else None


def _while_voting(seen: Observation) -> Wait:
    votes, new = seen.votes, seen.new_shares
    if new.unstored and new.has_failed:
        missing = len(votes.old) - votes.required + 1 - len(votes.against)
        return Wait(Phase.ABORTING, votes.undecided, seen.since, min(missing, len(votes.undecided)))
    if new.unstored:
        return Wait(Phase.DEALING, new.unstored, seen.since)
    for concern, phase in _CONCERNS.items():
        if blocking := [holder for holder in new.holders if holder.is_blocking and holder.concern == concern]:
            is_unasked = phase == Phase.HOLDER_SILENT and not seen.reach.can_ask
            return _for_holders(Phase.CANNOT_ASK if is_unasked else phase, blocking)
    if seen.own.has_waiting_confirmation and seen.me not in votes.against:
        return _for_holders(Phase.CHECKING, [holder for holder in new.holders if holder.evidence.holds_vote])
    if unanswered := _held_elsewhere(seen):
        silent = sorted({challenge.holder for challenge in unanswered})
        return Wait(Phase.HOLDER_SILENT, silent, min(challenge.since for challenge in unanswered))
    if seen.own.is_outbid:
        return Wait(Phase.OUTBID)
    needed = max(1, votes.required - len(votes.confirmed))
    return _for_file(seen) or Wait(Phase.VOTING, votes.undecided, seen.since, needed)


def _held_elsewhere(seen: Observation) -> list[UnansweredChallenge]:
    """Return the silences that keep other holders from voting, unless this vertex's operators have waived them."""
    new = seen.new_shares
    waived = {holder.keygen_id for holder in new.holders if holder.is_waived}
    return [each for each in new.unanswered if each.asker in seen.votes.undecided and each.holder not in waived]


def _for_holders(phase: Phase, holders: Sequence[ShareHolder]) -> Wait:
    since = min((holder.asked_since for holder in holders if holder.asked_since), default=None)
    return Wait(phase, [holder.keygen_id for holder in holders], since)


def _actions(seen: Observation) -> dict[Action, Effect]:
    effects = {Action.CONFIRM: _confirming(seen), Action.REJECT: _rejecting(seen), **_ORDERS}
    if not seen.can_complete:
        del effects[Action.WAIVE]
    return {action: effect for action, effect in effects.items() if effect and action in seen.own.accepted}


def _confirming(seen: Observation) -> Effect | None:
    votes, new = seen.votes, seen.new_shares
    if seen.state not in (*Reshare.OPEN, State.COMPLETE):
        return None
    if seen.state in (State.COMMITTED, State.COMPLETE):
        return Effect.FOLLOWS
    if seen.me in votes.against:
        return Effect.ORDERS_ERASURE
    if seen.own.is_outbid:
        return None
    is_blocked = any(holder.is_blocking for holder in new.holders) or shares_left(new.holders) < new.threshold
    is_unproved = any(holder.evidence.holds_vote for holder in new.holders)
    if seen.own.brake or is_blocked or (is_unproved and not seen.reach.can_ask):
        return Effect.WAITS
    return Effect.COUNTS if len(votes.confirmed) + 1 < votes.required else Effect.ERASES_IF_PROVED


def _rejecting(seen: Observation) -> Effect | None:
    if seen.state not in Reshare.OPEN:
        return None
    if seen.me in seen.votes.against:
        return Effect.WITHDRAWS_ORDER
    if seen.state == State.COMMITTED:
        return Effect.TOO_LATE
    if seen.old_shares.holds_abort or seen.old_shares.awaited:
        return Effect.REJECTION_WAITS
    return Effect.ABORTS if len(seen.votes.old) - len(seen.votes.against) - 1 < seen.votes.required else Effect.OPPOSES
