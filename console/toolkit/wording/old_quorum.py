"""The losses in a reshare's old quorum in words: who claims each one, and what this vertex does about them."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property

from django.utils.html import format_html, format_html_join

from console.toolkit.wording.labels import Text, counted
from console.toolkit.wording.parties import parties_text
from keys import clock
from keys.receipts.signed import ABORTED, CONFIRMED, DELETED
from reshare.history.selectors import Account
from reshare.models import Reshare
from reshare.possession.old_quorum import LossCause, OldQuorum
from reshare.possession.selectors import open_old_quorum, vote_deadline
from reshare.possession.status import NewHolder
from reshare.proofs.conduct import Vote
from reshare.status.situation import Situation

State = Reshare.State
_CLAIMS = {
    LossCause.MISSING: "{} reports that its old share is missing.",
    LossCause.RECORDED: "This vertex's operators have recorded {} as lost.",
    LossCause.ERASED: "{} has erased or deleted its old share.",
}


def claims_text(losses: Iterable[tuple[str, str]], names: Mapping[str, str]) -> Text:
    """Return a sentence about each loss, given its holder's keygen id and its `LossCause`."""
    sentences = ((format_html(_CLAIMS[LossCause(cause)], parties_text([party], names)),) for party, cause in losses)
    return format_html_join(" ", "{}", sentences)


@dataclass(frozen=True)
class OldQuorumTexts:
    """The texts about the lost old shares of a reshare. `names` are the vertices' names by keygen id."""

    account: Account
    situation: Situation
    names: Mapping[str, str]

    @cached_property
    def quorum(self) -> OldQuorum:
        return open_old_quorum(self.account.reshare)

    @cached_property
    def missing(self) -> set[str]:
        """The keygen ids of the holders that report their old share as missing."""
        return {loss.keygen_id for loss in self.quorum.losses if loss.cause == LossCause.MISSING}

    @property
    def may_vote(self) -> bool:
        """Whether the outcome is open, and this vertex is an old holder that has not voted."""
        own = next((party for party in self.account.old_holders if party.here), None)
        has_voted = own is None or own.received.keys() & {CONFIRMED, ABORTED, DELETED}
        return not has_voted and self.account.reshare.state in (State.RUNNING, State.VOTING)

    @cached_property
    def unresponsive(self) -> list[NewHolder]:
        """The old holders whose silence keeps this vertex from voting to abort, now that the deadline has passed."""
        deadline = vote_deadline(self.account.reshare)
        if not self.may_vote or deadline is None or clock.now() <= deadline or self.quorum.is_overridden:
            return []
        return self.quorum.missed_among(self.situation.observed.holders)

    def outlook(self) -> Text:
        """Return whose votes the reshare needs to complete, or that it can't complete. It may be empty."""
        row = self.account.reshare
        if row.state not in Reshare.OPEN:
            return "This reshare is aborted, so its new shares can't become active."
        if not self.situation.observed.can_complete:
            gone = [loss.keygen_id for loss in self.quorum.losses if loss.cause == LossCause.RECORDED]
            return (
                format_html("This reshare can't complete without {}.", parties_text(gone, self.names)) if gone else ""
            )
        others = [each.keygen_id for each in self.account.old_holders if not each.here and each.vote == Vote.NONE]
        if row.state != State.VOTING or not others:
            return ""
        return format_html(
            "Ask {} to confirm, so that the new shares can sign.", parties_text(others, self.names, "or")
        )

    @property
    def is_shown(self) -> bool:
        is_abort_held = self.may_vote and self.quorum.holds_abort
        return self.quorum.has_accidents or is_abort_held or bool(self.unresponsive)

    @property
    def is_serious(self) -> bool:
        """Whether the key may depend on the new shares, or this vertex can't vote to abort."""
        return self.quorum.is_short or bool(self.unresponsive) or (self.may_vote and self.quorum.holds_abort)

    def heading(self) -> str:
        if self.quorum.is_short:
            return "Too few old shares are left to sign, so the key depends on the new shares."
        if self.unresponsive:
            return "The deadline has passed, but the old shares may no longer be enough to sign."
        return "An old share is lost." if len(self.quorum.losses) == 1 else "Old shares are lost."

    def claims(self) -> Text:
        """Return who claims each loss, and how many old shares remain."""
        text = claims_text(((loss.keygen_id, loss.cause) for loss in self.quorum.losses), self.names)
        if self.unresponsive:
            who = parties_text((holder.keygen_id for holder in self.unresponsive), self.names)
            return format_html("{} There is no response from {}, whose old share is needed.", text, who)
        left, needed = counted(self.quorum.left, "old share"), self.account.reshare.old_threshold
        return format_html("{} That leaves {}, and signing takes {}.", text, left, needed)

    def consequence(self) -> str:
        """Return what this vertex does because of the losses, or empty text."""
        if self.quorum.is_overridden:
            return "This vertex's operators have accepted that the key may be lost, so these losses delay nothing."
        if self.unresponsive and not self.quorum.holds_abort:
            return "This vertex doesn't vote to abort until there is a response, or an operator rejects the reshare."
        if self.may_vote and self.quorum.holds_abort:
            return "This vertex doesn't vote to abort, even after a rejection or the deadline."
        return "This vertex keeps its new share, if it has one." if self.quorum.is_short else ""
