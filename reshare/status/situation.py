"""The answer to "where does this reshare stand?": its phase, whom it waits for, and what each action would do.

`situation` is a pure function. `reshare.status.observing` reads its input from the database.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import NamedTuple, TypeVar

from reshare.models import Reshare
from reshare.possession.status import Loss, ShareHolder, shares_left
from reshare.rule.types import HolderStatus
from reshare.status.phases import (
    ABORTS_AT,
    BY_LETTER,
    DELIVERIES,
    EFFECTS,
    KEEPS_PARKED,
    PHASES,
    RECORDED,
    UNTOLD,
    UNTOUCHED,
    Action,
    Effect,
    Phase,
    PhaseWords,
)

State = Reshare.State
Text = TypeVar("Text", bound=str)
_ENDS: dict[str, Phase] = {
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
_ORDERS = {
    Action.WAIVE: Effect.SKIPS_PROOFS,
    Action.SUPERSEDE: Effect.ALLOWS_ANOTHER,
    Action.CARRY: Effect.PROPOSES_AGAIN,
    Action.AGREE: Effect.RESUMES,
    Action.DISCARD: Effect.DESTROYS_NEW_SHARE,
    Action.OVERRIDE: Effect.RISKS_KEY,
    Action.RESCUE: Effect.EXPORTS_NEW_SHARE,
}


class FileDelivery(NamedTuple):
    """The file of receipts that people must carry next. `purpose` is a key of `DELIVERIES`."""

    purpose: str
    recipients: Sequence[str]
    is_blocking: bool = False
    has_peers: bool = False  # a letter may reach a recipient first

    @property
    def needed(self) -> int:
        """The number of recipients that must get it."""
        return 1 if self.purpose in ("report", "fetch") else len(self.recipients)


@dataclass(frozen=True, kw_only=True)
class Observation:
    """What one party knows about its reshare. Parties are keygen ids, and votes are those that were signed."""

    state: str
    since: datetime | None = None  # of the state
    me: str = ""
    old: Sequence[str] = ()
    required: int = 0  # confirmations, and erasures
    new_threshold: int = 0
    holders: Sequence[ShareHolder] = ()
    unstored: Sequence[str] = ()
    has_failed: bool = False  # the protocol ended without a new share that the reshare needs
    confirmed: Collection[str] = ()
    against: Collection[str] = ()
    erased: Collection[str] = ()
    recorded_lost: Collection[str] = ()  # old holders
    untold: Sequence[str] = ()  # old holders outside the room that haven't heard of the reshare
    delivery: FileDelivery | None = None
    can_ask: bool = True  # the new holders, for proofs
    accepted: Collection[Action] = ()  # the actions that this vertex would not refuse
    held: str = ""  # this party's `Deletion.Held` step
    has_waiting_confirmation: bool = False
    brake: str | None = None  # a `reshare.orders.waiting.Brake`
    deadline: datetime | None = None  # at which this party would vote to abort
    is_outbid: bool = False
    is_disputed: bool = False
    awaits_agreement: bool = False  # the next step rests on unsigned receipts, as the state itself may
    is_short: bool = False  # too few old shares are left to sign
    holds_abort: bool = False  # because of known losses
    awaited: Sequence[ShareHolder] = ()  # the silent old holders whose proofs an abort or a discard needs
    is_written_off: bool = False  # all shares that remain are written off as lost, stolen or refused
    keeps_old_share: bool = False

    @property
    def undecided(self) -> list[str]:
        """The old holders that can still vote."""
        return [party for party in self.old if party not in {*self.confirmed, *self.against, *self.recorded_lost}]

    @property
    def can_complete(self) -> bool:
        """Whether the holders that are not recorded as lost could still activate the new shares."""
        if self.state == State.COMMITTED:
            return len({*self.erased, *set(self.old).difference(self.recorded_lost)}) >= self.required
        return self.state in Reshare.OPEN and len(self.confirmed) + len(self.undecided) >= self.required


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
    actions: Mapping[Action, Effect] = field(default_factory=dict)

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
        recorded = {*seen.recorded_lost, *(each.keygen_id for each in seen.holders if each.loss == Loss.RECORDED)}
        blocking = seen.old if self.phase == Phase.REJECTION_HELD else self.waits_for
        return sorted(recorded.intersection(blocking)) if self.is_held else []

    def sentences(self) -> list[str]:
        """Return the templates of the sentences about the phase, the headline first."""
        seen, sentences = self.observed, [self.words.headline]
        if seen.keeps_old_share and (self.is_held or self.phase in (Phase.GATHERING, Phase.DEALING)):
            sentences.append(UNTOUCHED)
        if self.words.advice:
            sentences.append(self.words.advice)
        if self.held_by_records:
            sentences.append(RECORDED)
        if seen.awaited and self.phase == Phase.ABORTED:
            sentences.append(KEEPS_PARKED)
        if seen.untold:
            sentences.append(UNTOLD)
        if seen.delivery is not None:
            sentences += [DELIVERIES[seen.delivery.purpose], *([BY_LETTER] if seen.delivery.has_peers else [])]
        if self.is_held and seen.has_waiting_confirmation and seen.deadline is not None:
            sentences.append(ABORTS_AT)
        return sentences

    def blanks(
        self, name: Callable[[Sequence[str], str], Text], fill: Callable[..., Text], now: datetime
    ) -> dict[str, str]:
        """Return the values for the blanks of the words.

        `name` joins the vertices of some parties with "and" or "or". `fill` is `str.format`, or its like for HTML.
        """

        def some(number: int, parties: Sequence[str]) -> Text:
            if number in (1, len(parties)):
                return name(parties, "or" if number == 1 else "and")
            return fill("{} of {}", number, name(parties, "and"))

        def confirm(number: int) -> Text:
            """Name the holders that are recorded as lost only if the others are too few. They may return."""
            others = [party for party in seen.old if party not in {seen.me, *seen.confirmed, *seen.against}]
            if len(present := [party for party in others if party not in seen.recorded_lost]) >= number:
                others = present
            return fill("{} {}", some(number, others), "confirms" if number == 1 else "confirm")

        def recipients(delivery: FileDelivery) -> str:
            is_repeated = set(delivery.recipients) == set(seen.untold)
            return "them" if is_repeated else some(delivery.needed, delivery.recipients)

        seen = self.observed
        missing = seen.required - len(seen.confirmed)
        return {
            "who": some(self.needed, self.waits_for) if self.waits_for else "the other holders",
            "awaited": name([holder.keygen_id for holder in seen.awaited], "and"),
            "recorded": name(self.held_by_records, "or"),
            "untold": name(seen.untold, "and"),
            "recipients": recipients(seen.delivery) if seen.delivery else "",
            "since": f" since {time_text(self.since, now)}" if self.since else "",
            "deadline": time_text(seen.deadline, now) if seen.deadline else "",
            "erased": name([party for party in seen.old if party not in {*seen.untold, *seen.recorded_lost}], "and"),
            "others": confirm(missing - 1),
            "outvoting": confirm(missing),
        }

    def plain(self, name: Callable[[Sequence[str], str], str], now: datetime) -> "PlainWords":
        """Return all words as plain text."""
        blanks = self.blanks(name, str.format, now)
        headline, *rest = (sentence.format(**blanks) for sentence in self.sentences())
        effects = {action: EFFECTS[effect].format(**blanks) for action, effect in self.actions.items()}
        return PlainWords(headline, " ".join(rest), effects)


class PlainWords(NamedTuple):
    headline: str
    advice: str
    effects: Mapping[Action, str]


def time_text(time: datetime, now: datetime) -> str:
    """Return a time to the minute, with its date unless that is today."""
    time = time.astimezone(UTC)
    day = "" if time.date() == now.astimezone(UTC).date() else f"{time.day} {time:%b}, "
    return f"{day}{time:%H:%M} UTC"


def situation(seen: Observation) -> Situation:
    """Return where a reshare stands."""
    wait = _wait(seen)
    return Situation(wait.phase, wait.parties, wait.since, wait.needed or len(wait.parties), seen, _actions(seen))


def _wait(seen: Observation) -> Wait:
    if seen.awaits_agreement:
        return Wait(Phase.DISPUTED)
    if seen.is_written_off:
        return Wait(Phase.WRITTEN_OFF)
    if seen.state in _ENDS:
        return Wait(_ENDS[seen.state])
    if seen.state == State.WAITING:
        return Wait(Phase.GATHERING, since=seen.since)
    if seen.state == State.COMPLETE:
        return Wait(Phase.COMPLETE, [party for party in seen.old if party not in seen.erased], seen.since)
    if seen.is_disputed:
        return Wait(Phase.DISPUTED)
    if seen.holders and shares_left(seen.holders) < seen.new_threshold:
        lost = [holder.keygen_id for holder in seen.holders if holder.loss]
        return Wait(Phase.TOO_FEW_SHARES if seen.is_short else Phase.TOO_FEW_NEW_SHARES, lost)
    if not seen.can_complete and seen.recorded_lost:
        return Wait(Phase.DEADLOCKED, sorted(seen.recorded_lost))
    # A worker stores the last confirmation a moment before it changes the state.
    if seen.state == State.COMMITTED or 0 < seen.required <= len(seen.confirmed):
        return _while_erasing(seen)
    return _own_hold(seen) or _while_voting(seen)


def _while_erasing(seen: Observation) -> Wait:
    """Erasing needs only t new holders that pass, unlike a vote."""
    failing = [holder for holder in seen.holders if not holder.evidence.passes]
    overdue = [holder for holder in failing if holder.loss or holder.is_unresponsive]
    if len(seen.holders) - len(failing if seen.held else overdue) < seen.new_threshold and failing:
        return _for_holders(Phase.ERASURE_HELD if seen.can_ask else Phase.CANNOT_ASK, overdue or failing)
    return _for_file(seen) or Wait(Phase.ERASING, [party for party in seen.old if party not in seen.erased], seen.since)


def _for_file(seen: Observation) -> Wait | None:
    if seen.delivery is None or not seen.delivery.is_blocking:
        return None
    recipients = seen.delivery.recipients
    helping = set(seen.old).difference(recipients, seen.against if seen.delivery.purpose == "vote" else ())
    needed = min(seen.delivery.needed, max(1, seen.required - len(helping)))
    return Wait(Phase.AWAITING_FILE, recipients, seen.since, needed)


def _own_hold(seen: Observation) -> Wait | None:
    """Return what keeps this party's decision or deadline from becoming a vote, unless a new holder does."""
    is_rejected = seen.held == "rejection"
    if is_rejected and seen.holds_abort:
        return Wait(Phase.REJECTION_HELD)
    if seen.awaited and (is_rejected or (seen.can_ask and not seen.has_waiting_confirmation)):
        return _for_holders(Phase.OLD_HOLDER_SILENT, seen.awaited)
    if is_rejected:
        return Wait(Phase.CHECKING_OLD)
    if not seen.has_waiting_confirmation or seen.me in seen.against:
        return None
    if seen.is_outbid:
        return Wait(Phase.OUTBID)
    return Wait(Phase(seen.brake), [seen.me]) if seen.brake else None


def _while_voting(seen: Observation) -> Wait:
    if seen.unstored and seen.has_failed:
        missing = len(seen.old) - seen.required + 1 - len(seen.against)
        return Wait(Phase.ABORTING, seen.undecided, seen.since, min(missing, len(seen.undecided)))
    if seen.unstored:
        return Wait(Phase.DEALING, seen.unstored, seen.since)
    for concern, phase in _CONCERNS.items():
        if blocking := [holder for holder in seen.holders if holder.is_blocking and holder.concern == concern]:
            is_unasked = phase == Phase.HOLDER_SILENT and not seen.can_ask
            return _for_holders(Phase.CANNOT_ASK if is_unasked else phase, blocking)
    if seen.has_waiting_confirmation and seen.me not in seen.against:
        return _for_holders(Phase.CHECKING, [holder for holder in seen.holders if holder.evidence.holds_vote])
    needed = max(1, seen.required - len(seen.confirmed))
    return _for_file(seen) or Wait(Phase.VOTING, seen.undecided, seen.since, needed)


def _for_holders(phase: Phase, holders: Sequence[ShareHolder]) -> Wait:
    since = min((holder.asked_since for holder in holders if holder.asked_since), default=None)
    return Wait(phase, [holder.keygen_id for holder in holders], since)


def _actions(seen: Observation) -> dict[Action, Effect]:
    effects = {Action.CONFIRM: _confirming(seen), Action.REJECT: _rejecting(seen), **_ORDERS}
    if not seen.can_complete:
        del effects[Action.WAIVE]
    return {action: effect for action, effect in effects.items() if effect and action in seen.accepted}


def _confirming(seen: Observation) -> Effect | None:
    if seen.state not in (*Reshare.OPEN, State.COMPLETE):
        return None
    if seen.state in (State.COMMITTED, State.COMPLETE):
        return Effect.FOLLOWS
    if seen.me in seen.against:
        return Effect.ORDERS_ERASURE
    if seen.is_outbid:
        return None
    is_blocked = any(holder.is_blocking for holder in seen.holders) or shares_left(seen.holders) < seen.new_threshold
    is_unproved = any(holder.evidence.holds_vote for holder in seen.holders)
    if seen.brake or is_blocked or (is_unproved and not seen.can_ask):
        return Effect.WAITS
    return Effect.COUNTS if len(seen.confirmed) + 1 < seen.required else Effect.ERASES_IF_PROVED


def _rejecting(seen: Observation) -> Effect | None:
    if seen.state not in Reshare.OPEN:
        return None
    if seen.me in seen.against:
        return Effect.WITHDRAWS_ORDER
    if seen.state == State.COMMITTED:
        return Effect.TOO_LATE
    if seen.holds_abort or seen.awaited:
        return Effect.REJECTION_WAITS
    return Effect.ABORTS if len(seen.old) - len(seen.against) - 1 < seen.required else Effect.OPPOSES
