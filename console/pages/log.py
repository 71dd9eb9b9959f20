"""Read-only console pages of the event log, its signed heads and its sealed segments."""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from functools import reduce
from operator import or_
from typing import Any

from django.contrib import admin
from django.contrib.admin.views.main import ChangeList
from django.contrib.auth import get_user_model
from django.db.models import Q, QuerySet, Subquery
from django.http import HttpRequest, HttpResponse
from django.utils.html import format_html
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit import selectors
from audit.models import AuditHead, Event, Segment
from audit.models.events import BY_PEOPLE
from audit.reshare_events import REPEATS
from audit.searching import bytes_of, cleaned, spellings, whole_pattern
from audit.services.people import OPERATOR
from console.toolkit.lists.access_search import events_about_access
from console.toolkit.lists.admins import BadList, KnownValuesFilter, ReadOnlyAdmin, names_on
from console.toolkit.lists.csv_export import ExportingAdmin, plain
from console.toolkit.lists.period import PeriodFilter
from console.toolkit.lists.reason_search import events_with_reason
from console.toolkit.wording.events import SENTENCES, names_for, sentence, vocabularies_for
from console.toolkit.wording.labels import short
from peers.names import events_of
from reshare.models import Reshare

_ARCHIVED = "Some events of this reshare were archived, so search the segment files for its rid."
_NUMBER = re.compile("[0-9]{1,15}")


class DetailFilter(admin.SimpleListFilter):
    """The choice between one row per fact (`main`) and the raw events (`all`)."""

    title, parameter_name = "detail", "detail"
    template = "console/parts/event_detail.html"

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterable[tuple[str, str]]:
        return [("main", "Show one row per fact"), ("all", "Show raw events")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Event]) -> QuerySet[Event]:
        if self.value() not in (None, "", "main", "all"):
            raise BadList("The filter “detail” must be “main” or “all”.")
        self.is_raw = self.value() == "all" if self.value() else _wants_raw_events(request)
        return queryset if self.is_raw else queryset.exclude(_repeats())

    def choices(self, changelist: Any) -> Iterator[Any]:
        """Yield the link to the view that is not shown."""
        other = "main" if self.is_raw else "all"
        yield {"url": changelist.get_query_string({"detail": other}), "title": dict(self.lookup_choices)[other]}


def _repeats() -> Q:
    """Return the condition for the events that repeat another. A missing data key is always shown."""
    repeats = (repeat for of_fact in REPEATS.values() for repeat in of_fact)
    listed = reduce(or_, (Q(action=repeat.action, data__contains=repeat.data) for repeat in repeats))
    return listed & ~Q(data__contains={"key_absent": True})


def _wants_raw_events(request: HttpRequest) -> bool:
    """Return whether a request names events by their type, number or hash."""
    text = cleaned(request.GET.get("q", ""))
    if "action" in request.GET or text.lower() in SENTENCES or _NUMBER.fullmatch(text):
        return True
    return (digest := bytes_of(text)) is not None and len(digest) == 32 and Event.objects.filter(hash=digest).exists()


def _is_archived(text: str) -> bool:
    """Return whether a search is the `rid` of a reshare that began before the oldest event in the database."""
    if (rid := bytes_of(text)) is None or selectors.last_segment() is None:
        return False
    oldest = Event.objects.order_by("seq").values("time")[:1]
    return Reshare.objects.filter(rid=rid, created_at__lt=Subquery(oldest)).exists()


@admin.register(Event)
class EventAdmin(ExportingAdmin):
    list_display = ["seq", "what", "time_utc", "hash_short"]
    list_filter = [("action", KnownValuesFilter), PeriodFilter, DetailFilter]
    known_values = {"action": sorted(SENTENCES)}
    list_display_links = ["seq"]
    search_fields = ["action", "subject", "actor"]
    search_help_text = "Key, id, operator, peer, action, number or part of a reason"
    ordering = ["-seq"]
    fields = ["seq", "time_utc", "what", "action", "actor", "subject", "data_text", "previous_hex", "hash_hex"]
    list_before_template = "console/parts/chain.html"
    csv_name = "events"
    csv_times = ("time",)
    csv_columns = ("seq", "time", "what", "action", "actor", "subject", "data", "hash")
    who_exports = "Only the “auditor” group can export the event log."

    def may_export(self, request: HttpRequest) -> bool:
        return super().may_export(request) and request.user.has_perm("audit.export_event")

    def csv_rows(self, rows: list[Event]) -> Iterable[Sequence[object]]:
        names, known = names_for(rows), vocabularies_for(rows)
        for row in rows:
            what, data = plain(sentence(row, names, known)), json.dumps(row.data, ensure_ascii=False)
            data = data.replace(";", r"\u003b")  # the same JSON, in which no apostrophe is needed
            yield row.seq, row.time, what, row.action, row.actor, row.subject, data, row.hash

    def get_ordering(self, request: HttpRequest) -> list[str]:
        """Order a period by time, so that one index finds and sorts its events."""
        return ["-time", "-seq"] if any(map(request.GET.get, PeriodFilter.parameters)) else ["-seq"]

    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        seq, digest = selectors.chain_head()
        chain = {
            "seq": seq,
            "hash": digest.hex(),
            "head": selectors.last_head(),
            "segment": selectors.last_segment(),
        }
        return super().changelist_view(request, {**(extra_context or {}), "chain": chain})

    def get_changelist_instance(self, request: HttpRequest) -> ChangeList:
        found = super().get_changelist_instance(request)
        known = vocabularies_for(found.result_list)
        for event in found.result_list:
            event.vocabularies = known
        if _is_archived(found.query):
            vars(found)["warning"] = _ARCHIVED
        return found

    def names_in(self, rows: Sequence[Event]) -> dict[str, str]:
        return names_for(rows)

    def get_search_results(self, request: HttpRequest, queryset: QuerySet[Any], search_term: str) -> Any:
        """Take a number for an event and those before it, unless it is in a reason, as a ticket's number would be."""
        if not _NUMBER.fullmatch(number := cleaned(search_term)):
            return super().get_search_results(request, queryset, search_term)
        tickets = events_with_reason(number)
        return queryset.filter(Q(seq__in=[*tickets, int(number)]) if tickets else Q(seq__lte=int(number))), False

    def matches(self, text: str) -> Q:
        """Return the condition for the events that a search finds.

        `text` is an action, an event's hash, a subject, an operator, a peer, an API user or key, a policy or a rule.
        The id of a reshare attempt (`rid`) finds all its events. `Term` adds those with a matching reason.
        """
        if text.lower() in SENTENCES:
            return Q(action=text.lower())
        return self._about(text) | events_of(text) | events_about_access(text)

    @staticmethod
    def _about(text: str) -> Q:
        operators = get_user_model().objects.filter(username__regex=whole_pattern(re.sub(f"(?i)^{OPERATOR}", "", text)))
        names = {*spellings(text), OPERATOR + text, *(OPERATOR + operator.get_username() for operator in operators)}
        if (digest := bytes_of(text)) is None:
            return Q(subject__in=names) | Q(BY_PEOPLE, actor__in=names)
        return Q(subject__in=names) | Q(hash=digest) | selectors.of_attempt(text)

    @display(description="time (UTC)")
    def time_utc(self, event: Event) -> SafeString:
        return format_html('<span class="vx-one-line">{}</span>', f"{event.time:%Y-%m-%d %H:%M:%S}")

    @display(description="what happened")
    def what(self, event: Event) -> SafeString:
        return format_html('{} <small class="vx-soft">{}</small>', self.heading(event), event.action)

    def heading(self, event: Event) -> SafeString:
        """Return the event as a sentence."""
        return sentence(event, names_on(event) or names_for([event]), getattr(event, "vocabularies", None))

    @display(description="hash")
    def hash_short(self, event: Event) -> SafeString:
        return short(bytes(event.hash).hex())

    @display(description="data")
    def data_text(self, event: Event) -> SafeString:
        return format_html('<pre class="vx-pre">{}</pre>', json.dumps(event.data, indent=2, ensure_ascii=False))

    @display(description="previous hash")
    def previous_hex(self, event: Event) -> SafeString:
        return format_html("<code>{}</code>", bytes(event.previous).hex())

    @display(description="hash")
    def hash_hex(self, event: Event) -> SafeString:
        return format_html("<code>{}</code>", bytes(event.hash).hex())


@admin.register(AuditHead)
class AuditHeadAdmin(ReadOnlyAdmin):
    empty_text = "Call GET /audit/head to get a signed head. Fetch heads regularly and store them outside this vertex."
    list_display = ["seq", "time", "hash_short"]
    ordering = ["-pk"]
    fields = ["seq", "time", "statement", "signature_hex"]

    @display(description="hash")
    def hash_short(self, head: AuditHead) -> SafeString:
        return short(bytes(head.hash).hex())

    @display(description="signature (ES256, DER)")
    def signature_hex(self, head: AuditHead) -> SafeString:
        return format_html("<code>{}</code>", bytes(head.signature).hex())


@admin.register(Segment)
class SegmentAdmin(ReadOnlyAdmin):
    list_display = ["file", "first", "last", "sealed_at", "sha256_short"]
    ordering = ["-last"]
    fields = ["file", "first", "last", "sealed_at", "sha256_hex", "hash_hex"]

    @display(description="SHA-256 of the file")
    def sha256_short(self, segment: Segment) -> SafeString:
        return short(bytes(segment.sha256).hex())

    @display(description="SHA-256 of the file")
    def sha256_hex(self, segment: Segment) -> SafeString:
        return format_html("<code>{}</code>", bytes(segment.sha256).hex())

    @display(description="hash of the last event")
    def hash_hex(self, segment: Segment) -> SafeString:
        return format_html("<code>{}</code>", bytes(segment.hash).hex())
