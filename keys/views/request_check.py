"""The check of the parts of a request that its view doesn't read: the query of a POST, the body of a GET, headers.

What a view reads is taken from its description for the OpenAPI document, so a new view needs nothing else.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache, lru_cache
from typing import Any

from rest_framework.exceptions import ParseError, UnsupportedMediaType, ValidationError
from rest_framework.request import Request
from rest_framework.views import APIView

from keys.validation.hints import FieldNames
from keys.validation.unknown_fields import MAX_UNKNOWN, RequestSerializer
from keys.validation.verdicts import check_verdict
from keys.views.preferences import TIMES
from vertex.errors import ApiError
from vertex.openapi import IDEMPOTENCY_KEY, PREFER
from vertex.requests import DROPPED_HEADERS

_HEADERS = FieldNames(
    (IDEMPOTENCY_KEY.name, PREFER.name),
    {IDEMPOTENCY_KEY.name: "X-Idempotency-Key Idempotency Idempotent-Key Idempotency-Id", PREFER.name: "X-Prefer"},
)
_PREFERENCES = FieldNames(
    ("respond-async", *TIMES), {"respond-async": "async response-async", "wait": "timeout", "expires-in": "expires ttl"}
)
_IN_BODY = frozenset({"idempotency_key", "idempotencyKey", "idempotency-key", "Idempotency-Key"})


@dataclass(frozen=True)
class Declared:
    """The serializers of an operation's body and query, and the names of its headers."""

    body: RequestSerializer | None
    query: RequestSerializer | None
    headers: frozenset[str]


@cache
def declared(view: type[APIView], method: str) -> Declared:
    """Return what the view's handler of this HTTP method declares with `extend_schema`."""
    described = getattr(getattr(view, method.lower(), None), "kwargs", {}).get("schema")
    if described is None:
        return Declared(None, None, frozenset())
    schema = described()
    schema.view, schema.method = view(request=None, kwargs={}), method
    parameters = schema.get_override_parameters()
    query = next((parameter for parameter in parameters if isinstance(parameter, type)), None)
    # A DELETE that has fields takes them from its body or its query.
    body = schema.get_request_serializer() if method in ("POST", "PUT") or (method == "DELETE" and query) else None
    headers = frozenset(header.name for header in (IDEMPOTENCY_KEY, PREFER) if header in parameters)
    return Declared(body() if isinstance(body, type) else None, query() if query else None, headers)


def check_request(view: APIView, request: Request) -> None:
    """Raise ApiError or ValidationError if the view would ignore something from which the caller expects an effect."""
    wanted = declared(type(view), str(request.method))  # type: ignore[arg-type]  # classes are hashable
    if wanted.headers:
        _check_headers(request.META, wanted.headers)
    if request.META.get("QUERY_STRING"):
        _check_query(request, wanted)
    if wanted.query is not None and wanted.body is None:
        _check_outside(wanted.query, _unread_body(request), request.query_params.dict(), "the query")
    if wanted.headers and wanted.body is not None:
        _check_idempotency_key(request, _object(request.data))
    if wanted.body is not None and "statement_hash" in wanted.body.known.names:  # a vote
        check_verdict(request.path, _object(request.data))
        check_verdict(request.path, request.query_params.dict())


def _check_query(request: Request, wanted: Declared) -> None:
    query = request.query_params.dict()
    if wanted.headers:
        _check_idempotency_key(request, query)
    if query.get("format") == "json":  # clients of other REST services choose the form of the answer with it
        del query["format"]
    if wanted.query is not None:
        body = _object(request.data) if wanted.body is not None else {}
        for name in wanted.query.known.names & query.keys():
            if len({*request.query_params.getlist(name), str(body.get(name, query[name]))}) > 1:
                raise ValidationError({name: "It is given twice, with different values. Send it once."})
    elif wanted.body is not None:
        _check_outside(wanted.body, query, _object(request.data), "the JSON body")
    elif wanted.headers or request.method != "GET":
        _check_outside(RequestSerializer(), query, {}, "")


def _check_outside(serializer: RequestSerializer, sent: Mapping[str, Any], read: Mapping[str, Any], place: str) -> None:
    """Refuse the fields in `sent` that belong into `place`, the part of the request that has the fields `read`."""
    if len(sent) > MAX_UNKNOWN:
        raise ValidationError(f"Send at most {MAX_UNKNOWN} unknown fields.")
    faults = {name: serializer.fault_outside(name, value, read, place) for name, value in sent.items()}
    if any(faults.values()):
        raise ValidationError({name: fault for name, fault in faults.items() if fault})


def _unread_body(request: Request) -> Mapping[str, Any]:
    """Return the fields in the body of a GET. A body that is no JSON object has none."""
    try:
        return _object(request.data)
    except (ParseError, UnsupportedMediaType):
        return {}


def _object(data: Any) -> Mapping[str, Any]:
    return data if isinstance(data, dict) else {}


def _check_idempotency_key(request: Request, fields: Mapping[str, Any]) -> None:
    if "HTTP_IDEMPOTENCY_KEY" not in request.META:
        for name in _IN_BODY:
            if fields.get(name):
                raise ValidationError({name: "Send it as the header `Idempotency-Key`."})


def _check_headers(meta: Mapping[str, Any], wanted: frozenset[str]) -> None:
    dropped = [(name, _header_meant(name)) for name in meta.get(DROPPED_HEADERS, ())]
    passed = [(key[5:].replace("_", "-").title(), meant) for key in meta if (meant := _key_meant(key))]
    for name, meant in (*dropped, *passed):
        if meant in wanted and f"HTTP_{meant.upper().replace('-', '_')}" not in meta:
            raise ApiError("bad_request_params", f"the header {name[:60]} is unknown: use {meant} instead")
    if PREFER.name in wanted and "HTTP_PREFER" in meta:
        _check_preferences(meta["HTTP_PREFER"][:200].lower())


def _header_meant(name: str) -> str:
    return _HEADERS.meant(name) or ""


@lru_cache(maxsize=256)
def _key_meant(key: str) -> str:
    """Return the known header that a key of the WSGI environment means, or an empty string."""
    return _header_meant(key[5:]) if key.startswith("HTTP_") else ""


@lru_cache(maxsize=64)
def _check_preferences(header: str) -> None:
    """Refuse a preference that is like one of the vertex's, but that `preference_in` would ignore."""
    for part in map(str.strip, header.split(",")):
        if part == "respond-async" or part.partition("=")[0].strip() in TIMES:
            continue
        if any(_PREFERENCES.meant(word) for word in (part, *re.split(r"[\s;=:]+", part))):
            raise ApiError(
                "bad_request_params",
                "Prefer: use `respond-async`, `wait=<seconds>` or `expires-in=<seconds>`, separated by commas",
            )
