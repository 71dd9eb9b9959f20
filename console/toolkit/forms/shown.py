"""The binding of a form to the facts that its page has shown. Decisions have their own, which passkeys sign."""

import json

from django.http import HttpRequest

from mpc.hashing import TH

FIELD = "shown"


class Outdated(Exception):
    """The error for a form whose page has shown other facts than the current ones. `FormMiddleware` reports it."""


def digest_of(facts: object) -> str:
    """Return the value of the hidden field for these facts."""
    return TH("shown", json.dumps(facts, sort_keys=True, default=str).encode()).hex()[:32]


def bind(request: HttpRequest, facts: object) -> None:
    """Bind a page's forms that include `console/parts/shown.html`. Call this for each method, before any change.

    Raise Outdated if the request is such a form, and was opened with other facts.
    """
    digest = vars(request)["shown_facts"] = digest_of(facts)
    if request.POST.get(FIELD, digest) != digest:
        raise Outdated
