"""The `Prefer` header: whether a request gets its response at once, and how long it stays open."""

from django.conf import settings
from rest_framework.request import Request

from keys.calls.call import Preference
from keys.views.authentication import principal_in
from vertex.door import prefers_async
from vertex.errors import ApiError

TIMES = ("wait", "expires-in")  # the preferences that take a number of seconds


def preference_in(request: Request, *, awaits_people: bool = False) -> Preference:
    """Return the content of the `Prefer` header, limited by the settings and the expiry of the caller's API key.

    In RFC 7240, `wait` limits the time until the response, and some clients send it with every request. So it doesn't
    shorten an async request that `awaits_people`. Other preferences are ignored. Raise ApiError if a time is malformed.
    """
    principal, respond_async = principal_in(request), prefers_async(request.META)
    wait, expires_in = (_seconds(request, name) for name in TIMES)
    until_expiry = (principal.expires_at - principal.time).total_seconds() if principal.expires_at else None
    lifetime = _shortest(expires_in, until_expiry)
    limit: float = settings.VERTEX_ASYNC_TIMEOUT if respond_async else settings.VERTEX_SYNC_TIMEOUT
    asked = lifetime if respond_async and awaits_people else _shortest(lifetime, wait)
    return Preference(respond_async, limit if asked is None else min(limit, asked), wait, lifetime)


def _seconds(request: Request, preference: str) -> int | None:
    found = []
    for part in request.META.get("HTTP_PREFER", "").lower().split(","):
        name, _, value = map(str.strip, part.partition("="))
        if name == preference:
            if not (value.isascii() and value.isdigit() and len(value) < 10 and int(value)):
                raise ApiError("bad_request_params", f"Prefer: {name}= must be a whole number of seconds, at least 1")
            found.append(int(value))
    return min(found, default=None)


def _shortest(*times: float | None) -> float | None:
    return min((seconds for seconds in times if seconds is not None), default=None)
