"""Middleware for every request: request ids, limits, the Host check and log lines."""

import logging
import secrets
import time
from collections.abc import Callable
from typing import Any

import structlog
from django.conf import settings
from django.contrib.auth.middleware import AuthenticationMiddleware
from django.contrib.messages.middleware import MessageMiddleware
from django.contrib.sessions.middleware import SessionMiddleware
from django.http import HttpRequest, HttpResponse, HttpResponsePermanentRedirect
from django.middleware.common import CommonMiddleware
from django.middleware.csrf import CsrfViewMiddleware
from django.template.loader import render_to_string
from django.utils.deprecation import MiddlewareMixin

from vertex import door, metrics
from vertex.errors import CONSOLE, ApiError, json_error
from vertex.requests import valid_request_id
from vertex.retry_advice import SAME_KEY, copy_advice, with_advice
from vertex.throttles import address_of

# The console's content security policy: no inline script or style, no eval.
CONSOLE_POLICY = (
    "default-src 'none'; script-src 'self'; connect-src 'self'; style-src 'self'; font-src 'self'; "
    "img-src 'self' data:; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
)
PROBES = frozenset({"/health/live", "/health/started", "/health/ready", "/metrics"})
log = structlog.get_logger(__name__)


class ContractMiddleware:
    """Middleware that sets request ids and the console's security policy, limits bodies and removes trailing slashes.

    It logs each request. It forbids caching of all answers, because some GET requests create objects."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self.get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        request_id = valid_request_id(request.META.get("HTTP_X_REQUEST_ID", "")) or secrets.token_hex(16)
        if not request.path_info.startswith(CONSOLE):
            request.path_info = request.path_info.rstrip("/") or "/"
        begun = time.monotonic()
        structlog.contextvars.bind_contextvars(request_id=request_id, ip=address_of(request))
        try:
            response = _refused(request) or _busy(request) or self.get_response(request)
            _report(request, response, time.monotonic() - begun)
        finally:
            structlog.contextvars.clear_contextvars()
        response.headers["Cache-Control"] = "no-store"
        response.headers["X-Request-Id"] = request_id
        if request.path_info.startswith(CONSOLE):
            response.headers["Content-Security-Policy"] = CONSOLE_POLICY
        return response


def _report(request: HttpRequest, response: HttpResponse, seconds: float) -> None:
    """Log and count an answered request. Leave out its query, because clients may put tokens there."""
    # Don't read `request.user` of the console, because that queries the database, which may be down.
    user = vars(request).get("_cached_user" if request.path_info.startswith(CONSOLE) else "user")
    status = response.status_code
    level = logging.INFO if status < 400 else logging.WARNING if status < 500 else logging.ERROR
    if level == logging.INFO and request.path_info in PROBES:
        level = logging.DEBUG  # a proxy probes several times a second
    line = f"{request.method} {request.path}"
    outcome = {"code": status, "err_type": _err_type(response), "seconds": round(seconds, 4)}
    refused: door.Ticket | None = request.META.get(door.REFUSED)
    user_id = refused.caller if refused and refused.caller != door.STRANGERS else getattr(user, "pk", None)
    log.log(level, "request_finished", request=line, user_id=user_id, **outcome)
    route = f"/{request.resolver_match.route}" if request.resolver_match else ""
    metrics.requests.labels(route, status).observe(seconds)


def _err_type(response: HttpResponse) -> str | None:
    """Return the type of an answer's error. An answer whose `data` doesn't state it has the attribute `err_type`."""
    data = getattr(response, "data", None)
    if response.status_code >= 400 and isinstance(data, dict) and "err_type" in data:
        return str(data["err_type"])
    return getattr(response, "err_type", None)


def _refused(request: HttpRequest) -> HttpResponse | None:
    """Return an error if Content-Length is invalid or too large, or if a query to the console has a NUL, else None.

    A body without a length needs no check, because WSGI treats it as empty."""
    if "%00" in request.META.get("QUERY_STRING", "") and request.path_info.startswith(CONSOLE):
        return json_error(ApiError("bad_request_params", "the query contains a NUL character"))
    length = request.META.get("CONTENT_LENGTH") or "0"
    if not (length.isascii() and length.isdigit()):
        return json_error(ApiError("bad_request_params", "Content-Length is not a number"))
    if len(length) > 18 or int(length) > settings.VERTEX_MAX_BODY:
        if request.path_info.startswith(CONSOLE):
            return HttpResponse(render_to_string("too_large.html", {"limit": settings.VERTEX_MAX_BODY}), status=413)
        message = f"the body is longer than {settings.VERTEX_MAX_BODY} bytes"
        return json_error(ApiError("bad_request_params", message, http_status=413))
    return None


def _busy(request: HttpRequest) -> HttpResponse | None:
    """Return the answer to a request that the door has refused, else None. This runs in the event loop.

    A view whose errors have another form than the API's has the static method `busy_answer(request, error)`."""
    ticket: door.Ticket | None = request.META.get(door.REFUSED)
    if ticket is None or ticket.refusal is None:
        return None
    request.resolver_match, view = ticket.match, door.view_of(ticket.match)
    answer: HttpResponse
    if hasattr(view, "busy_answer"):
        answer = view.busy_answer(request, ticket.refusal)
    else:
        if "HTTP_IDEMPOTENCY_KEY" in request.META:
            copy_advice(with_advice(ticket.refusal.body, SAME_KEY), ticket.refusal)
        answer = json_error(ticket.refusal)
    answer.headers["Content-Length"] = str(len(answer.content))
    return answer


class HostMiddleware(CommonMiddleware):
    """Django's check of the Host header. Probes and metrics are exempt, because their callers use IP addresses."""

    def process_request(self, request: HttpRequest) -> HttpResponsePermanentRedirect | None:
        return None if request.path_info in PROBES else super().process_request(request)


class ConsoleOnly(MiddlewareMixin):
    """A mixin for middleware that calls of the API skip, because they use no cookies."""

    def __call__(self, request: HttpRequest) -> Any:
        return super().__call__(request) if request.path_info.startswith(CONSOLE) else self.get_response(request)


class ConsoleSessions(ConsoleOnly, SessionMiddleware):
    """Django's sessions."""


class ConsoleCsrf(ConsoleOnly, CsrfViewMiddleware):
    """Django's protection against forged forms."""


class ConsoleAuthentication(ConsoleOnly, AuthenticationMiddleware):
    """Django's `request.user`."""


class ConsoleMessages(ConsoleOnly, MessageMiddleware):
    """Django's messages for the next page."""
