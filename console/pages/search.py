"""The one search. It asks each list that the operator may see, so it shows nothing that the lists don't show."""

from collections.abc import Iterator, Sequence
from copy import copy
from datetime import datetime
from typing import Any, NamedTuple

from django.apps import apps
from django.contrib import admin
from django.contrib.admin.utils import lookup_field
from django.core.paginator import Paginator
from django.http import HttpRequest, HttpResponse, QueryDict
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils.http import urlencode
from django.views.decorators.http import require_safe

from audit.searching import MAX_SEARCH
from console.pages.payment_list import MAY_VIEW, PaymentLine, lines_of
from console.toolkit.lists.csv_export import plain
from console.toolkit.lists.search_terms import TOO_MANY_KEYS, terms_of
from console.toolkit.menu import TITLES
from wallets.history import selectors
from wallets.history.filters import read_filters

SHOWN = 5  # rows of each list
# The searched lists in their order on the page. Each has the column that names a row, and those that describe it.
LISTS = {
    "keys.KeyShare": ("title", "state_badge", "quorum", "public"),
    "peers.Peer": ("name",),
    "keys.NamedAddress": ("name", "whole_address"),
    "audit.Decision": ("heading", "state_badge", "created_at"),
    "reshare.Move": ("title", "state_badge", "created_at"),
    "peers.Plan": ("title", "state_badge", "created_at"),
    "reshare.Reshare": ("key", "title", "state_badge", "created_at"),
    "audit.Deletion": ("key", "whose", "state_badge"),  # a time here would read as that of the erasure
    "peers.Custodian": ("name",),
    "keys.Policy": ("name",),
    "keys.Rule": ("name",),
    "keys.ApiUser": ("name",),
    "keys.ApiKey": ("public_id",),
    "keys.Operator": ("username",),
    "keys.WebhookEndpoint": ("id",),
    "keys.WebhookDelivery": ("id", "state_badge", "created_at"),
    "keys.ProtocolSession": ("key", "kind", "state_badge", "created_at"),
    "audit.Event": ("heading", "time"),
}


class Hit(NamedTuple):
    """A row that the search has found. `details` are texts or HTML."""

    url: str
    title: str
    details: list[Any]


class Section(NamedTuple):
    """The first hits in one list, and the address of the same search in that list."""

    title: str
    url: str
    hits: Sequence[Hit | PaymentLine]


class _Uncounted(Paginator):
    """Pages that always claim a further row, so that a list reads its first page and counts nothing."""

    @property
    def count(self) -> int:
        return self.per_page + 1


@require_safe
def search_page(request: HttpRequest) -> HttpResponse:
    """Show the first rows of each list that match the parameter `q`."""
    text = request.GET.get("q", "")
    context = admin.site.each_context(request) | {"title": "Search", "query": text, "shown": SHOWN}
    if len(text) > MAX_SEARCH:
        context["warning"] = f"A search can have at most {MAX_SEARCH} characters."
        return TemplateResponse(request, "console/search.html", context, status=400)
    terms = terms_of(request, text)
    sections = [section for section in _sections(request, text) if section.hits] if terms else []
    warning = TOO_MANY_KEYS if sections and any(term.has_too_many_keys for term in terms) else ""
    context |= {"sections": sections, "has_searched": bool(terms), "warning": warning}
    return TemplateResponse(request, "console/search.html", context)


def _sections(request: HttpRequest, text: str) -> Iterator[Section]:
    asked, query = copy(request), urlencode({"q": text})
    vars(asked)["GET"] = QueryDict(query)  # a list would take other parameters for filters
    for label, columns in LISTS.items():
        if label == "audit.Decision" and request.user.has_perms(MAY_VIEW):
            yield from _payments(request, text)
        page: Any = copy(admin.site.get_model_admin(apps.get_model(label)))
        if not page.has_view_permission(request):
            continue
        page.list_per_page, page.paginator, page.list_filter = SHOWN + 1, _Uncounted, ()
        found = page.get_changelist_instance(asked)
        hits = [
            _hit(found.url_for_result(row), *(lookup_field(name, row, page)[2] for name in columns))
            for row in found.result_list
        ]
        url = reverse(f"admin:{page.opts.app_label}_{page.opts.model_name}_changelist")
        yield Section(TITLES[label], f"{url}?{query}", hits)


def _payments(request: HttpRequest, text: str) -> Iterator[Section]:
    """Yield the payments of each term."""
    terms = [term.text for term in terms_of(request, text)]
    queries = {f"Payments: {term}" if terms[1:] else "Payments": {"q": term} for term in terms}
    for title, query in queries.items():
        filters = read_filters(query)
        if filters.q and (found := selectors.page(filters, SHOWN + 1)):
            yield Section(title, f"{reverse('payments')}?{urlencode(query)}", lines_of(found))


def _hit(url: str, title: Any, *details: Any) -> Hit:
    shown = [f"{detail:%Y-%m-%d %H:%M} UTC" if isinstance(detail, datetime) else detail for detail in details]
    return Hit(url, plain(str(title)), shown)
