"""The list of what a company can still do, for its own page and for the page of a finished move."""

from collections.abc import Iterable
from typing import Any

from django.urls import reverse

from peers.remaining import Company, Entry, Kind, remaining_of
from peers.selectors import find_company

_WITHOUT_KEYS = (Kind.REQUESTS, Kind.STANDING)


def company_url(company: Company) -> str:
    """Return the address of the page of a peer or a removed peer."""
    return reverse("admin:peers_peer_change", args=[company.pk])


def list_of(company: Company) -> dict[str, Any]:
    """Return the variable `list` of the template `console/parts/remaining.html`."""
    remaining = remaining_of(company)
    return {
        "remaining": remaining,
        "url": company_url(company),
        "tone": "busy" if not remaining.is_final else "warn" if remaining.items else "good",
        "rows": [
            (item, [(entry.name, _url(item.kind, entry)) for entry in item.entries], item.unlisted)
            for item in remaining.items
        ],
    }


def lists_of(names: Iterable[str]) -> list[dict[str, Any]]:
    """Return the list of each peer or removed peer among these names."""
    return [list_of(company) for name in sorted(set(names)) if (company := find_company(name)) is not None]


def _url(kind: Kind, entry: Entry) -> str:
    if kind in _WITHOUT_KEYS:
        return ""
    return reverse(
        "admin:keys_policy_change" if kind == Kind.CALLERS else "admin:keys_keyshare_change", args=[entry.id]
    )
