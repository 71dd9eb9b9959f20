"""The errors of the REST API, and the handlers that make their answers.

Every failure is answered with ``{"err_msg": string, "err_type": string}``, without internal details.
"""

import sys
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from math import ceil
from typing import Any, Literal, TypeVar
from uuid import UUID

import structlog
from django.conf import settings
from django.core import exceptions as django_exceptions
from django.db.models import Model, QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.views import defaults
from rest_framework import exceptions, status
from rest_framework.response import Response

from vertex.error_types import ERROR_STATUS
from vertex.outages import cause_of_outage

M = TypeVar("M", bound=Model)
R = TypeVar("R", bound=HttpResponse)
S = TypeVar("S", int, int | None)
logger = structlog.get_logger(__name__)

RETRY_AFTER = 2  # seconds after which a client may repeat a call, by default
MAX_ERRORS = 10  # faults of a request that its refusal lists
CONSOLE = "/console/"
NO_CHAIN_ID = (
    "the URL must end with the chain id in decimal, such as /wallets/ethereum/1 or /wallets/ethereum/8453/geth"
)
# This page is not a template, because the console's templates need the database.
_CONSOLE_BACKEND_DOWN = """<!doctype html>
<html lang="en">
<title>Vertex is not ready</title>
<h1>{cause}</h1>
<p>Nothing was changed. Reload this page in a moment. <code>/health/ready</code> shows which check is failing.</p>
</html>
"""


class ApiError(Exception):
    """An error that the API returns to the client. ``err_type`` must be a key of `ERROR_STATUS`.

    ``http_status`` replaces the status in that table. ``decision_id`` is the operators' decision that the call needs.
    ``digests`` are message hashes (hex) for which another party may already hold a signature. ``peers`` states what
    each peer has answered to a call through this vertex. ``code`` is an `ErrorCode`, or any code of a stored error. Set
    ``retry_key`` only if the message itself says which Idempotency-Key to use; otherwise `retry_advice` adds both.

    A message about one request field begins with ``field: ``, and the console then shows it beside that form field.
    """

    def __init__(
        self,
        err_type: str,
        message: str,
        *,
        code: str | None = None,
        retry_key: Literal["same", "new"] | None = None,
        retry_after: int | None = None,
        http_status: int | None = None,
        decision_id: UUID | None = None,
        digests: Sequence[str] = (),
        peers: Sequence[Mapping[str, str]] = (),
    ) -> None:
        super().__init__(message)
        self.err_type = err_type
        self.message = message
        self.code = code
        self.retry_key = retry_key
        self.decision_id = decision_id
        self.digests = list(digests)
        self.peers = list(peers)
        self.status = http_status or ERROR_STATUS[err_type]
        busy = ERROR_STATUS[err_type] in (status.HTTP_429_TOO_MANY_REQUESTS, status.HTTP_503_SERVICE_UNAVAILABLE)
        self.retry_after = retry_after if retry_after is not None else RETRY_AFTER if busy else None

    @staticmethod
    def from_body(body: Mapping[str, Any]) -> "ApiError":
        """Return the error that has this `body`."""
        decision = UUID(body["decision_id"]) if "decision_id" in body else None
        listed = {name: body[name] for name in ("retry_key", "digests", "peers") if name in body}
        return ApiError(body["err_type"], body["err_msg"], code=body.get("err_code"), decision_id=decision, **listed)

    @property
    def body(self) -> dict[str, Any]:
        """JSON object that the client receives."""
        body: dict[str, Any] = {"err_msg": self.message, "err_type": self.err_type}
        if self.code is not None:
            body["err_code"] = str(self.code)
        if self.retry_key is not None:
            body["retry_key"] = self.retry_key
        if self.decision_id is not None:
            body["decision_id"] = str(self.decision_id)
        if self.digests:
            body["digests"] = self.digests
        if self.peers:
            body["peers"] = self.peers
        return body

    @property
    def headers(self) -> dict[str, str]:
        """HTTP headers that only answers with this error have."""
        if self.status == status.HTTP_401_UNAUTHORIZED:
            return {"WWW-Authenticate": "Bearer"}
        return {} if self.retry_after is None else {"Retry-After": str(self.retry_after)}


def for_valid_caller(status_code: S, body: Any) -> tuple[S | int, Any]:
    """Return a stored status and body for a caller whose own token is valid.

    Clients take `access_denied` for a fault of their token, but here it is why an earlier request has ended.
    """
    if isinstance(body, list):  # the items of a batch
        items = [item | {"Error": for_valid_caller(0, item["Error"])[1]} if "Error" in item else item for item in body]
        return status_code, items
    if isinstance(body, dict) and body.get("err_type") == "access_denied":
        return ERROR_STATUS["executor_result"], body | {"err_type": "executor_result"}
    return status_code, body


def get_or_refuse(rows: QuerySet[M], err_type: str, message: str, **conditions: Any) -> M:
    """Return the row that meets the conditions. Raise ApiError if there is none."""
    row = rows.filter(**conditions).first()
    if row is None:
        raise ApiError(err_type, message)
    return row


def json_error(error: ApiError) -> HttpResponse:
    """Return an error as a JSON answer, for requests that no view of the API handles."""
    return with_err_type(JsonResponse(error.body, status=error.status, headers=error.headers), error.err_type)


def with_err_type(response: R, err_type: str | None) -> R:
    """Return the answer, marked with the type of its error for the request's log line."""
    vars(response)["err_type"] = err_type
    return response


def exception_handler(exc: Exception, context: Mapping[str, Any]) -> Response:
    """Turn an exception of a view into the API's answer. Django REST framework calls this."""
    error = as_api_error(exc)
    return Response(error.body, status=error.status, headers=error.headers)


def as_api_error(exc: Exception) -> ApiError:
    """Turn any exception into an ApiError. If the request didn't cause the exception, log it and hide its details."""
    match exc:
        case ApiError():
            return exc
        case exceptions.NotAuthenticated() | exceptions.AuthenticationFailed():
            return ApiError("access_denied", "the token is missing or invalid")
        case Http404() | exceptions.NotFound():
            return ApiError("not_found", "nothing was found with this name or id")
        case exceptions.MethodNotAllowed():
            return ApiError("method_not_allowed", str(exc.detail))
        case exceptions.UnsupportedMediaType():
            return ApiError(
                "bad_request_params",
                "the body must be JSON, with the header Content-Type: application/json",
                http_status=status.HTTP_415_UNSUPPORTED_MEDIA_TYPE,
            )
        case exceptions.Throttled():
            wait = getattr(exc, "wait", None) or RETRY_AFTER
            return ApiError("too_many_requests", "too many requests", retry_after=max(1, ceil(wait)))
        case exceptions.ValidationError():
            faults = list(islice(_sentences(exc.detail), MAX_ERRORS + 1))
            faults[MAX_ERRORS:] = ["and more"] if len(faults) > MAX_ERRORS else []
            return ApiError("bad_request_params", "; ".join(faults))
        case exceptions.APIException() if exc.status_code < status.HTTP_500_INTERNAL_SERVER_ERROR:
            return ApiError("bad_request_params", str(exc.detail))
        case django_exceptions.TooManyFieldsSent():
            most = settings.DATA_UPLOAD_MAX_NUMBER_FIELDS
            return ApiError("bad_request_params", f"the query has more than {most} parameters")
        case django_exceptions.SuspiciousOperation() | django_exceptions.BadRequest():
            return ApiError("bad_request_params", "the request is malformed")
    logger.exception("internal_problem", exc_info=exc)  # the log shortens an outage to one line
    return _own_failure(exc)


def _own_failure(exc: BaseException | None) -> ApiError:
    if cause := cause_of_outage(exc):
        return ApiError("not_ready", cause)
    return ApiError("internal_problem", "an internal error occurred: see the vertex's log for details")


def _sentences(detail: Any, path: str = "") -> Iterator[str]:
    """Yield REST framework's nested error messages as lines such as ``field: message``. Shorten long field names."""
    if isinstance(detail, Mapping):
        for name, inner in detail.items():
            step = "" if name == "non_field_errors" else str(name)[:60]
            yield from _sentences(inner, f"{path}.{step}" if path and step else path or step)
    elif isinstance(detail, list):
        for inner in detail:
            yield from _sentences(inner, path)
    else:
        yield f"{path}: {detail}" if path else str(detail)


def not_found(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Answer a request for an unknown path (Django's handler404). Redirect the console's likely addresses to it."""
    if request.path.removesuffix("/") in ("/admin", "/admin/login") and request.method in ("GET", "HEAD"):
        return HttpResponseRedirect(CONSOLE)
    if request.path == "/" and "text/html" in request.headers.get("Accept", ""):
        return HttpResponseRedirect(CONSOLE)
    if f"{request.path}/" == CONSOLE:
        return HttpResponseRedirect(request.get_full_path(force_append_slash=True))
    if request.path.startswith(CONSOLE):
        return defaults.page_not_found(request, exception)
    if request.path.startswith("/wallets/ethereum"):
        return json_error(ApiError("not_found", NO_CHAIN_ID))
    return json_error(ApiError("not_found", "this path does not exist"))


def bad_request(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Answer a request that Django refuses before any view (handler400)."""
    if request.path.startswith(CONSOLE):
        return defaults.bad_request(request, exception)
    return json_error(as_api_error(exception))


def server_error(request: HttpRequest) -> HttpResponse:
    """Answer after an exception outside the API's views (handler500). Django has logged the exception."""
    error = _own_failure(sys.exception())
    if not request.path.startswith(CONSOLE):
        return json_error(error)
    if error.err_type != "not_ready":
        return with_err_type(defaults.server_error(request), "internal_problem")
    headers = {"Retry-After": str(RETRY_AFTER)}
    text = _CONSOLE_BACKEND_DOWN.format(cause=error.message[:1].upper() + error.message[1:])
    page = HttpResponse(text, status=status.HTTP_503_SERVICE_UNAVAILABLE, headers=headers)
    return with_err_type(page, "not_ready")
