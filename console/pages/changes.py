"""The page "Reshares": reshares, refreshes, new keys and requests for kits in one list."""

import re
from datetime import UTC, datetime
from uuid import UUID

from django.contrib import admin
from django.contrib.auth.decorators import permission_required
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.utils.http import urlencode
from django.views.decorators.http import require_safe

from audit.names import uuids_in
from audit.searching import cleaned, pattern, spellings
from console.pages.change_lines import lines_of
from console.toolkit.lists.admins import BadList
from console.toolkit.lists.change_rows import KINDS, Position, Wanted, newest_changes
from console.toolkit.lists.search_terms import MOST_KEYS, TOO_MANY_KEYS, terms_of
from keys.models import KeyShare
from peers.models import Plan, PlannedKey
from peers.plans.content import parse

PAGE = 25
_TIME = "%Y%m%dT%H%M%S.%f"


@require_safe
@permission_required(("keys.view_keyshare", "reshare.view_reshare", "peers.view_plan"), raise_exception=True)
def changes_page(request: HttpRequest) -> HttpResponse:
    """Show the newest changes. The query can have a search `q`, a `kind`, and the position `before`."""
    text, kind = cleaned(request.GET.get("q", "")), request.GET.get("kind", "")
    try:
        if request.GET.keys() - {"q", "kind", "before"} or kind not in ("", *KINDS):
            raise BadList("The URL contains an unknown filter or value.")
        before = _position(request.GET["before"]) if "before" in request.GET else None
        wanted, warning = _search(request, text) if text else (None, "")
    except BadList as error:
        return TemplateResponse(request, "bad_list.html", {"problem": str(error)}, status=400)
    rows = newest_changes(PAGE + 1, before=before, kind=kind, wanted=wanted)

    def link(**changed: str) -> str:
        return "?" + urlencode({name: value for name, value in ({"q": text, "kind": kind} | changed).items() if value})

    last = rows[PAGE - 1] if len(rows) > PAGE else None
    context = {
        "title": "Reshares",
        "lines": list(lines_of(rows[:PAGE])),
        "query": text,
        "kind": kind,
        "choices": [
            {"display": words, "query_string": link(kind=choice), "selected": choice == kind}
            for choice, words in ({"": "All"} | KINDS).items()
        ],
        "warning": warning,
        "newest": link() if before else "",
        "older": link(before=f"{last.created_at.astimezone(UTC):{_TIME}}_{last.id}") if last else "",
    }
    return TemplateResponse(request, "console/changes.html", admin.site.each_context(request) | context)


def _position(text: str) -> Position:
    time, _, row = text.partition("_")
    try:
        return datetime.strptime(time, _TIME).replace(tzinfo=UTC), UUID(row)
    except ValueError as error:
        raise BadList("The URL refers to an unknown page.") from error


def _search(request: HttpRequest, text: str) -> tuple[Wanted, str]:
    """Return what a search finds, and a warning if it has left something out. It finds keys as their own list does."""
    matching, _ = admin.site.get_model_admin(KeyShare).get_search_results(request, KeyShare.objects.all(), text)
    found = list(matching.order_by("-created_at").values_list("identity", "public_key")[: MOST_KEYS + 1])
    keys = dict(found[:MOST_KEYS])
    # A vertex that has left a key and joined it again had another identity before.
    earlier = KeyShare.objects.filter(public_key__in=list(filter(None, keys.values())), state__in=KeyShare.ENDED)
    terms = terms_of(request, text)
    named = [spelling for term in terms for spelling in (*spellings(term.text), *term.requests)]
    ids = [*map(UUID, uuids_in(named)), *(row_id for term in terms for row_id in term.explained_changes)]
    plans, has_older = _plans_without_share(text)
    wanted = Wanted({*keys, *earlier.values_list("identity", flat=True)}, [*ids, *plans])
    if len(found) > MOST_KEYS:
        return wanted, TOO_MANY_KEYS
    only_newest = f"Of the requests that gave this vertex no share, only the newest {MOST_KEYS} are searched."
    return wanted, only_newest if has_older else ""


def _plans_without_share(text: str) -> tuple[list[UUID], bool]:
    """Return the matching plans in which this vertex has no share, and whether older ones were not searched.

    `Term` misses those without a decision.
    """
    plans = Plan.objects.filter(id__in=PlannedKey.objects.filter(share=None).values("plan")).order_by("-created_at")
    words, forms = [re.compile(pattern(word)) for word in set(text.split())], spellings(text)
    newest = list(plans.values_list("id", "text")[: MOST_KEYS + 1])
    matching = [
        plan_id
        for plan_id, content in newest[:MOST_KEYS]
        if any(key.public_key in forms or all(word.search(key.name) for word in words) for key in parse(content).keys)
    ]
    return matching, len(newest) > MOST_KEYS
