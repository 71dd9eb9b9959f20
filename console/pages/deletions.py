"""The list of the old shares that reshares replace."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any

from django.conf import settings
from django.contrib import admin
from django.contrib.admin.views.main import ChangeList
from django.core.exceptions import PermissionDenied
from django.db.models import Q, QuerySet
from django.http import Http404, HttpRequest, HttpResponse
from django.urls import URLPattern
from django.utils.functional import SimpleLazyObject
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit.models import Deletion
from audit.names import names_of
from console.pages import ledger
from console.pages.bulk_deletions import open_bulk_deletion
from console.pages.deletion_page import deletion_view
from console.pages.receipts import urls as receipt_urls
from console.summaries.reshares import party_names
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
from console.toolkit.wording.accounts import OLD_SHARES, VOTES
from console.toolkit.wording.events import actor_name
from console.toolkit.wording.labels import badge, joined, typed_text
from console.toolkit.wording.parties import is_verified, name_of, vertex_label
from mpc.identity import decode_keygen_id
from reshare.models import Reshare
from reshare.orders.bulk_deletions import MAX_DELETIONS
from reshare.proofs.conduct import OldShare, Vote

_TWO_LINES = '{} <small class="vx-second">{}</small>'


@admin.register(Deletion)
class DeletionAdmin(ExportingAdmin):
    """The console's list of old shares to delete. Operators decide only about this vertex's shares."""

    empty_text = "When a reshare or a refresh replaces shares, the old ones appear here until they are erased."
    list_display = ["key_and_generation", "whose", "state_badge", "decided", "requested", "erased"]
    list_filter = [CompanyFilter, ("state", StateFilter), RemainingFilter, "own", CreationFilter]
    search_fields = ["id", "attempt", "key_id"]
    search_help_text = "Key, company, id or part of a reason"
    ordering = ["-own", "-created_at"]
    order_text = "This vertex's shares first, then other holders', both newest first"
    list_before_template = "console/parts/ledger_alarms.html"
    list_after_template = "console/parts/whole_ledger.html"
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
        alarms = SimpleLazyObject(ledger.all_alarms)
        return super().changelist_view(request, {**(extra_context or {}), "ledger": shown, "alarms": alarms})

    def ids_in(self, deletion: Deletion) -> Iterable[str]:
        people = deletion.requested_by, deletion.decided_by or ""
        return str(deletion.key_id or ""), bytes(deletion.gid).hex(), deletion.keygen_id, *people

    def key(self, deletion: Deletion) -> str:
        names, public_key = names_on(deletion), str(deletion.statement["key"]["public_key"])
        return names.get(str(deletion.key_id)) or names.get(bytes(deletion.gid).hex()) or f"key {public_key[:10]}…"

    @display(description="old share of")
    def key_and_generation(self, deletion: Deletion) -> SafeString:
        return format_html(_TWO_LINES, self.key(deletion), f"generation {deletion.statement['key']['generation']}")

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

    @display(description="requested (UTC)", ordering="created_at")
    def requested(self, deletion: Any) -> SafeString:
        asked_by = format_html("by {}", actor_name(deletion.shown.asked_by, names_on(deletion)))
        return format_html(_TWO_LINES, _minute(deletion.created_at), asked_by)

    @display(description="erased (UTC)")
    def erased(self, deletion: Any) -> SafeString | str:
        return _minute(deletion.shown.erased_at) if deletion.shown.erased_at else "–"

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        deletion = self.get_object(request, object_id)
        if not self.has_view_permission(request, deletion):
            raise PermissionDenied
        if deletion is None:
            raise Http404
        return deletion_view(
            request, deletion, {**self.admin_site.each_context(request), "opts": self.opts, "media": self.media}
        )


def _holders(rows: Sequence[Deletion]) -> dict[str, str]:
    reshares = Reshare.objects.filter(rid__in={bytes.fromhex(row.attempt) for row in rows})
    names = party_names((row.keygen_id for row in rows), reshares)
    return {row.keygen_id: name_of(row.keygen_id, names) for row in rows}


def _minute(time: datetime) -> SafeString:
    return format_html('<span class="vx-one-line">{}</span>', f"{time:%Y-%m-%d %H:%M}")
