"""The console pages about the deletion of key shares that a reshare replaces."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Any

from django.conf import settings
from django.contrib import admin
from django.contrib.admin.views.main import ChangeList
from django.core.exceptions import PermissionDenied
from django.db.models import Q, QuerySet
from django.http import Http404, HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.urls import URLPattern
from django.utils.functional import SimpleLazyObject
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit.models import Decision, Deletion
from audit.names import names_of
from audit.services import DeleteShare
from audit.statement import DeletionStatement
from console.pages import ledger
from console.pages.bulk_deletions import open_bulk_deletion
from console.pages.decisions import DecisionPage
from console.pages.holds import ask_on_opening, hold_of, old_losses_of
from console.pages.receipts import urls as receipt_urls
from console.summaries.reshares import deletion_change, party_names, with_signed
from console.summaries.words import key_text
from console.toolkit.lists.admins import names_on
from console.toolkit.lists.csv_export import ExportingAdmin, plain
from console.toolkit.lists.deletion_filters import (
    LOSSES,
    REMAINING,
    CompanyFilter,
    RemainingFilter,
    StateFilter,
    held_by,
    reasons_of,
)
from console.toolkit.lists.old_shares import ADDED_COLUMNS, rows_of
from console.toolkit.lists.period import CreationFilter
from console.toolkit.wording.accounts import OLD_SHARES, VOTES, AccountTexts, asked_by_text
from console.toolkit.wording.events import actor_name
from console.toolkit.wording.labels import Text, as_sentence, badge, joined, typed_text
from console.toolkit.wording.parties import is_verified, parties_text, vertex_label
from console.toolkit.wording.summaries import Case, readings_of
from mpc.identity import decode_keygen_id
from peers.models import Plan
from peers.plans.facts import reason_of
from peers.plans.state import read
from reshare.history.holders import AGAINST, OldShare, Vote
from reshare.history.reasons import OwnDecision, Reasons
from reshare.history.selectors import account_of
from reshare.models import Reshare
from reshare.orders.bulk_deletions import MAX_DELETIONS, confirmed_items, covered_items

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


@admin.register(Deletion)
class DeletionAdmin(ExportingAdmin):
    """The console's list of old shares to delete. Operators decide only about this vertex's shares."""

    empty_text = "When a quorum change or a refresh replaces shares, the old ones appear here until they are erased."
    list_display = ["key", "generation", "state_badge", "whose", "asked_by", "decided", "listed_since", "erased"]
    list_filter = [CompanyFilter, ("state", StateFilter), RemainingFilter, "own", CreationFilter]
    search_fields = ["id", "attempt", "key_id"]
    search_help_text = "Key, company, id or part of a reason"
    ordering = ["-own", "-created_at"]
    order_text = "This vertex's shares first, then other holders', both newest first"
    list_before_template = "console/parts/whole_ledger.html"
    actions = ["confirm_selected"]
    csv_name = "old-shares"
    csv_times = ("created_at", "confirmed_at", "erased_at")
    csv_columns = (
        *("key", "public_key", "generation", "company", "remaining", "rid", "state", *csv_times),
        *("decided_by", "keygen_id", "id", "decision"),
    )
    csv_added_columns = ADDED_COLUMNS

    def matches(self, text: str) -> Q:
        """Return the condition for the old shares with this id, company or party."""
        with suppress(ValueError):
            return Q(party=decode_keygen_id(text.lower()))
        return held_by(text) or super().matches(text)

    def get_changelist_instance(self, request: HttpRequest) -> ChangeList:
        found = super().get_changelist_instance(request)
        reasons, holders = reasons_of(found.result_list), _holders(found.result_list)
        for row, shown in zip(found.result_list, rows_of(found.result_list), strict=True):
            row.remaining, row.holder, row.shown = reasons.get(row.pk), holders.get(row.keygen_id), shown
        return found

    def csv_rows(self, rows: list[Any]) -> Iterable[Sequence[object]]:
        names, reasons = names_of(identifier for row in rows for identifier in self.ids_in(row)), reasons_of(rows)
        holders = _holders(rows)
        for row, shown in zip(rows, rows_of(rows), strict=True):
            row.names, name = names, settings.VERTEX_NAME if row.own else holders.get(row.keygen_id)
            company = name if is_verified(name) else plain(vertex_label(name))
            key = self.key(row), row.statement["key"]["public_key"], row.statement["key"]["generation"]
            progress = (
                reasons.get(row.pk),
                row.attempt,
                shown.state,
                row.created_at,
                shown.confirmed_at,
                shown.erased_at,
            )
            decision = shown.decided_by, row.keygen_id, row.id, shown.decision
            yield *key, company, *progress, *decision, *shown.added_cells()

    @display(description="state")
    def state_badge(self, row: Any) -> SafeString:
        loss = badge(*LOSSES[row.shown.loss]) if row.shown.loss in LOSSES else None
        if row.shown.old_share == OldShare.KEPT:
            return format_html("{} {}", badge(row.shown.state), loss or badge(*OLD_SHARES[OldShare.KEPT]))
        if row.remaining and row.state == Deletion.State.ERASED:
            return badge(*REMAINING[row.remaining])
        state = (
            badge("waiting", "warn") if row.is_waiting and row.state == Deletion.State.CONFIRMED else badge(row.state)
        )
        if row.state == Deletion.State.ABORTED and row.shown.is_open:
            state = badge("rejection waiting", "warn") if row.shown.party.waiting else badge("voted against", "bad")
        state = badge(f"{row.held} held", "warn") if row.held else state
        if loss and row.remaining == "in_use":
            return format_html("{} {}", state, loss)
        return format_html("{} {}", state, badge(*REMAINING[row.remaining]) if row.remaining else "")

    @admin.action(description=f"Confirm deletions (at most {MAX_DELETIONS})", permissions=["propose"])
    def confirm_selected(self, request: HttpRequest, chosen: QuerySet[Deletion]) -> HttpResponse | None:
        return open_bulk_deletion(request, chosen)

    def get_urls(self) -> list[URLPattern]:
        return [*receipt_urls(), *super().get_urls()]

    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        query = request.GET.copy()
        number = query.pop(ledger.PAGE, [None])[0]  # Django would take it for a filter
        vars(request)["GET"] = query
        shown = SimpleLazyObject(lambda: ledger.whole_ledger(request, number))
        return super().changelist_view(request, {**(extra_context or {}), "ledger": shown})

    def ids_in(self, deletion: Deletion) -> Iterable[str]:
        people = deletion.requested_by, deletion.decided_by or ""
        return str(deletion.key_id or ""), bytes(deletion.gid).hex(), deletion.keygen_id, *people

    @display(description="old share of")
    def key(self, deletion: Deletion) -> str:
        names, public_key = names_on(deletion), str(deletion.statement["key"]["public_key"])
        return names.get(str(deletion.key_id)) or names.get(bytes(deletion.gid).hex()) or f"key {public_key[:10]}…"

    @display(description="generation")
    def generation(self, deletion: Deletion) -> str:
        return str(deletion.statement["key"]["generation"])

    @display(description="held by")
    def whose(self, deletion: Any) -> SafeString | str:
        return badge("this vertex", "busy") if deletion.own else vertex_label(deletion.holder)

    @display(description="decision")
    def decided(self, deletion: Any) -> SafeString | str:
        shown, names = deletion.shown, names_on(deletion)
        if shown.decision is None:
            return VOTES[shown.vote][0] if shown.vote not in (None, Vote.NONE) else "–"
        if not deletion.own or shown.decided_by is None:
            return ": ".join(filter(None, (shown.decided_by, shown.decision)))
        answers = shown.own_decision.answers if shown.own_decision else [(shown.decided_by, deletion.reason)]
        people = joined(actor_name(actor, names) for actor, _ in answers)
        texts = ((typed_text(text),) for _, text in answers if text)
        quoted = format_html_join("", '<small class="vx-stakes">“{}”</small>', texts)
        return format_html('<span class="vx-summary">{}: {}{}</span>', people, shown.decision, quoted)

    @display(description="asked by")
    def asked_by(self, deletion: Any) -> SafeString | str:
        return actor_name(deletion.shown.asked_by, names_on(deletion))

    @display(description="erased at")
    def erased(self, deletion: Any) -> datetime | str:
        return deletion.shown.erased_at or "–"

    @display(description="deletion requested", ordering="created_at")
    def listed_since(self, deletion: Deletion) -> datetime:
        return deletion.created_at

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        deletion = self.get_object(request, object_id)
        if not self.has_view_permission(request, deletion):
            raise PermissionDenied
        if deletion is None:
            raise Http404
        page = DeletionPage(request, kind=DeleteShare.name, subject=str(deletion.pk)) if deletion.own else None
        if page is None and request.method == "POST":
            raise PermissionDenied
        if page is not None and (answer := page.handle_post()) is not None:
            return answer
        ask_on_opening(request, Reshare.objects.filter(rid=bytes.fromhex(deletion.attempt)))
        context = {
            **self.admin_site.each_context(request),
            **_content(deletion, page),
            "title": "Deletion of an old share",
            "opts": self.opts,
            "media": self.media,
        }
        return TemplateResponse(request, "console/deletion.html", context)


def _holders(rows: Sequence[Deletion]) -> dict[str, str]:
    reshares = Reshare.objects.filter(rid__in={bytes.fromhex(row.attempt) for row in rows})
    return party_names((row.keygen_id for row in rows), reshares)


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
    holder = "this vertex" if deletion.own else vertex_label(names.get(deletion.keygen_id))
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
        "stays": deletion.keygen_id in statement.new.parties,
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
