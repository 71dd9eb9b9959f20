"""The console's menu. It has one entry for each task of an operator, and a task's pages are tabs above its lists."""

from dataclasses import dataclass
from typing import Any

from django.urls import reverse

_HOME = "admin:index"
# Each entry's pages with their titles. A page is a model's label or a URL's name, and an entry opens its first page.
ENTRIES: dict[str, dict[str, str]] = {
    "Overview": {_HOME: "Overview"},
    "Decisions": {"audit.Decision": "Decisions"},
    "Payments": {"payments": "Payments", "unmined_payments": "Unmined payments"},
    "Keys": {"keys.KeyShare": "Keys", "backups": "Backups", "peers.Custodian": "Recovery kits"},
    "Reshares": {
        "changes": "Reshares",
        "audit.Deletion": "Old shares",
        "reshare.Move": "Reshares by request",
        "reshare.Reshare": "Reshares by key",
        "peers.Plan": "Other requests",
        "keys.ProtocolSession": "Protocol runs",
    },
    "Peers": {"peers.Peer": "Peers", "renewal": "Renew identity"},
    "Policies": {"keys.Policy": "Policies", "keys.Rule": "Rules", "keys.NamedAddress": "Address book"},
    "Access": {
        "keys.ApiUser": "API users",
        "keys.ApiKey": "API keys",
        "keys.Operator": "Operators",
        "keys.ConsoleSession": "Open sessions",
    },
    "Logs and messages": {
        "audit.Event": "Event log",
        "keys.Recipient": "Mail and chat",
        "keys.WebhookEndpoint": "Webhooks",
        "keys.WebhookDelivery": "Webhook messages",
        "audit.AuditHead": "Signed heads",
        "audit.Segment": "Archived events",
    },
    "Stop this vertex": {"keys.Stop": "Stop this vertex"},
}
TITLES = {page: title for pages in ENTRIES.values() for page, title in pages.items()}
CHANGES = ("reshare.Move", "reshare.Reshare", "peers.Plan")  # "Reshares" lists the rows of these models
_FOLDED = (*CHANGES, "keys.ProtocolSession")


@dataclass(frozen=True, slots=True)
class Link:
    """An entry or a tab. `is_current` is true if the shown page belongs to it."""

    title: str
    url: str
    is_current: bool


@dataclass(frozen=True, slots=True)
class Menu:
    """The links around one page. `folded` are the tabs that only troubleshooting needs."""

    entries: list[Link]
    tabs: list[Link]
    folded: list[Link]
    stop_url: str


def menu(apps: list[dict[str, Any]], path: str) -> Menu:
    """Return the menu of the page at `path`. `apps` comes from Django's admin, and has what the operator may see."""
    urls = {
        model["model"]._meta.label: model["admin_url"] for app in apps for model in app["models"] if model["admin_url"]
    }
    # Each group may see all pages, and an operator without a group sees none.
    urls |= {page: reverse(page) for page in (TITLES if urls else [_HOME]) if "." not in page}
    above = [page for page, url in urls.items() if path == url or (page != _HOME and path.startswith(url))]
    current = max(above, key=lambda page: len(urls[page]), default="")
    entries, tabs, folded = list[Link](), list[Link](), list[Link]()
    for title, pages in ENTRIES.items():
        if allowed := [page for page in pages if page in urls]:
            entries.append(Link(title, urls[allowed[0]], current in allowed))
        if len(allowed) > 1 and current in allowed and path == urls[current]:
            for page in allowed:
                is_folded = page in _FOLDED and page != current
                (folded if is_folded else tabs).append(Link(pages[page], urls[page], page == current))
    return Menu(entries, tabs, folded, urls.get("keys.Stop", ""))
