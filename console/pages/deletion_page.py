"""The page on which operators confirm or reject the deletion of one old share."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from django.conf import settings
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.utils.html import format_html

from audit.models import Decision, Deletion
from audit.services import DeleteShare
from audit.statement import DeletionStatement
from console.pages.decisions import DecisionPage
from console.pages.holds import ask_on_opening, hold_of, old_losses_of
from console.summaries.reshares import deletion_change, with_signed
from console.summaries.words import key_text
from console.toolkit.wording.accounts import OLD_SHARES, AccountTexts, asked_by_text
from console.toolkit.wording.labels import Text, as_sentence, badge
from console.toolkit.wording.parties import holder_label, parties_text
from console.toolkit.wording.summaries import Case, readings_of
from peers.models import Plan
from peers.plans.facts import reason_of
from peers.plans.state import read
from reshare.history.holders import AGAINST, OldShare, Vote
from reshare.history.reasons import OwnDecision, Reasons
from reshare.history.selectors import account_of
from reshare.models import Reshare
from reshare.orders.bulk_deletions import confirmed_items, covered_items

_ENDED = (Reshare.State.ABORTED, *Reshare.OVER)
_HEADINGS = {
    OldShare.PENDING: "is waiting for the holders' votes",
    OldShare.DUE: "will be erased",
    OldShare.ERASED: "is erased",
    OldShare.COPY_ERASED: "may still exist in its original keystore",
    OldShare.ABSENT: "may still exist, because its data key was missing",
    OldShare.KEPT: "was not erased by this change",
    OldShare.LOST: "is recorded as lost",
    OldShare.DISPUTED: "may still exist",
}
_HELD_HEADINGS: dict[str, str] = {
    Deletion.Held.CONFIRMATION: "is kept while its confirmation is held",
    Deletion.Held.ERASURE: "is kept until the new holders have proved their shares",
}


class DeletionPage(DecisionPage):
    """The decision about an old share. A confirmation takes effect only once the new holders have proved theirs."""

    def done(self) -> str:
        return (
            "Confirmed: the share is kept until the new holders have proved their shares and enough old holders have "
            "confirmed. Only then is it erased."
        )

    def context(self) -> dict[str, Any]:
        context = super().context()
        if Deletion.objects.filter(pk=self.subject, state=Deletion.State.CONFIRMED, is_waiting=True).exists():
            context["closed"] = "the deletion is confirmed, but that has had no effect yet"
        return context


def deletion_view(request: HttpRequest, deletion: Deletion, admin_context: dict[str, Any]) -> HttpResponse:
    """Show a deletion's page, and carry out the operator's answer."""
    page = DeletionPage(request, kind=DeleteShare.name, subject=str(deletion.pk)) if deletion.own else None
    if page is None and request.method == "POST":
        raise PermissionDenied
    if page is not None and (answer := page.handle_post()) is not None:
        return answer
    ask_on_opening(request, Reshare.objects.filter(rid=bytes.fromhex(deletion.attempt)))
    context = {**admin_context, **_content(deletion, page), "title": "Deletion of an old share"}
    return TemplateResponse(request, "console/deletion.html", context)


def _content(deletion: Deletion, page: DecisionPage | None) -> dict[str, Any]:
    """Return the template's variables about a deletion. `page` is None if the share is another vertex's."""
    statement, proposal = DeletionStatement.parse(deletion.statement), page.proposal if page else None
    case = Case.of(proposal) if proposal is not None else Case(DeleteShare.name, str(deletion.pk), {})
    first = _ended_proposal(deletion)
    reshares = Reshare.objects.filter(rid=bytes.fromhex(deletion.attempt)).select_related("identity")
    reshare = min(reshares, key=lambda row: row.old_share_id != deletion.key_id, default=None)
    account = account_of(reshare) if reshare is not None else None
    reasons = account.reasons if account else Reasons(deletion.requested_by)
    people = (deletion.decided_by or "", *reasons.actors, *(export.caller for export in statement.exports))
    asks = deletion.own and deletion.state == Deletion.State.PENDING
    is_open = asks or (page is not None and page.question is not None)
    (reading,) = readings_of([replace(case, statement=deletion.statement, is_open=is_open)], people)
    names = with_signed(reading.case.names, reading.case.loaded["signed"])
    texts = AccountTexts(account, names) if account is not None else None
    plans = Plan.objects.filter(keys__share=deletion.key_id, keys__room__in=reshares.values("session__room"))
    plan = plans.exclude(reason="").first() if deletion.own else None
    has_ended = (
        reshare.state in _ENDED or bool(reshare.lost_at) if reshare else deletion.state == Deletion.State.ABORTED
    )
    key = key_text(reading.case, reading.case.loaded["key_id"])
    holder = "this vertex" if deletion.own else holder_label(deletion.keygen_id, names)
    holders = texts.account.old_holders if texts else []
    party = next((party for party in holders if party.keygen_id == deletion.keygen_id), None)
    share = party.old_share if party and party.old_share else OldShare.PENDING
    cause = format_html(" {}", texts.share_note(party)) if texts and party and party.erasure_cause else ""
    change = as_sentence(deletion_change(statement, names))
    is_abandoned = reshare is not None and reshare.state in (Reshare.State.ABORTED, Reshare.State.SUPERSEDED)
    if reshare is not None and is_abandoned:
        change = as_sentence(f"This change was {reshare.state}")
    own, fate = _own(deletion), _HELD_HEADINGS.get(deletion.held) or _HEADINGS[share]
    if texts and deletion.keygen_id in texts.old.missing:
        fate = "is reported as missing"
    stated = format_html("{} The old share of {} at {} {}{}.", change, key, holder, fate, cause)
    is_running = reshare is not None and reshare.state in Reshare.OPEN
    is_held = deletion.is_waiting and deletion.state == Deletion.State.CONFIRMED
    return {
        **(page.context() if page is not None and (proposal is not None or not is_abandoned) else {}),
        "asked_by": asked_by_text(reasons, names),
        "earlier_decisions": _earlier(reasons) if deletion.own else (),
        "heading": reading.heading if asks else stated,
        "state": badge("held", "warn") if deletion.held else badge(*OLD_SHARES[share]),
        "stakes": reading.stakes if asks else "",
        "warnings": reading.page_warnings(),
        "is_ready": asks and deletion.ready_at and not has_ended,
        "stays": any(names.get(party) == settings.VERTEX_NAME for party in statement.new.parties),
        **(reason_of(read(plan)) if plan is not None else {}),
        **reading.sections()._asdict(),
        "names": names,
        "deletion": deletion,
        "reshare": reshare,
        "statement": statement,
        "texts": texts,
        "hold": hold_of(texts, own) if texts else None,
        "old_losses": old_losses_of(texts, own) if texts else None,
        "asks": asks,
        "is_open": is_open,
        "is_running": is_running,
        # The browser replaces the whole page when this changes, so it must stay the same while there is a form.
        "phase": f"{is_running} {'form' if is_open or is_held else share + deletion.held}",
        "refreshes": not is_open and not has_ended,
        "reject_warning": _reject_warning(statement, texts, is_held=is_held) if asks or is_held else "",
        "past": deletion if deletion.decided_by else None,
        "first": first,
        "in_bulk": covered_items().filter(deletion=deletion).first() if asks else None,
    }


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


def _own(deletion: Deletion) -> Deletion | None:
    return deletion if deletion.own else Deletion.objects.filter(attempt=deletion.attempt, own=True).first()


def _reject_warning(statement: DeletionStatement, texts: AccountTexts | None, *, is_held: bool) -> Text:
    """Return what an operator must know before rejecting, given the other holders' votes so far."""
    required = statement.deletions_required
    withdraws = "Rejecting withdraws the held confirmation. " if is_held else ""
    provided = ", provided that enough new holders prove their shares"
    if texts is not None and texts.account.reshare.state == Reshare.State.COMMITTED:
        return f"{withdraws}Enough holders have already confirmed, so the old share is still erased{provided}."
    if texts is not None and any(party.here and party.vote in AGAINST for party in texts.account.old_holders):
        return "This vertex has already voted to abort. Rejecting only withdraws the order to erase its old share."
    if texts is not None and texts.old.quorum.holds_abort:
        return f"{withdraws}Old shares are lost, so a rejection waits: no vote is cast, and the change stays open."
    if required >= len(statement.old.parties):
        return f"{withdraws}This change needs every old holder, so rejecting it aborts it."
    others = [party for party in texts.account.old_holders if not party.here] if texts else []
    against = [party.keygen_id for party in others if party.vote in AGAINST]
    if texts is not None and len(others) - len(against) < required:
        text = "{}This vertex has the deciding vote, because {} voted against. Rejecting aborts the change."
        return format_html(text, withdraws, parties_text(against, texts.names))
    needed = max(1, required - len([party for party in others if party.vote in (Vote.CONFIRMED, Vote.FOLLOWED)]))
    confirm = "one more holder confirms" if needed == 1 else f"{needed} more holders confirm"
    outvoted = f"If {confirm}, this vertex is outvoted and its old share is erased too{provided}."
    return f"{withdraws}A rejection is a vote, not a veto. {outvoted}"
