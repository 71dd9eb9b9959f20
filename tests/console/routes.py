"""The routes of the console's pages, as Django has them. So a new page can't be left out of the tests of all pages."""

import re
from collections.abc import Iterator

from django.contrib import admin
from django.urls import URLResolver, get_resolver

# Redirects, downloads, and routes that Django's admin or its theme add and that the console doesn't use.
_NO_PAGE = re.compile(
    r"/(logout|jsi18n|autocomplete|history|delete|provider|done|answer|csv|export)/$|\.csv$"
    r"|/r/|\(\?P|object_id>/$|/receipts/(key|move)/|/custodian/(kits|plans)/|/stop/.+"
)


def _routes(resolver: URLResolver, above: str = "") -> Iterator[str]:
    for each in resolver.url_patterns:
        route = above + str(each.pattern)
        if isinstance(each, URLResolver):
            yield from _routes(each, route)
        elif (resolver.namespace, each.name) != ("admin", "search"):  # the theme's, for a script that isn't loaded
            yield route


def page_routes() -> set[str]:
    """Return the route of each page, as `ResolverMatch.route` has it."""
    refused = {
        f"console/{model._meta.app_label}/{model._meta.model_name}/add/"
        for model, page in admin.site._registry.items()
        if page.has_add_permission.__qualname__.startswith("ReadOnlyAdmin.")
    }
    return {
        each for each in _routes(get_resolver()) if each.startswith("console/") and not _NO_PAGE.search(each)
    } - refused
