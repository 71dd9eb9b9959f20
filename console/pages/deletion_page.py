"""The page on which operators confirm or reject the deletion of one old share."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Self

from django.conf import settings
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.utils.html import format_html

from audit.models import Decision, Deletion
from audit.risks import Risk
from audit.services import DeleteShare
from audit.services.agreement import AnswerEffect
from audit.services.decisions import REQUEST_REASON
from audit.statement import DeletionStatement
from console.pages.decisions import DecisionPage
from console.pages.holds import ask_on_opening, has_silent_old_holder, old_losses_of, options_of, texts_of
from console.summaries.reshares import deletion_change, with_signed
from console.summaries.words import key_text
from console.toolkit.wording.accounts import AccountTexts, asked_by_text
from console.toolkit.wording.labels import Text, as_sentence
from console.toolkit.wording.parties import holder_label
from console.toolkit.wording.situations import AFTER_SECOND_OPERATOR
from console.toolkit.wording.summaries import Case, DecisionTexts, Sections, readings_of
from peers.models import Plan
from peers.plans.facts import reason_of
from peers.plans.state import read
from reshare.history.reasons import OwnDecision, Reasons
from reshare.models import Reshare
from reshare.orders.bulk_deletions import confirmed_items, covered_items
from reshare.proofs.conduct import OldShare
from reshare.status.phases import Action, Phase

_FATES = {
    OldShare.PENDING: "is still in use",
    OldShare.DUE: "will be erased",
    OldShare.ERASED: "is erased",
    OldShare.COPY_ERASED: "may still exist in its original keystore",
    OldShare.ABSENT: "may still exist, because its data key was missing",
    OldShare.KEPT: "was not erased by this reshare",
    OldShare.LOST: "is recorded as lost",
    OldShare.STOLEN: "is recorded as stolen",
    OldShare.REFUSED: "may still exist, because its holder refuses to erase it",
    OldShare.DISPUTED: "may still exist",
}
_RECORD_LOSS_FIRST = (
    "If a silent old holder is gone for good, first record it as lost under Other options, because the key may depend "
    "on the new shares."
)
_ABANDONED = (Reshare.State.ABORTED, Reshare.State.SUPERSEDED)


class DeletionPage(DecisionPage):
    """The decision about an old share. Its consequence depends on where the reshare stands."""

    @cached_property
    def deletion(self) -> Deletion:
        return Deletion.objects.get(pk=self.subject)

    @cached_property
    def texts(self) -> AccountTexts | None:
        return _texts_about(self.deletion)

    def done(self) -> str:
        return "Confirmed: this page shows what happens next."

    def next_step(self) -> tuple[AnswerEffect | None, str]:
        if self.question is not None and self.texts and Action.CONFIRM not in self.texts.now.situation.actions:
            return None, "this vertex can no longer vote for this reshare"
        return super().next_step()

    def consequence(self, step: AnswerEffect) -> Text:
        if self.texts is None or step is AnswerEffect.PROPOSE:
            return super().consequence(step)
        return self.texts.now.effect(Action.CONFIRM)

    def meaning(self) -> Text:
        if self.texts is None:
            return super().meaning()
        if self.next_step()[0] is AnswerEffect.PROPOSE:
            return self.texts.now.fill(AFTER_SECOND_OPERATOR)
        return ""

    def context(self) -> dict[str, Any]:
        context, rejecting = super().context(), self.texts.now.effect(Action.REJECT) if self.texts else ""
        if self.texts and has_silent_old_holder(self.texts):
            rejecting = format_html("{} <b>{}</b>", rejecting, _RECORD_LOSS_FIRST)
        if self.deletion.has_waiting_confirmation:
            context["closed"] = "your confirmation has had no effect yet, and rejecting withdraws it"
        return context | {"reject_warning": rejecting}


@dataclass(frozen=True)
class Layout:
    """Which parts a deletion's page has. `asks`: the operators have not decided yet."""

    asks: bool
    has_form: bool
    folds_form: bool  # waiting is the right action, so the form is one of the other options
    opens_options: bool  # only a waiver lets the operators' confirmation count
    is_running: bool
    refresh: int  # seconds between updates of the whole page, or 0

    @classmethod
    def of(cls, deletion: Deletion, page: DeletionPage | None, texts: AccountTexts | None) -> Self:
        asks = deletion.own and deletion.state == Deletion.State.PENDING
        if texts is None:
            return cls(asks, page is not None, folds_form=False, opens_options=False, is_running=False, refresh=0)
        row, situation = texts.account.reshare, texts.now.situation
        has_proposal = page is not None and page.proposal is not None
        has_form = page is not None and (has_proposal or bool({Action.CONFIRM, Action.REJECT} & {*situation.actions}))
        is_needed = has_proposal or (asks and deletion.ready_at is not None) or texts.old.is_serious
        is_posted = page is not None and page.form.is_bound
        folds_form = has_form and situation.words.is_patient and not (is_needed or is_posted)
        is_running, refresh = row.state in Reshare.OPEN, 0
        if not (is_running or has_form):
            refresh = 3 if situation.phase == Phase.COMPLETE else 30 if texts.awaits_facts() else 0
        opens_options = situation.phase == Phase.CANNOT_ASK and not asks
        return cls(asks, has_form, folds_form, opens_options, is_running, refresh)

    @property
    def key(self) -> str:
        """The browser replaces the whole page when this changes, so it stays the same while a form is in use."""
        return f"{self.is_running} {self.asks} {self.has_form} {self.folds_form} {self.opens_options}"


@dataclass(frozen=True, kw_only=True)
class ChangeTexts:
    """What a deletion's page says about the change in its statement."""

    statement: DeletionStatement
    names: Mapping[str, str]
    heading: Text
    signing: str
    gets_no_share: bool
    stakes: Text  # empty once the operators have decided
    warnings: Sequence[Risk]
    sections: Sections
    asked_by: Text
    earlier_decisions: Sequence[OwnDecision]


def deletion_view(request: HttpRequest, deletion: Deletion, admin_context: dict[str, Any]) -> HttpResponse:
    """Show a deletion's page, and carry out the operator's answer."""
    page = DeletionPage(request, kind=DeleteShare.name, subject=str(deletion.pk)) if deletion.own else None
    if page is None and request.method == "POST":
        raise PermissionDenied
    if page is not None and (answer := page.handle_post()) is not None:
        return answer
    ask_on_opening(request, Reshare.objects.filter(rid=bytes.fromhex(deletion.attempt)))
    texts = page.texts if page else _texts_about(deletion)
    layout = Layout.of(deletion, page, texts)
    change = _change_texts(deletion, page, texts, layout)
    context = {
        **admin_context,
        **(page.context() if page and layout.has_form else {}),
        "title": "Deletion of an old share",
        "layout": layout,
        "is_running": layout.is_running,
        "deletion": deletion,
        "change": change,
        "names": change.names,
        "texts": texts,
        "reshare": texts.account.reshare if texts else None,
        "request_reason": _request_reason(deletion) if texts and deletion.own else None,
        "old_losses": old_losses_of(texts, _own_deletion(deletion)) if texts else None,
        "options": options_of(texts) if texts and deletion.own else (),
        "past": deletion if deletion.decided_by else None,
        "first": _ended_proposal(deletion),
        "in_bulk": covered_items().filter(deletion=deletion).first() if layout.asks else None,
    }
    return TemplateResponse(request, "console/deletion.html", context)


def _texts_about(deletion: Deletion) -> AccountTexts | None:
    """Return the texts about a deletion's reshare. If this vertex has several parties, take the share's own."""
    reshares = Reshare.objects.filter(rid=bytes.fromhex(deletion.attempt)).select_related("identity")
    row = min(reshares, key=lambda row: row.old_share_id != deletion.key_id, default=None)
    return texts_of(row) if row is not None else None


def _change_texts(
    deletion: Deletion, page: DeletionPage | None, texts: AccountTexts | None, layout: Layout
) -> ChangeTexts:
    statement, proposal = DeletionStatement.parse(deletion.statement), page.proposal if page else None
    case = Case.of(proposal) if proposal is not None else Case(DeleteShare.name, str(deletion.pk), {})
    reasons = texts.account.reasons if texts else Reasons(deletion.requested_by)
    people = (deletion.decided_by or "", *reasons.actors, *(export.caller for export in statement.exports))
    is_open = layout.asks or (layout.has_form and deletion.may_be_confirmed)
    (reading,) = readings_of([replace(case, statement=deletion.statement, is_open=is_open)], people)
    names = with_signed(reading.case.names, reading.case.loaded["signed"])
    stays = any(names.get(party) == settings.VERTEX_NAME for party in statement.new.parties)
    return ChangeTexts(
        statement=statement,
        names=names,
        heading=reading.heading if layout.asks else _outcome(deletion, statement, reading, texts),
        signing=_signing_text(statement),
        gets_no_share=layout.asks and not stays,
        stakes=reading.stakes if layout.asks else "",
        warnings=reading.page_warnings(),
        sections=reading.sections(),
        asked_by=asked_by_text(reasons, names),
        earlier_decisions=_earlier(reasons) if deletion.own else (),
    )


def _signing_text(statement: DeletionStatement) -> str:
    old, new = (f"{quorum.threshold} of {len(quorum.parties)}" for quorum in (statement.old, statement.new))
    return f"Signing still takes {old}." if old == new else f"Signing goes from {old} to {new}."


def _outcome(
    deletion: Deletion, statement: DeletionStatement, reading: DecisionTexts, texts: AccountTexts | None
) -> Text:
    """Return the heading of a deletion that asks nothing: the change, and what has become of the old share."""
    names = with_signed(reading.case.names, reading.case.loaded["signed"])
    change, fate = as_sentence(deletion_change(statement, names)), _FATES[OldShare.PENDING]
    if texts is not None:
        fate = _fate(deletion.keygen_id, texts)
        if (state := texts.account.reshare.state) in _ABANDONED:
            change = as_sentence(f"This reshare was {state}")
    key = key_text(reading.case, reading.case.loaded["key_id"])
    holder = "this vertex" if deletion.own else holder_label(deletion.keygen_id, names)
    return format_html("{} The old share of {} at {} {}.", change, key, holder, fate)


def _fate(keygen_id: str, texts: AccountTexts) -> Text:
    if keygen_id in texts.old.missing:
        return "is reported as missing"
    party = next((party for party in texts.account.old_holders if party.keygen_id == keygen_id), None)
    fate = _FATES[party.old_share if party and party.old_share else OldShare.PENDING]
    return format_html("{} {}", fate, texts.share_note(party)) if party and party.erasure_cause else fate


def _own_deletion(deletion: Deletion) -> Deletion | None:
    """Return the deletion of this vertex's old share in the same reshare."""
    return deletion if deletion.own else Deletion.objects.filter(attempt=deletion.attempt, own=True).first()


def _request_reason(deletion: Deletion) -> Mapping[str, str] | None:
    """Return the reason that the initiator gave, if the reshare was requested through one vertex."""
    rooms = Reshare.objects.filter(rid=bytes.fromhex(deletion.attempt)).values("session__room")
    plan = Plan.objects.filter(keys__share=deletion.key_id, keys__room__in=rooms).exclude(reason="").first()
    return reason_of(read(plan)).get(REQUEST_REASON) if plan is not None else None


def _earlier(reasons: Reasons) -> Sequence[OwnDecision]:
    """Return the decisions other than the deletion's last one, which has a section of its own."""
    last = next((decision for decision in reversed(reasons.decisions) if decision.about == "deletion"), None)
    return [decision for decision in reasons.decisions if decision is not last]


def _ended_proposal(deletion: Deletion) -> Decision | None:
    """Return the decision that has the first operator's answer, for the last decision about a deletion."""
    if deletion.decision == "confirmed" and (item := confirmed_items().filter(deletion=deletion).first()):
        return item.bulk.decision
    state = Decision.State.REJECTED if deletion.decision == "rejected" else Decision.State.TAKEN
    ended = Decision.objects.filter(kind=DeleteShare.name, subject=str(deletion.pk), state=state)
    return ended.filter(decided_by=deletion.decided_by).order_by("decided_at").last()
