"""``{% load console %}``: the menu, badges, names and identifiers in templates."""

from typing import Any

from django import template
from django.conf import settings
from django.db.models import Model
from django.http import HttpRequest
from django.template.defaultfilters import stringfilter

from audit.passkeys import is_at_ip_address
from console.toolkit.menu import CHANGES, TITLES, Menu, menu
from console.toolkit.wording.events import actor_name
from console.toolkit.wording.labels import badge, name_and_id, short, whole, with_capital
from console.toolkit.wording.parties import party_label

register = template.Library()
register.filter("badge", badge)
register.filter("party", name_and_id)
register.filter("vertex", party_label)
register.filter("short", short)
register.filter("whole", whole)
register.filter("actor", actor_name)
register.filter("with_capital", stringfilter(with_capital))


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
    """Return whether "Quorum changes" lists a model's rows."""
    return opts.label in CHANGES


@register.filter
def page_title(opts: Any) -> str:
    """Return the title of the page that lists a model's rows."""
    return TITLES.get(opts.label) or str(opts.verbose_name_plural).capitalize()


@register.filter
def object_title(row: Model) -> str:
    """Return the name that the console shows for a row: its `title`, or else `str(row)`."""
    return str(getattr(row, "title", row))
