"""The rules for every form of the console: it acts once, and not on outdated facts.

Django masks the CSRF token anew for each page, so the token tells a resent form from a new one with the same input.
"""

import json
from collections.abc import Callable
from html import unescape
from typing import Any

from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.html import conditional_escape, strip_tags

from console.toolkit.forms import once
from console.toolkit.forms.shown import Outdated
from mpc.hashing import TH
from vertex.errors import CONSOLE

_CSRF_FIELD = "csrfmiddlewaretoken"


def mark_as_done(response: HttpResponse, *, then: str, result: str) -> HttpResponse:
    """Mark a response that is no redirect as a form's effect. A resent form leads to `then`, and is told `result`."""
    vars(response)["form_outcome"] = {"url": then, "result": result}
    return response


class FormMiddleware:
    """Middleware that answers a resent or outdated form without changing anything.

    While Redis is down, a resent form is handled again, because operators must still be able to stop and reject.
    """

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self.get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        is_form = request.method == "POST" and request.path_info.startswith(CONSOLE)
        if not (is_form and request.user.is_authenticated and request.POST.get(_CSRF_FIELD)):
            return self.get_response(request)
        response = None

        def submit() -> dict[str, str] | None:
            nonlocal response
            earlier = len(_messages(request))
            response = self.get_response(request)
            return _outcome(request, response, earlier)

        try:
            outcome = once.once(_submission(request), submit, needs_redis=False)
        except once.StillRunning:
            messages.warning(request, "This form is still being processed. Reload this page to see the result.")
            return HttpResponseRedirect(request.get_full_path())
        if response is not None:
            return response
        result = f" The result then was: {outcome['result']}" if outcome["result"] else ""
        messages.info(request, f"This form had already been submitted, so nothing more was changed.{result}")
        return HttpResponseRedirect(outcome["url"])

    def process_exception(self, request: HttpRequest, exception: Exception) -> HttpResponse | None:
        if not isinstance(exception, Outdated):
            return None
        messages.error(request, "Nothing was changed, because your page was out of date. Review it, and try again.")
        return HttpResponseRedirect(request.get_full_path())


def _submission(request: HttpRequest) -> str:
    files = sorted((file.name, file.size) for _, sent in request.FILES.lists() for file in sent)
    about = [once.receipt_of(request), request.POST[_CSRF_FIELD], request.get_full_path(), files]
    return TH("submission", json.dumps(about).encode()).hex()


def _outcome(request: HttpRequest, response: HttpResponse, earlier: int) -> dict[str, str] | None:
    """Return where a form has led and what it reported, or None if it was refused and may be sent again."""
    if (marked := vars(response).get("form_outcome")) is not None:
        return dict(marked)
    if not isinstance(response, HttpResponseRedirect) or not response.url.startswith(CONSOLE):
        return None
    reported = _messages(request)[earlier:]
    if reported and all(message.level == messages.ERROR for message in reported):
        return None
    texts = (unescape(strip_tags(conditional_escape(message.message))) for message in reported)
    return {"url": response.url, "result": " ".join(texts)}


def _messages(request: HttpRequest) -> list[Any]:
    """Return the messages for the next page, and keep them for it."""
    storage: Any = messages.get_messages(request)
    found = list(storage)
    storage.used = False
    return found
