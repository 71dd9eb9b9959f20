"""The lost and silent holders of a reshare's old quorum in words, and what this vertex does about them."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from django.utils.html import format_html, format_html_join

from console.toolkit.wording.labels import Text, counted
from console.toolkit.wording.parties import parties_text
from keys.receipts.signed import ABORTED, CONFIRMED, DELETED
from reshare.evidence.preimages import absent_parties
from reshare.history.selectors import ReshareAccount
from reshare.models import Reshare
from reshare.possession.old_quorum import SILENT, OldQuorum, loss_data
from reshare.possession.selectors import open_old_quorum
from reshare.possession.status import Loss, ShareHolder
from reshare.proofs.conduct import Vote
from reshare.status.situation import Situation

State = Reshare.State
_CLAIMS: dict[str, str] = {
    Loss.MISSING: "{} reports that its old share is missing.",
    Loss.RECORDED: "This vertex's operators have recorded {} as lost.",
    Loss.ERASED: "{} has erased or deleted its old share.",
    SILENT: "There is no response from {}, whose old share is needed.",
}
_OUTDATED = "A holder that still runs Vertex 0.7.0 can't answer until it has upgraded."


def claims_text(losses: Iterable[tuple[str, str]], names: Mapping[str, str]) -> Text:
    """Return a sentence about each loss, given its holder's keygen id and its cause."""
    sentences = ((format_html(_CLAIMS[cause], parties_text([party], names)),) for party, cause in losses)
    return format_html_join(" ", "{}", sentences)


@dataclass(frozen=True)
class OldQuorumTexts:
    """The texts about the lost old shares of a reshare. `names` are the vertices' names by keygen id."""

    account: ReshareAccount
    situation: Situation
    names: Mapping[str, str]

    @cached_property
    def quorum(self) -> OldQuorum:
        return open_old_quorum(self.account.reshare)

    @cached_property
    def missing(self) -> set[str]:
        """The keygen ids of the holders that report their old share as missing."""
        return {holder.keygen_id for holder in self.quorum.losses if holder.loss == Loss.MISSING}

    @property
    def may_vote(self) -> bool:
        """Whether the outcome is open, and this vertex is an old holder that has not voted."""
        own = next((party for party in self.account.old_holders if party.here), None)
        has_voted = own is None or own.received.keys() & {CONFIRMED, ABORTED, DELETED}
        return not has_voted and self.account.reshare.state in (State.RUNNING, State.VOTING)

    @property
    def unresponsive(self) -> Sequence[ShareHolder]:
        """The old holders whose silence keeps this vertex from voting to abort, or from destroying its new share."""
        return self.situation.observed.old_shares.awaited

    def outlook(self) -> Text:
        """Return whose votes the reshare needs to complete, or that it can't complete. It may be empty."""
        row = self.account.reshare
        if row.state not in Reshare.OPEN:
            return "This reshare is aborted, so its new shares can't become active."
        if not self.situation.observed.can_complete:
            gone = [holder.keygen_id for holder in self.quorum.losses if holder.loss == Loss.RECORDED]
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
            return "Too few old holders have proved their shares, so this vertex keeps the new ones."
        return "An old share is lost." if len(self.quorum.losses) == 1 else "Old shares are lost."

    def claims(self) -> Text:
        """Return who claims each loss, and how many old shares remain."""
        doubts = map(loss_data, [*self.quorum.losses, *self.unresponsive])
        text = claims_text(((doubt["keygen_id"], doubt["cause"]) for doubt in doubts), self.names)
        if self.unresponsive:
            return format_html("{} {}", text, self._why_unasked())
        left, needed = counted(self.quorum.left, "old share"), self.account.reshare.old_threshold
        return format_html("{} That leaves {}, and signing takes {}.", text, left, needed)

    def _why_unasked(self) -> Text:
        """Return why the silent holders may be unable to answer, although their vertices are running."""
        row, observed = self.account.reshare, self.situation.observed
        if not observed.reach.can_ask:
            return "This vertex shares neither the room nor a peer with the other holders, so it can't ask them."
        unreached = absent_parties(row) - set(map(bytes.fromhex, row.reached))
        if outside := [holder.keygen_id for holder in self.unresponsive if holder.party in unreached]:
            text = "{} was outside the room, and can be asked only through a peer that is in it."
            return format_html(f"{text} {_OUTDATED}", parties_text(outside, self.names))
        return _OUTDATED

    def consequence(self) -> str:
        """Return what this vertex does because of the losses, or empty text."""
        if self.quorum.is_overridden:
            return "This vertex's operators have accepted that the key may be lost, so these holders delay nothing."
        if self.may_vote and self.quorum.holds_abort:
            return "This vertex doesn't vote to abort, even after a rejection or the deadline."
        return "This vertex keeps its new share, if it has one." if self.quorum.is_short else ""
