"""The account of a reshare in words, for the deletion page and the reshare page."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property
from typing import NamedTuple

from django.utils import timezone
from django.utils.html import format_html

from console.toolkit.wording.labels import Text, badge, bold, counted, joined
from console.toolkit.wording.new_holders import NewHolderTexts, Proof
from console.toolkit.wording.old_quorum import OldQuorumTexts
from console.toolkit.wording.parties import (
    change_of,
    digits_label,
    holder_label,
    is_verified,
    keygen_ids,
    parties_text,
)
from console.toolkit.wording.situations import SituationTexts
from console.toolkit.wording.summaries import asker
from keys.erasures.facts import NO_STATEMENT
from keys.receipts.signed import DELETED
from reshare.history.reasons import Reasons
from reshare.history.selectors import ERASED, Participant, ReshareAccount, destroyed_new_shares
from reshare.history.timeline import Step, timeline_of
from reshare.models import Reshare
from reshare.proofs.conduct import ErasureCause, OldShare, Vote
from reshare.status.observing import situation_of

_CLAIM_EXPECTED = timedelta(minutes=10)  # after a peer's erasure
_ROLES = {"remaining": "stays", "joining": "joins", "departing": "leaves"}
# The text and the colour of each badge.
VOTES = {
    Vote.NONE: ("no vote received", "gone"),
    Vote.CONFIRMED: ("confirmed", "busy"),
    Vote.REJECTED: ("rejected", "bad"),
    Vote.ABORTED: ("voted to abort", "bad"),
    Vote.FOLLOWED: ("no confirmation", "gone"),
    Vote.DISPUTED: ("disputed", "bad"),
}
OLD_SHARES = {
    OldShare.PENDING: ("pending", "warn"),
    OldShare.DUE: ("to be erased", "busy"),
    OldShare.ERASED: ("erased", "gone"),
    OldShare.COPY_ERASED: ("may still exist", "bad"),
    OldShare.ABSENT: ("may still exist", "bad"),
    OldShare.KEPT: ("kept", "good"),
    OldShare.LOST: ("lost", "bad"),
    OldShare.STOLEN: ("stolen", "bad"),
    OldShare.REFUSED: ("refuses to erase", "bad"),
    OldShare.DISPUTED: ("disputed", "bad"),
}
_WAITING = {Vote.CONFIRMED: "confirmation waits", Vote.REJECTED: "rejection waits"}
_VOTE_NOTES = {
    Vote.ABORTED: "no decision on record, for example after a timeout, a failure or the others' abort",
    Vote.FOLLOWED: "the others' confirmations sufficed",
    Vote.DISPUTED: "its receipts conflict or may be forged",
}
_SHARE_NOTES = {
    OldShare.KEPT: "this reshare did not erase it",
    OldShare.COPY_ERASED: "only a copy that was restored from a backup is erased",
    OldShare.ABSENT: "its data key was missing when it had to be erased",
    OldShare.LOST: "it may still exist",
    OldShare.STOLEN: "a thief may have it",
    OldShare.REFUSED: "it may still exist",
    OldShare.DISPUTED: "its erasure receipt may be forged",
}
_STEPS = {
    Step.STARTED: "Started: {change}",
    Step.FAILED: "{holder} could not store its new share",
    Step.PENDING: "Every new holder stored its share. The deletions need {confirmations}",
    Step.WAIVED: "The operators here went ahead without a proof from {holder}",
    Step.CONFIRMED: "{holder} confirmed the deletion of its old share",
    Step.REJECTED: "{holder} rejected the reshare",
    Step.ABORTED: "{holder} voted to abort",
    Step.DISPUTED: "A receipt in the name of {holder} is disputed",
    Step.ERASED: "{holder} erased its old share",
    Step.COMPLETED: "Complete: the new shares can sign",
    Step.CANCELLED: "Aborted: too many holders voted against",
    Step.LOST: "The remaining shares were written off as lost, stolen or refused",
    Step.MEMORY_CLEARED: "{holder} cleared its old share from memory",
    Step.SNAPSHOTS_UNREADABLE: "{holder} made its old share unreadable in earlier disk snapshots",
    Step.UNCOPIED: "{holder} declared that no copy of its keystore has its old share",
}


class HolderRow(NamedTuple):
    """A row in the table of holders. The vote and the old share are badges, which are empty for a vertex that joins."""

    party: Participant
    role: str
    vote: Text
    vote_note: Text
    old_share: Text
    share_note: Text
    new_share: Proof | None
    digits: Text  # empty if nobody needs to compare them

    @property
    def erasure_note(self) -> str:
        """The facts about memory and snapshots, or empty text if the old share is not erased."""
        if (claim := self.party.claim) is None:
            is_missing = self.party.old_share in ERASED and not self.party.here
            return f"Memory and snapshots: {NO_STATEMENT}." if is_missing else ""
        memory, snapshots = claim.facts.memory, claim.facts.snapshots
        in_memory = f"Gone from memory: {memory}." if memory.time else "The share may still be in memory."
        on_disks = f"Gone from disk snapshots: {snapshots}." if snapshots.time else "Old disk snapshots may contain it."
        text = f"{in_memory} {on_disks}"
        return f"{text} This is the holder's claim." if claim.signature else text


class TimelineRow(NamedTuple):
    time: datetime
    text: Text
    note: Text


@dataclass(frozen=True)
class AccountTexts:
    """The texts about a reshare. `names` are the vertices' names by keygen id."""

    account: ReshareAccount
    names: Mapping[str, str]

    @property
    def required(self) -> int:
        return self.account.reshare.deletions_required or 0

    @cached_property
    def now(self) -> SituationTexts:
        """The texts about where the reshare stands."""
        return SituationTexts(situation_of(self.account.reshare, self.account), self.names)

    @cached_property
    def new(self) -> NewHolderTexts:
        """The texts about the new holders' proofs."""
        return NewHolderTexts(self.account, self.names)

    @cached_property
    def old(self) -> OldQuorumTexts:
        """The texts about lost old shares."""
        return OldQuorumTexts(self.account, self.now.situation, self.names)

    @cached_property
    def destroyed(self) -> set[str]:
        """The holders that have destroyed the new shares of an aborted or superseded reshare."""
        return destroyed_new_shares(self.account)

    @property
    def stored(self) -> list[str]:
        """The holders that have stored their new shares, and are not known to have lost or destroyed them since."""
        return [party for party in self.account.stored if party not in {*self.new.lost, *self.destroyed}]

    def summary(self) -> str:
        """Return the counts in one line."""
        new, erased = f"{counted(len(self.stored), 'new share')} stored", counted(len(self.account.erased), "old share")
        if self.destroyed:
            new = f"{counted(len(self.destroyed), 'new share')} destroyed"
        return f"{new}, {len(self.account.confirmed)} confirmed, {erased} erased."

    def rows(self) -> Iterator[HolderRow]:
        """Yield the old holders by name, and then the vertices that join."""

        def order(party: Participant) -> tuple[bool, bool, str]:
            name = self.names.get(party.keygen_id)
            return party.old_share is None, not is_verified(name), name or ""

        for party in sorted(self.account.participants, key=order):
            vote = badge(*VOTES[party.vote]) if party.vote else ""
            if party.vote == Vote.NONE and self.account.reshare.state in Reshare.OPEN:
                vote = badge(_WAITING[party.waiting], "warn") if party.waiting in _WAITING else badge("undecided")
            old = self._old_share(party), self.share_note(party)
            yield HolderRow(
                party, _ROLES[party.role], vote, _vote_note(party), *old, self._new_share(party), self.digits(party)
            )

    def _old_share(self, party: Participant) -> Text:
        if party.keygen_id in self.old.missing:
            return badge("missing", "bad")
        if party.old_share == OldShare.PENDING:
            return badge("in use", "gone")
        return badge(*OLD_SHARES[party.old_share]) if party.old_share else ""

    def _new_share(self, party: Participant) -> Proof | None:
        if party.new_share is None:
            return None
        if party.keygen_id in self.destroyed:
            return Proof(badge("destroyed", "gone"))
        proof = self.new.proof_of(party.keygen_id, self.now.situation) if party.new_share != "failed" else None
        if proof is None and party.new_share == "waiting" and self.account.reshare.state in Reshare.OPEN:
            return Proof(badge("unknown", "warn"), "not stored yet; blocks")
        return proof or Proof(badge(party.new_share))

    def digits(self, party: Participant) -> Text:
        """Return an unverified holder's digits. This vertex's own are shown too then, so that others can ask."""
        unverified = [each for each in self.account.participants if not is_verified(self.names.get(each.keygen_id))]
        return digits_label(party.keygen_id) if party in unverified or (party.here and unverified) else ""

    def share_note(self, party: Participant) -> Text:
        """Return why an old share is in its state, such as "because a and b confirmed"."""
        if party.erasure_cause is None:
            return _SHARE_NOTES.get(party.old_share, "") if party.old_share else ""
        confirmed = self.account.confirmed
        who = parties_text(confirmed, self.names) if len(confirmed) >= self.required else "enough holders"
        cause = {
            ErasureCause.OUTVOTED: "because {} confirmed and outvoted it",
            ErasureCause.ORDERED: "on its operators' later order, because {} confirmed",
        }.get(party.erasure_cause, "because {} confirmed")
        return format_html(cause + (", but a copy may still exist" if party.has_copies else ""), who)

    def awaits_facts(self) -> bool:
        """Return whether a fact about memory or snapshots is pending, or a peer's first claim is likely to arrive."""
        recently = timezone.now() - _CLAIM_EXPECTED
        return any(
            party.claim.facts.is_pending if party.claim else party.received.get(DELETED, recently) > recently
            for party in self.account.old_holders
        )

    def count_note(self) -> Text:
        """Return an explanation if shares were erased although the page shows too few confirmations."""
        if not self.account.erased or len(self.account.confirmed) >= self.required:
            return ""
        return (
            "This page shows fewer, because some votes have not reached this vertex, or because a holder whose share "
            "was already gone counts automatically."
        )

    def objection(self) -> Text:
        """Return a sentence about the holders that have rejected the reshare, or empty text."""
        if not (rejected := self.account.voted(Vote.REJECTED)):
            return ""
        row, text = self.account.reshare, "{} rejected this reshare"
        if row.state in (Reshare.State.COMMITTED, Reshare.State.COMPLETE, Reshare.State.CLEAN):
            text += ", but was outvoted" if len(rejected) == 1 else ", but were outvoted"
        return format_html(text + ".", parties_text(rejected, self.names))

    def timeline(self) -> Iterator[TimelineRow]:
        """Yield the steps of the reshare, the earliest first."""
        row = self.account.reshare
        thresholds = row.old_threshold or 0, row.new_threshold
        change = change_of(keygen_ids(row.old_parties), keygen_ids(row.new_parties), thresholds, self.names)
        for time, step, party in timeline_of(self.account):
            text, note = _STEPS[step], self._step_note(step, party) if party else ""
            if step == Step.ERASED and party and party.conduct and party.conduct.erasure == OldShare.COPY_ERASED:
                text, note = "{holder} erased a restored copy of its old share", ""
            if step == Step.ERASED and party and party.conduct and party.conduct.erasure == OldShare.ABSENT:
                text, note = "{holder} had to erase its old share, but the data key was missing", ""
            holder = holder_label(party.keygen_id, self.names) if party else ""
            needed = counted(self.required, "confirmation")
            yield TimelineRow(time, format_html(text, holder=holder, change=change, confirmations=needed), note)

    def _step_note(self, step: Step, party: Participant) -> Text:
        if step == Step.MEMORY_CLEARED and party.claim and party.claim.facts.memory.state == "reported":
            return "only reported"
        if step == Step.ERASED and (party.erasure_cause != ErasureCause.CONFIRMED or party.has_copies):
            return self.share_note(party)
        return _vote_note(party) if step in (Step.CONFIRMED, Step.REJECTED, Step.ABORTED) else ""


def asked_by_text(reasons: Reasons, names: Mapping[str, str]) -> Text:
    """Return who asked this vertex for a reshare."""
    return asker(reasons.asked_by, names) if reasons.asked_by else "Nobody here: this vertex was absent"


def _vote_note(party: Participant) -> Text:
    """Return who decided on a holder's vote. Only this vertex's operators are known by name."""
    if party.conduct is None:
        return ""
    if party.waiting:
        return f"{party.waiting} here, but no vote is cast yet"
    if (decision := party.conduct.decision) is None:
        return _VOTE_NOTES.get(party.conduct.vote, "")
    record = party.conduct.decisions[decision]
    if record is None or not record.decided_by.startswith("operator:"):
        return f"decided by {decision.by}"
    return format_html("decided by {}", joined(bold(actor.removeprefix("operator:")) for actor in record.actors))
