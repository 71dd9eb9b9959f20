"""``{% load console %}``: the menu, badges, names and identifiers in templates."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from django import template
from django.conf import settings
from django.db.models import Model
from django.http import HttpRequest
from django.template.defaultfilters import stringfilter
from django.utils.html import format_html, strip_tags
from django.utils.safestring import SafeString
from django.utils.text import capfirst

from audit.passkeys import is_at_ip_address
from console.toolkit.forms.shown import digest_of
from console.toolkit.menu import CHANGES, TITLES, Menu, menu
from console.toolkit.wording.events import actor_name
from console.toolkit.wording.labels import badge, name_and_id, plain_state, short, typed_text, whole, with_capital
from console.toolkit.wording.parties import holder_label, party_label
from vertex import liveness
from vertex.contacts import cut_off_clause
from vertex.errors import ApiError

register = template.Library()
register.filter("badge", badge)
register.filter("party", name_and_id)
register.filter("vertex", party_label)
register.filter("holder", holder_label)
register.filter("digest", digest_of)
register.filter("short", short)
register.filter("whole", whole)
register.filter("typed", typed_text)
register.filter("actor", actor_name)
register.filter("with_capital", stringfilter(with_capital))
register.simple_tag(cut_off_clause)


@register.simple_tag
def has_worker() -> bool:
    """Return whether a worker is running, without which this vertex neither hears nor answers other holders."""
    try:
        liveness.require_worker()
    except ApiError:
        return False
    return True


@register.filter
def at_ip_address(request: HttpRequest) -> bool:
    """Return whether the browser has reached the console by an IP address, where it uses no passkeys."""
    return is_at_ip_address(f"//{request.get_host()}")


@register.simple_tag
def named_console() -> str:
    """Return the console's public URL if that has a host name, else an empty text."""
    url = settings.VERTEX_PUBLIC_URL
    return f"{url.rstrip('/')}/console/" if url and not is_at_ip_address(url) else ""


@register.simple_tag
def navigation(apps: list[dict[str, Any]], path: str) -> Menu:
    """Return the menu of the page at `path`."""
    return menu(apps, path)


@register.filter
def is_change(opts: Any) -> bool:
    """Return whether "Reshares" lists a model's rows."""
    return opts.label in CHANGES


@register.filter
def page_title(opts: Any) -> str:
    """Return the title of the page that lists a model's rows."""
    return TITLES.get(opts.label) or str(opts.verbose_name_plural).capitalize()


@register.filter
def object_title(row: Model) -> str:
    """Return the name that the console shows for a row: its `title`, or else `str(row)`."""
    return str(getattr(row, "title", row))


@register.filter
def state_words(label: object) -> str:
    """Return the label of a state's choice in the words of its badge."""
    return plain_state(str(label).lower()).capitalize()


@register.filter
def labelled(cells: Sequence[str], headers: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield the HTML of a row's cells with their columns' titles, which a phone shows in place of the table's head."""
    for cell, header in zip(cells, headers, strict=True):
        start = format_html('<td data-label="{}"', capfirst(strip_tags(header["text"]).strip()))
        yield start + SafeString(cell.removeprefix("<td")) if cell.startswith("<td") else cell


@register.simple_tag
def order_of(rows: Any, headers: Sequence[Mapping[str, Any]]) -> str:
    """Return the order of a list in words. `rows` is Django's `ChangeList`."""
    for header in headers:
        if "o" in rows.params and header.get("sort_priority") == 1:
            return f"By {header['text']}, {'ascending' if header['ascending'] else 'descending'}"
    if rows.model_admin.order_text:
        return str(rows.model_admin.order_text)
    first = rows.model_admin.ordering[0]
    return "Newest first" if first.startswith("-") else f"By {first}"
