"""The page on which operators confirm the deletions that they have selected in the list of old shares."""

from collections import Counter
from collections.abc import Sequence
from functools import cached_property
from typing import Any, NamedTuple
from uuid import UUID

from django.contrib import messages
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.html import format_html, format_html_join

from audit.models import Deletion
from audit.names import names_of
from audit.risks import Risk, caution, ranked
from audit.services import DeleteShare
from audit.services.agreement import AnswerEffect
from console.pages.decisions import DecisionPage, decision_url
from console.pages.holds import ask_on_opening
from console.summaries.words import key_text
from console.toolkit.wording.labels import Text, counted
from console.toolkit.wording.parties import keygen_ids, parties_text
from console.toolkit.wording.situations import AFTER_SECOND_OPERATOR, SituationTexts, counted_waits
from console.toolkit.wording.summaries import Case, DecisionTexts, readings_of
from reshare.models import BulkDeletion, BulkDeletionItem, Reshare
from reshare.orders import bulk_deletions, moves
from reshare.status.observing import situations_of
from reshare.status.phases import Action
from vertex.errors import ApiError

State = BulkDeletionItem.State
_CANCELLING = "Cancelling casts no vote. Queued and held deletions become pending, unless enough others have confirmed."
_REFRESHED = 50  # with more keys, the page is updated less often, because that is costly
_WHY_LEFT_OUT: dict[str, str] = {
    State.NOT_PENDING: "It was decided separately, or its reshare no longer needs this vote.",
    State.NOT_READY: "Not every new holder has stored its share yet.",
    State.ELSEWHERE: "Another bulk deletion or a reshare of several keys already covers it.",
    State.SIGNS_ALONE: "Danger: one company could sign alone afterwards.",
    State.BACKUPS: "This share has backups, which you must destroy at the right time.",
    State.ALARM: "Its reshare has an alarm.",
    State.NO_PROOF: "A new holder has not proved that it can use its share.",
    State.DIFFERENT: "Its holders or thresholds differ from the others', or a holder is not a known peer.",
    State.CHANGED: "Its facts have changed since it was selected, or a holder has voted against it.",
    State.CANCELLED: "An operator cancelled this bulk deletion.",
}


def open_bulk_deletion(request: HttpRequest, chosen: QuerySet[Deletion]) -> HttpResponse | None:
    """Go to the page that lists the selected deletions. Nothing is proposed until an operator submits its form."""
    try:
        bulk = bulk_deletions.select(chosen)
    except ApiError as error:
        messages.error(request, f"Nothing was confirmed: {error}.")
        return None
    if bulk_deletions.covered_items().filter(bulk=bulk).exists():
        messages.info(request, "Your selection is already part of this bulk deletion. To change it, cancel it first.")
    return HttpResponseRedirect(decision_url(bulk_deletions.KIND, str(bulk.id)))


class KeyLine(NamedTuple):
    """A selected deletion, with the name of its key and the warnings that its own page shows."""

    item: BulkDeletionItem
    key: Text
    warnings: list[Risk]

    @property
    def why_left_out(self) -> str:
        return _WHY_LEFT_OUT.get(self.item.state, "")


class BulkDeletionPage(DecisionPage):
    """The decision about many old shares. After the approval, it shows how far their confirmations are."""

    rejected = "Cancelled. The deletions stay pending, so you can select them again."

    def __init__(self, request: HttpRequest, *, kind: str, subject: str) -> None:
        self.bulk = BulkDeletion.objects.get(id=UUID(subject))
        if self.bulk.decision_id is None:
            bulk_deletions.review(self.bulk.id)
        super().__init__(request, kind=kind, subject=subject)

    def done(self) -> str:
        number = self.bulk.items.filter(state__in=(State.WAITING, State.CONFIRMED)).count()
        return f"Confirmed: this vertex now votes for {counted(number, 'deletion')}, a few at a time."

    @cached_property
    def lines(self) -> list[KeyLine]:
        return _lines(list(self.bulk.items.select_related("deletion").order_by("id")))

    @cached_property
    def situations(self) -> list[SituationTexts]:
        """Where the reshares stand that are about to be confirmed, or that this decision has confirmed."""
        state = State.WAITING if self.bulk.decision_id is None else State.CONFIRMED
        deletions = [line.item.deletion for line in self.lines if line.item.state == state]
        rids = [bytes.fromhex(deletion.attempt) for deletion in deletions]
        rows = Reshare.objects.filter(rid__in=rids, old_share__in=[each.key_id for each in deletions])
        found = situations_of(rows.filter(state__in=Reshare.OPEN))
        names = names_of({party for row in found for party in keygen_ids([*row.old_parties, *row.new_parties])})
        return [SituationTexts(situation, names) for situation in found.values()]

    def consequence(self, step: AnswerEffect) -> Text:
        if step is AnswerEffect.PROPOSE or not self.situations:
            return super().consequence(step)
        last_votes_first = sorted(self.situations, key=lambda texts: -len(texts.situation.observed.votes.confirmed))
        return _counted_texts([texts.effect(Action.CONFIRM) for texts in last_votes_first])

    def meaning(self) -> Text:
        if self.situations and self.next_step()[0] is AnswerEffect.PROPOSE:
            return self.situations[0].fill(AFTER_SECOND_OPERATOR)
        return "Keys are confirmed a few at a time."

    def context(self) -> dict[str, Any]:
        covered = [line for line in self.lines if not line.why_left_out]
        waiting = [line for line in covered if line.item.state == State.WAITING]
        is_approved = self.bulk.decision_id is not None
        if not is_approved:
            self._ask_for_proofs()
        context = super().context()
        if self.question is None:
            context |= {"meaning": "", "why_over": "" if is_approved else self.closed}
            context["closed"] = "operators have already confirmed it" if is_approved else ""
        return context | {
            "above_facts": "console/parts/bulk_deletion.html",
            "below_form": "console/parts/bulk_keys.html",
            "heading": _finished_heading(covered) if is_approved else "",
            "is_running": bool(self.situations or waiting),
            "refresh": 3 if len(self.lines) <= _REFRESHED else 15,
            "covered": covered,
            "left_out": [line for line in self.lines if line.why_left_out],
            "is_approved": is_approved,
            "folds_form": is_approved and context["may_decide"] and context["may_reject"] and not self.form.is_bound,
            "number_waiting": len(waiting),
            "waits": counted_waits(self.situations),
            "warnings": _counted_warnings(waiting),
            "reject_warning": _CANCELLING if is_approved else "Cancelling casts no vote.",
        }

    def _ask_for_proofs(self) -> None:
        """Ask about the first keys only, because all have the same holders and many challenges would slow them down."""
        first = bulk_deletions.in_turn(self.bulk.items.all()).values_list("deletion__attempt", flat=True)
        ask_on_opening(self.request, Reshare.objects.filter(rid__in=list(map(bytes.fromhex, first[: moves.AT_ONCE]))))


def _finished_heading(covered: Sequence[KeyLine]) -> str:
    """Return the heading of a bulk deletion that has erased all its shares, or else empty text."""
    if not covered or any(line.item.deletion.state != Deletion.State.ERASED for line in covered):
        return ""
    return f"Finished: this vertex has erased {counted(len(covered), 'old share')}."


def _lines(items: Sequence[BulkDeletionItem]) -> list[KeyLine]:
    cases = [
        Case(DeleteShare.name, str(item.deletion_id), item.deletion.statement, is_open=item.state == State.WAITING)
        for item in items
    ]
    return [
        KeyLine(item, key_text(texts.case, str(item.deletion.key_id)), _warnings(item, texts))
        for item, texts in zip(items, readings_of(cases), strict=True)
    ]


def _warnings(item: BulkDeletionItem, texts: DecisionTexts) -> list[Risk]:
    if item.state != State.WAITING or item.facts is None:
        return []
    if not item.facts["against"]:
        return texts.warnings
    text = format_html(
        "There is a vote against this reshare, by {}.", parties_text(item.facts["against"], texts.case.names)
    )
    return ranked([*texts.warnings, caution(text, "Ask why before you outvote it, which erases its share too.")])


def _counted_texts(texts: Sequence[Text]) -> Text:
    """Return each key's text once, with the number of its keys unless all have the same."""
    counts = Counter(text for text in texts if text)
    if list(counts.values()) == [len(texts)]:
        return texts[0]
    return format_html_join(" ", "{}: {}", ((counted(counts[text], "key"), text) for text in counts))


def _counted_warnings(lines: Sequence[KeyLine]) -> list[Risk]:
    """Return each of the keys' warnings once, so that none is overlooked far down the list."""
    counts = Counter(risk for line in lines for risk in line.warnings)
    return ranked(
        risk._replace(text=format_html("{} of {}: {}", number, counted(len(lines), "key"), risk.text))
        for risk, number in counts.items()
    )
