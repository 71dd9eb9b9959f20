"""The console's menu: the title of each page, and the section in which it stands."""

from dataclasses import dataclass, field
from typing import Any

# Each section's pages: their models and titles. Pages of other models appear in the last section, under the model's
# plural name.
SECTIONS: dict[str, dict[str, str]] = {
    "": {
        "audit.Decision": "Decisions",
        "keys.KeyShare": "Keys",
        "peers.Peer": "Peers",
        "peers.Plan": "Requests",
        "reshare.Reshare": "Reshares",
        "reshare.Move": "Moves",
        "audit.Deletion": "Old shares",
        "peers.Custodian": "Recovery kits",
        "keys.ProtocolSession": "Protocol runs",
    },
    "Rules": {"keys.Policy": "Policies", "keys.Rule": "Rules", "keys.NamedAddress": "Address book"},
    "Access": {
        "keys.ApiUser": "API users",
        "keys.ApiKey": "API keys",
        "keys.Operator": "Operators",
        "keys.ConsoleSession": "Open sessions",
    },
    "Records": {
        "audit.Event": "Event log",
        "audit.AuditHead": "Signed heads",
        "audit.Segment": "Archived events",
        "keys.Recipient": "Mail and chat",
        "keys.WebhookEndpoint": "Webhooks",
        "keys.WebhookDelivery": "Webhook messages",
    },
    "Emergency": {"keys.Stop": "Stop this vertex"},
}
TITLES = {model: title for pages in SECTIONS.values() for model, title in pages.items()}
_OTHERS = "More"


@dataclass
class Section:
    """A section of the menu: pages with `title` and `url`."""

    title: str
    pages: list[dict[str, str]] = field(default_factory=list)


def menu(apps: list[dict[str, Any]]) -> list[Section]:
    """Return the sections with the pages that the operator may see. `apps` comes from Django's admin."""
    allowed = {model["model"]._meta.label: model for app in apps for model in app["models"] if model["admin_url"]}
    sections = [
        Section(title, [_page(allowed.pop(each), name) for each, name in pages.items() if each in allowed])
        for title, pages in SECTIONS.items()
    ]
    sections.append(Section(_OTHERS, [_page(model, str(model["name"])) for model in allowed.values()]))
    return [section for section in sections if section.pages]


def _page(model: dict[str, Any], title: str) -> dict[str, str]:
    return {"title": title, "url": model["admin_url"]}
