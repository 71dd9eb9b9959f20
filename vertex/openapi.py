"""The OpenAPI document: the parts that all operations share, and the errors that each operation can return.

Each handler declares its own error types with `refuses`. `refusals` adds those that follow from the view, such as
`access_denied` if it needs a token.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import cache
from typing import Any, TypeVar

from drf_spectacular.extensions import OpenApiAuthenticationExtension
from drf_spectacular.openapi import AutoSchema
from drf_spectacular.utils import OpenApiParameter, OpenApiResponse, extend_schema, inline_serializer
from rest_framework import serializers
from rest_framework.views import APIView

from vertex.auth import IsAdmin
from vertex.authority import decider_of
from vertex.error_types import ERROR_STATUS

F = TypeVar("F", bound=Callable[..., Any])

_HEADERS: dict[str, dict[str, Any]] = {
    "Cache-Control": {
        "description": "Some GETs create.",
        "schema": {"type": "string", "const": "no-store"},
    },
    "X-Request-Id": {
        "description": "The request's own id, or a new one. Log lines have it too.",
        "schema": {"type": "string", "pattern": "^[A-Za-z0-9._-]{1,64}$"},
    },
    "Location": {
        "description": "Path of the operation or the decision, which has its state.",
        "schema": {"type": "string", "pattern": "^/(operations|decisions)/[0-9a-f-]{36}$"},
    },
    "Retry-After": {"description": "Seconds to wait.", "schema": {"type": "string", "pattern": "^[0-9]+$"}},
    "WWW-Authenticate": {"schema": {"type": "string", "const": "Bearer"}},
}
_ALWAYS = ("Cache-Control", "X-Request-Id")
_FURTHER = {"202": "Location", "401": "WWW-Authenticate", "429": "Retry-After", "503": "Retry-After"}
# Schema of the answer `{}`. A serializer can't describe it, because drf-spectacular ignores serializers without fields.
Empty: dict[str, Any] = {"type": "object", "maxProperties": 0, "description": "Done."}
# Errors that are the same for all operations. 400 is missing, because it has many error types.
_SHARED = {
    "401": ("AccessDenied", "access_denied", "No valid token"),
    "404": ("NotFound", "not_found", "Nothing has this name or id, or the caller may not see it"),
    "413": ("TooLarge", "bad_request_params", "The body is too large"),
    "415": ("NotJson", "bad_request_params", "The body is not JSON"),
    "429": ("TooManyRequests", "too_many_requests", "Too many requests"),
    "500": ("InternalProblem", "internal_problem", "An internal error, which the vertex has logged"),
    "503": ("NotReady", "not_ready", "A part of this vertex does not answer, or too many calls wait"),
}
_TAGS = {
    "address-book": "policies",
    "approvals": "policies",
    "card": "peers",
    "create-room": "rooms",
    "custodian-challenges": "kits",
    "custodians": "kits",
    "kit-files": "kits",
    "ledger": "reshares",
    "moves": "reshares",
    "party-list": "reshares",
    "report": "reshares",
    "standing-approvals": "peers",
    "identity-pubkey": "audit",
    "version": "health",
    "metrics": "health",
}


class PeerOutcomeSerializer(serializers.Serializer[Any]):
    """The answer or state of one peer, in a call through this vertex."""

    name = serializers.CharField()
    outcome = serializers.CharField(
        help_text="ready, approval, refused, silent, failed, unreachable, clock, changing, suspended, not_asked or"
        " unknown. For a"
        " new key, a move or a refresh also checked, paused, rejected, absent, cancelled or withdrawn."
    )
    err_type = serializers.CharField(required=False, help_text="The peer's error type, or the cause of the failure.")
    decision_id = serializers.UUIDField(required=False, help_text="The decision that waits at that peer.")
    until = serializers.DateTimeField(
        required=False, help_text="With `ready`: that decision is about old backups, and this is its deadline."
    )


class BackupsDecisionSerializer(serializers.Serializer[Any]):
    """The decision in which this vertex's operators state that the backups of a move's old shares are destroyed."""

    decision_id = serializers.UUIDField()
    until = serializers.DateTimeField(help_text="The deadline, after which this vertex no longer confirms the move.")


class ErrorSerializer(serializers.Serializer[Any]):
    """The answer to every request that fails."""

    err_msg = serializers.CharField(help_text="Text for people. It may change.")
    err_type = serializers.ChoiceField(choices=sorted(ERROR_STATUS), help_text="Type of the error, for programs.")
    decision_id = serializers.UUIDField(
        required=False,
        help_text="Retry when this is approved, with the same `Idempotency-Key` unless the error asks for a new one.",
    )
    digests = serializers.ListField(
        child=serializers.CharField(),
        required=False,
        help_text="The hashes that may be signed already. For Ed25519 and BIP340, each message's SHA-256.",
    )
    peers = PeerOutcomeSerializer(many=True, required=False)
    advice = serializers.CharField(
        required=False,
        help_text="For a wallet's payment: repeat (with the same `Idempotency-Key`), replace, check or none.",
    )
    errors = serializers.ListField(  # type: ignore[assignment]
        child=serializers.CharField(), required=False, help_text="At /wallets/transit: type and text, as Vault has it."
    )


@cache
def Text(*names: str) -> serializers.Serializer[Any]:
    """Return the schema of an answer that has only these string fields."""
    title = "".join(part.title() for name in names for part in name.split("_"))
    return inline_serializer(f"{title}Answer", {name: serializers.CharField() for name in names})


class AcceptedAnswer(serializers.Serializer[Any]):
    """The operation has begun."""

    operation_id = serializers.UUIDField()


@cache
def Accepted() -> OpenApiResponse:
    """Return the schema of a 202 for an operation that has begun."""
    return OpenApiResponse(AcceptedAnswer, description="The operation has begun (`Prefer: respond-async`)")


class WaitingAnswer(serializers.Serializer[Any]):
    """The change is proposed. It is made when another operator approves it at the console, without a further call."""

    decision_id = serializers.UUIDField()


@cache
def Waiting() -> OpenApiResponse:
    """Return the schema of a 202 for a change that is proposed."""
    return OpenApiResponse(WaitingAnswer, description="Proposed: a second operator must approve it")


PREFER = OpenApiParameter(
    "Prefer",
    str,
    OpenApiParameter.HEADER,
    description="`respond-async`: answer 202 with a `Location` at once. `wait=<seconds>`: time limit of the protocol.",
)
IDEMPOTENCY_KEY = OpenApiParameter(
    "Idempotency-Key",
    {"type": "string", "pattern": "^[!-~]([ -~]{0,198}[!-~])?$"},
    OpenApiParameter.HEADER,
    description="The same key and body get the same answer, without secrets. The key with another body is refused.",
)


def refuses(*err_types: str) -> Callable[[F], F]:
    """Declare the error types of a view's method, except those that `refusals` derives from the view."""
    unknown = set(err_types) - ERROR_STATUS.keys()
    if unknown:
        raise ValueError(f"unknown error types {sorted(unknown)}: add them to ERROR_STATUS")

    def declared(handler: F) -> F:
        handler.refusals = frozenset(err_types)  # type: ignore[attr-defined]
        return handler

    return declared


def protocol_call(request: Any, answer: Any, *err_types: str, query: Sequence[Any] = ()) -> Callable[[F], F]:
    """Describe a view's method that waits for a worker or a protocol: its request, its answer, and its error types."""
    documented = extend_schema(
        request=request, parameters=[*query, PREFER, IDEMPOTENCY_KEY], responses={200: answer, 202: Accepted()}
    )

    def described(handler: F) -> F:
        documented_handler: F = documented(refuses(*err_types)(handler))
        return documented_handler

    return described


def refusals(view: APIView, method: str) -> frozenset[str]:
    """Return all error types that an operation can return: those declared with `refuses`, and those of its view."""
    found = {"bad_request_params", "internal_problem", *getattr(getattr(view, method.lower()), "refusals", ())}
    if view.authentication_classes:
        found |= {"access_denied", "not_ready"}
    if IsAdmin in view.permission_classes and method.upper() not in getattr(view, "methods_of_users", ()):
        found.add("you_have_to_be_admin")
    if view.throttle_classes:
        found.add("too_many_requests")
    return frozenset(found)


class ContractSchema(AutoSchema):
    """The description of an operation, with a stable name, its error types and its headers."""

    def get_operation_id(self) -> str:
        """Return a unique name made of method and path, such as `post_ecdsa_sign`."""
        return "_".join([self.method.lower(), *re.findall(r"[A-Za-z0-9]+", self.path)])

    def get_summary(self) -> str:
        """Return the first sentence of the handler's docstring, or the view's `summary`, for Swagger UI's list."""
        return getattr(self.view, "summary", self._sentences()[0].removesuffix("."))

    def get_description(self) -> str:  # type: ignore[override]
        """Return the handler's docstring without its first sentence, and who decides about the call."""
        who = decider_of(f"{self.method} {self.path}")
        return "\n\n".join([*self._sentences()[1:], *([f"Who decides: {who}."] if who else [])])

    def _sentences(self) -> list[str]:
        return re.split(r"(?<=\.)\s+", super().get_description(), maxsplit=1)

    def get_tags(self) -> list[str]:
        """Return the first part of the path, or the group that `_TAGS` names for it."""
        first = self.path.removeprefix("/v1").split("/")[1]
        return [_TAGS.get(first, first)]

    def _resolve_path_parameters(self, variables: Any) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = super()._resolve_path_parameters(variables)
        own = getattr(self.view, "path_schemas", {})
        for parameter in found:
            if parameter["name"].endswith("_id"):
                parameter["schema"] = own.get(parameter["name"], {"type": "string", "format": "uuid"})
        return found

    def _get_response_bodies(self, direction: Any = "response") -> dict[str, Any]:
        answers: dict[str, Any] = super()._get_response_bodies(direction)
        error = self.resolve_serializer(ErrorSerializer, direction).ref
        types = refusals(self.view, self.method)
        refused = sorted(name for name in types if ERROR_STATUS[name] == 400)
        answers["400"] = _refused(error, refused)
        statuses = {str(ERROR_STATUS[name]) for name in types} | {"413"}
        if self.method != "GET":
            statuses.add("415")
        shared = {status: {"$ref": f"#/components/responses/{name}"} for status, (name, *_) in _SHARED.items()}
        answers |= {status: shared[status] for status in sorted(statuses & shared.keys())}
        if not getattr(self.view, "challenges", True):
            answers["401"] = _refused(error, ["access_denied"]) | {"description": _SHARED["401"][2]}
        return answers

    def _get_response_headers_for_code(self, status_code: str, direction: Any = "response") -> dict[str, Any]:
        return _headers(status_code)

    def _map_serializer_field(self, field: Any, direction: Any, bypass_extensions: bool = False) -> dict[str, Any]:
        schema: dict[str, Any] = super()._map_serializer_field(field, direction, bypass_extensions)
        if isinstance(field, serializers.ListSerializer) and not field.allow_empty:
            schema = {**schema, "minItems": 1}
        return schema

    def _map_basic_serializer(self, serializer: Any, direction: Any) -> dict[str, Any]:
        schema: dict[str, Any] = super()._map_basic_serializer(serializer, direction)
        return schema | getattr(serializer, "further_schema", {})


def _headers(status: str) -> dict[str, Any]:
    names = (*_ALWAYS, _FURTHER[status]) if status in _FURTHER else _ALWAYS
    return {name: {"$ref": f"#/components/headers/{name}"} for name in names}


def _refused(error: dict[str, Any], types: list[str]) -> dict[str, Any]:
    schema = {"allOf": [error, {"type": "object", "properties": {"err_type": {"enum": types}}}]}
    return {
        "headers": _headers("400"),
        "content": {"application/json": {"schema": schema}},
        "description": "Refused. `err_type` names the reason",
    }


def complete(result: dict[str, Any], **_: Any) -> dict[str, Any]:
    """Add the shared parts and the possible results of operations to the document. drf-spectacular calls this last."""
    error = {"$ref": "#/components/schemas/Error"}
    components = result["components"]
    components["headers"] = {name: {"required": True, **header} for name, header in _HEADERS.items()}
    components["responses"] = {
        name: _refused(error, [err_type]) | {"headers": _headers(status), "description": text}
        for status, (name, err_type, text) in _SHARED.items()
    }
    results: dict[str, Any] = defaultdict(dict)
    for methods in result["paths"].values():
        for operation in methods.values():
            remembered = any(each.get("name") == "Idempotency-Key" for each in operation.get("parameters", ()))
            if (remembered and operation["tags"] != ["wallets"]) or "202" in operation["responses"]:
                schema = operation["responses"]["200"]["content"]["application/json"]["schema"]
                results[str(sorted(schema.items()))] = schema
    properties = components["schemas"].get("OperationAnswer", {"properties": {}})["properties"]
    properties |= {
        "result": {"anyOf": [*(results[name] for name in sorted(results)), {"type": "null"}]},
        "error": {"anyOf": [error, {"type": "null"}]},
    }
    return result


class TokenScheme(OpenApiAuthenticationExtension):
    """The description of API keys and other tokens in the `Authorization` header."""

    target_class = "keys.views.authentication.TokenAuthentication"
    name = "token"

    def get_security_definition(self, auto_schema: Any) -> dict[str, str]:
        return {
            "type": "apiKey",
            "in": "header",
            "name": "Authorization",
            "description": "API key of a user. `/admin` and decisions need the admin token or an operator's.",
        }


class WalletTokenScheme(TokenScheme):
    """The description of the API key in a wallet's URL."""

    target_class = "wallets.views.authentication.WalletAuthentication"
    name = "wallet"

    def get_security_definition(self, auto_schema: Any) -> dict[str, str]:
        text = "API key of a user: raw, as `Bearer`, or as the password of `Basic` with any user name."
        return super().get_security_definition(auto_schema) | {"description": text}


class VaultTokenScheme(TokenScheme):
    """The description of the API key in the header of Vault's clients."""

    target_class = "wallets.views.authentication.VaultAuthentication"
    name = "vault"

    def get_security_definition(self, auto_schema: Any) -> dict[str, str]:
        text = "API key of a user. The header `Authorization` works too."
        return super().get_security_definition(auto_schema) | {"name": "X-Vault-Token", "description": text}


class AppRoleScheme(OpenApiAuthenticationExtension):
    """The description of a login. Its API key is in the body, for which OpenAPI has no security scheme."""

    target_class = "wallets.views.authentication.AppRoleAuthentication"
    name: list[str] = []

    def get_security_requirement(self, auto_schema: Any) -> dict[str, list[Any]]:
        return {}

    def get_security_definition(self, auto_schema: Any) -> list[dict[str, Any]]:
        return []


class MetricsTokenScheme(TokenScheme):
    """The description of the metrics token in the `Authorization` header."""

    target_class = "node.metrics.MetricsTokenAuthentication"
    name = "metrics"

    def get_security_definition(self, auto_schema: Any) -> dict[str, str]:
        text = "`Bearer`, followed by the value of `VERTEX_METRICS_TOKEN`."
        return super().get_security_definition(auto_schema) | {"description": text}
