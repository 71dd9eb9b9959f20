"""The new holders of a reshare in words: whether each one's share is proved, unknown or lost, and why."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import NamedTuple

from console.toolkit.wording.labels import Fact, Text, badge, counted
from console.toolkit.wording.parties import holder_label
from keys import clock
from reshare.evidence.counting import attempt_of
from reshare.history.selectors import ReshareAccount
from reshare.models import Reshare
from reshare.possession.messages import ShareState
from reshare.possession.status import Loss, ShareHolder, holders_now, shares_left
from reshare.rule.types import HolderStatus
from reshare.rule.view import permits_vote
from reshare.status.phases import Phase
from reshare.status.sentences import time_text
from reshare.status.situation import Situation

_COMPLETED = (Reshare.State.COMPLETE, Reshare.State.CLEAN)
_TONES = {"proved": "good", "unknown": "warn", "lost": "bad"}
_WAITS_FOR_PROOFS = (
    *(Phase.DEALING, Phase.CHECKING, Phase.CANNOT_ASK, Phase.ERASURE_HELD),
    *(Phase.TOO_FEW_NEW_SHARES, Phase.TOO_FEW_SHARES),
)
_LOSSES = {
    Loss.MISSING: "share missing",
    Loss.UNPROVED: "reported as found, but not proved yet",
    Loss.RECORDED: "recorded by your operators",
}
_WARNINGS = {
    ShareState.STOPPED: "Its vertex is stopped, so it can't sign until its operators start it.",
    ShareState.SUSPENDED: "Its new share is suspended, so it can't sign until its operators approve.",
    ShareState.RULES_NOT_ATTACHED: "It can't sign until its operators attach the old quorum's rules.",
}


class Proof(NamedTuple):
    """A new share's badge, the reason for it and whether it blocks, and why its holder couldn't sign."""

    status: Text
    note: str = ""
    warning: str = ""


def may_destroy_backups(row: Reshare, holders: Sequence[ShareHolder]) -> bool:
    """Return whether a page may tell operators to destroy the copies of a reshare's old share."""
    if row.state in Reshare.OPEN:
        return permits_vote([holder.evidence for holder in holders], attempt_of(row))
    if row.state in _COMPLETED:
        return not holders or shares_left(holders) >= row.new_threshold
    return row.state == Reshare.State.SUPERSEDED


@dataclass(frozen=True)
class NewHolderTexts:
    """The texts about a reshare's new holders. `names` are the vertices' names by keygen id."""

    account: ReshareAccount
    names: Mapping[str, str]

    @cached_property
    def holders(self) -> list[ShareHolder]:
        """The status of each new holder. It is empty if the new shares will never be used."""
        row = self.account.reshare
        return holders_now(row) if row.state in (*Reshare.OPEN, *_COMPLETED) else []

    @cached_property
    def lost(self) -> set[str]:
        """The keygen ids of the holders whose new shares are lost."""
        return {holder.keygen_id for holder in self.holders if holder.loss}

    @property
    def is_open(self) -> bool:
        return self.account.reshare.state in Reshare.OPEN and bool(self.holders)

    @property
    def may_destroy_backups(self) -> bool:
        return may_destroy_backups(self.account.reshare, self.holders)

    def proof_of(self, keygen_id: str, situation: Situation) -> Proof | None:
        """Return whether a new holder's share is proved, unknown or lost. Return None once no proofs are asked for."""
        holder = next((holder for holder in self.holders if holder.keygen_id == keygen_id), None)
        if holder is None or not (self.is_open or holder.loss):
            return None
        status, reason = self._status(holder, situation)
        blocks = holder.is_blocking and self.account.reshare.state != Reshare.State.COMMITTED
        blocks |= situation.phase in _WAITS_FOR_PROOFS and keygen_id in situation.waits_for
        if reason and self.is_open:
            reason += "; blocks" if blocks else "; waived" if holder.is_waived else "; doesn't block"
        tone = _TONES[status] if blocks or status != "unknown" else "gone"
        return Proof(badge(status, tone), reason, _WARNINGS[holder.warning] if holder.warning else "")

    def _status(self, holder: ShareHolder, situation: Situation) -> tuple[str, str]:
        """Return a holder's status, and its reason unless the status says it all."""
        if holder.loss is not None:
            return "lost", _LOSSES[holder.loss]
        if holder.keygen_id in self.account.unstored:
            return "unknown", "not stored yet"
        if holder.concern == HolderStatus.UNPAIRED:
            return "proved", "lacks a pair state"
        if holder.status == HolderStatus.PROVED:
            return "proved", ""
        if not situation.observed.reach.can_ask:
            return "unknown", "can't be asked from here"
        if holder.is_unresponsive and holder.asked_since is not None:
            silent = "keystore unreadable" if holder.here else "silent"
            return "unknown", f"{silent} since {time_text(holder.asked_since, clock.now())}"
        return "unknown", "being asked" if holder.asked_since or self.account.reshare.wants_proofs else "proof expired"

    def ages(self) -> list[Fact]:
        """Return when each new holder last proved its share."""
        now = clock.now()
        return [
            (holder_label(holder.keygen_id, self.names), _ago(holder.proved_at, now) if holder.proved_at else "never")
            for holder in (self.holders if self.is_open else ())
        ]


def _ago(time: datetime, now: datetime) -> str:
    seconds = max(0, int((now - time).total_seconds()))
    for unit, length in (("day", 86_400), ("hour", 3_600), ("minute", 60)):
        if seconds >= length:
            return f"{counted(seconds // length, unit)} ago"
    return f"{counted(seconds, 'second')} ago"
