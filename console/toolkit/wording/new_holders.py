"""The new holders of a reshare in words: each one's last proof, and what operators can do while the reshare is held."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from typing import NamedTuple

from django.utils import dateformat
from django.utils.html import format_html

from console.toolkit.wording.labels import Text, badge, counted
from console.toolkit.wording.parties import holder_label, parties_text
from keys import clock
from reshare.evidence.counting import attempt_of
from reshare.history.selectors import Account
from reshare.models import Reshare
from reshare.possession.messages import ShareState
from reshare.possession.status import Loss, NewHolder, holders_now, shares_left
from reshare.rule.types import HolderStatus
from reshare.rule.view import permits_vote

_COMPLETED = (Reshare.State.COMPLETE, Reshare.State.CLEAN)
_LOSSES = {
    Loss.MISSING: ("share missing", ""),
    Loss.UNPROVED: ("share missing", "it reports that the share is back, but has not proved that yet"),
    Loss.RECORDED: ("recorded as lost", "by this vertex's operators"),
}
_WARNINGS = {
    ShareState.STOPPED: "Its vertex is stopped, so it can't sign until its operators start it.",
    ShareState.SUSPENDED: "Its new share is suspended, so it can't sign until its operators approve.",
    ShareState.RULES_NOT_ATTACHED: "It can't sign until its operators attach the old quorum's rules.",
}


class ProofRow(NamedTuple):
    """A row in the table of new holders. `status` and `marks` are badges."""

    holder: NewHolder
    name: Text
    status: Text
    note: str
    marks: list[Text]
    warning: str


def may_destroy_backups(row: Reshare, holders: Sequence[NewHolder]) -> bool:
    """Return whether a page may tell operators to destroy the copies of a reshare's old share."""
    if row.state in Reshare.OPEN:
        return permits_vote([holder.evidence for holder in holders], attempt_of(row))
    if row.state in _COMPLETED:
        return not holders or shares_left(holders) >= row.new_threshold
    return row.state == Reshare.State.SUPERSEDED


@dataclass(frozen=True)
class NewHolderTexts:
    """The texts about a reshare's new holders. `names` are the vertices' names by keygen id."""

    account: Account
    names: Mapping[str, str]

    @cached_property
    def holders(self) -> list[NewHolder]:
        """The status of each new holder. It is empty if the new shares will never be used."""
        row = self.account.reshare
        return holders_now(row) if row.state in (*Reshare.OPEN, *_COMPLETED) else []

    @cached_property
    def losses(self) -> dict[str, str]:
        """The words for each lost share, by its holder's keygen id."""
        return {holder.keygen_id: _LOSSES[holder.loss][0] for holder in self.holders if holder.loss}

    @property
    def is_open(self) -> bool:
        return self.account.reshare.state in Reshare.OPEN and bool(self.holders)

    @property
    def are_all_proved(self) -> bool:
        return self.is_open and all(holder.status == HolderStatus.PROVED for holder in self.holders)

    @property
    def may_destroy_backups(self) -> bool:
        return may_destroy_backups(self.account.reshare, self.holders)

    @property
    def has_too_few_shares(self) -> bool:
        return bool(self.holders) and shares_left(self.holders) < self.account.reshare.new_threshold

    def problem(self) -> Text:
        """Return sentences about the holders that a vote would wait for, or empty text."""
        waiting = [holder for holder in self.holders if holder.evidence.holds_vote]
        lost = [
            holder for holder in self.holders if holder.loss and (holder in waiting or self.has_too_few_shares)
        ]  # a waived loss matters again once too few shares are left
        groups = {
            "The new share is lost at {}. ": lost,
            "There is no response from {}. ": [holder for holder in waiting if holder.is_unresponsive],
            "The new share at {} is intact, but lacks a pair state. ": [
                holder for holder in waiting if holder.concern == HolderStatus.UNPAIRED
            ],
            "There is no fresh proof from {} yet. ": [holder for holder in waiting if not holder.is_blocking],
        }
        text: Text = ""
        for sentence, holders in groups.items():
            if holders:
                who = parties_text((holder.keygen_id for holder in holders), self.names)
                text = format_html("{}{}", text, format_html(sentence, who))
        return text

    def rows(self) -> list[ProofRow]:
        """Return the new holders, this vertex first."""
        holders = sorted(self.holders, key=lambda holder: (not holder.here, self.names.get(holder.keygen_id, "")))
        return list(map(self._row, holders))

    def _row(self, holder: NewHolder) -> ProofRow:
        status, tone, note = self._status(holder, clock.now())
        marks: list[Text] = [badge("waived", "warn")] if holder.is_waived else []
        warning = ""
        if holder.warning is not None:
            marks.append(badge(holder.warning.replace("_", " "), "warn"))
            is_own_stop = holder.here and holder.warning == ShareState.STOPPED  # it suspends this vertex's vote
            warning = _WARNINGS[holder.warning] + ("" if is_own_stop else " This doesn't delay the change.")
        name = holder_label(holder.keygen_id, self.names)
        return ProofRow(holder, name, badge(status, tone), note, marks, warning)

    def _status(self, holder: NewHolder, now: datetime) -> tuple[str, str, str]:
        """Return the words for a holder's status, their tone, and a note."""
        if holder.loss is not None:
            status, note = _LOSSES[holder.loss]
            return status, "bad", note
        if holder.keygen_id in self.account.unstored:
            return "not stored yet", "warn", ""
        age = _ago(holder.proved_at, now) if holder.proved_at else ""
        last = f"last proved {age}" if age else ""
        if holder.concern == HolderStatus.UNPAIRED:
            return "pair state missing", "warn", "its share counts, and its operators can repair it once it is active"
        if holder.status == HolderStatus.PROVED:
            return f"proved its share {age}", "good", ""
        if holder.status == HolderStatus.NOT_CHECKED:
            if holder.answers_challenges:
                return "not checked", "warn", "this vertex took no part in the room, so it can't ask for a proof"
            return "not checked", "warn", "it stored its share under an older release, so it can't be asked for a proof"
        if holder.is_unresponsive:
            if holder.asked_since is None:
                return "can't be asked", "bad", "this vertex no longer has the reshare's room"
            note = "this vertex can't read its keystore" if holder.here else last
            return f"not responding since {_time(holder.asked_since, now)}", "bad", note
        if holder.asked_since is not None or self.account.reshare.wants_proofs:
            return "being asked now", "busy", last
        return f"{last or 'no recent proof'}, will be asked again", "gone", ""


def _ago(time: datetime, now: datetime) -> str:
    seconds = max(0, int((now - time).total_seconds()))
    for unit, length in (("day", 86_400), ("hour", 3_600), ("minute", 60)):
        if seconds >= length:
            return f"{counted(seconds // length, unit)} ago"
    return f"{counted(seconds, 'second')} ago"


def _time(time: datetime, now: datetime) -> str:
    time = time.astimezone(UTC)
    return dateformat.format(time, "H:i" if time.date() == now.astimezone(UTC).date() else "j M, H:i") + " UTC"
