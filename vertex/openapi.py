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
from drf_spectacular.utils import (
    OpenApiExample,
    OpenApiParameter,
    OpenApiResponse,
    extend_schema,
    extend_schema_serializer,
    inline_serializer,
)
from rest_framework import serializers
from rest_framework.views import APIView

from vertex.auth import IsAdmin
from vertex.authority import decider_of
from vertex.error_codes import ErrorCode
from vertex.error_types import ERROR_STATUS
from vertex.openapi_examples import examples_for

F = TypeVar("F", bound=Callable[..., Any])
S = TypeVar("S", bound=type)

_HEADERS: dict[str, dict[str, Any]] = {
    "Cache-Control": {
        "description": "Responses must not be cached, because some GET routes create objects.",
        "schema": {"type": "string", "const": "no-store"},
    },
    "X-Request-Id": {
        "description": "The ID that you sent, or a generated one. It also appears in logs and events.",
        "schema": {"type": "string", "pattern": "^[A-Za-z0-9._-]{1,64}$"},
    },
    "Location": {
        "description": "Path to poll for the state of the operation or decision.",
        "schema": {"type": "string", "pattern": "^/(operations|decisions)/[0-9a-f-]{36}$"},
    },
    "Retry-After": {
        "description": "Seconds to wait before retrying.",
        "schema": {"type": "string", "pattern": "^[0-9]+$"},
    },
    "WWW-Authenticate": {"description": "The authentication scheme.", "schema": {"type": "string", "const": "Bearer"}},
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
    "503": ("NotReady", "not_ready", "A component of this vertex is unavailable or overloaded"),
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

# Descriptions of path parameters. A view's `path_schemas` can give other descriptions and schemas.
_PATH_IDS = {
    "address_id": "ID of the address book entry.",
    "api_key": "The public part of the API key, before the `_`.",
    "approval_id": "ID of the approval.",
    "decision_id": "ID of the decision.",
    "holding_id": "ID of the ledger entry.",
    "move_id": "ID of the move.",
    "name": "This vertex's name for the peer or custodian.",
    "operation_id": "ID of the operation.",
    "standing_approval_id": "ID of the standing approval.",
    "webhook_id": "ID of the webhook endpoint.",
}
_CONSTRAINTS = "x-constraints"


def with_values(introduction: str, /, **meanings: str) -> str:
    """Return a field description that explains each possible value in a Markdown list."""
    return "\n".join([introduction, "", *(f"* `{value}`: {meaning}" for value, meaning in meanings.items())])


def constrained(**keywords: Any) -> Callable[[S], S]:
    """Add JSON Schema keywords to the schema of a serializer and its subclasses.

    Wrap `oneOf` and `anyOf` in `allOf`. Otherwise client generators see an untyped union, and drop the fields.
    """
    return extend_schema_serializer(extensions={_CONSTRAINTS: keywords})


class PeerOutcomeSerializer(serializers.Serializer[Any]):
    """The response or state of one peer, in a request that this vertex coordinates."""

    name = serializers.CharField(help_text="This vertex's name for the peer.")
    outcome = serializers.CharField(
        help_text=with_values(
            "What the peer did. The values from `checked` on don't occur for signatures.",
            ready="It is willing to take part.",
            approval="It is waiting for its operators to approve `decision_id`.",
            refused="It refused with `err_type`. `policy_validation_failed` may mean that its `callers` don't "
            "include this vertex.",
            silent="It has not responded through any relay.",
            failed="It started but didn't finish, possibly because of another party.",
            unreachable="It has not accepted this vertex's card, has suspended this vertex, or has been down for ten "
            "minutes.",
            clock="Its database clock is more than 15 minutes off this vertex's.",
            changing="It stayed one reshare ahead or behind until the request expired.",
            suspended="It is suspended at this vertex.",
            not_asked="It has not been invited.",
            unknown="No outcome was recorded, because this vertex failed.",
            checked="It has validated the request, but not yet asked its operators.",
            paused="It is stopped, or has paused the move.",
            rejected="Its operators rejected the request.",
            absent="The move goes ahead without it.",
            cancelled="It cancelled the request.",
            withdrawn="The request ended before it responded or decided.",
        )
    )
    err_type = serializers.CharField(required=False, help_text="The peer's error type, or the cause of the failure.")
    decision_id = serializers.UUIDField(required=False, help_text="ID of the decision that is pending at that peer.")
    until = serializers.DateTimeField(
        required=False,
        help_text="Deadline of that decision, if the peer is `ready` but must still declare its old backups destroyed.",
    )


class BackupsDecisionSerializer(serializers.Serializer[Any]):
    """The decision in which this vertex's operators state that the backups of a move's old shares are destroyed."""

    decision_id = serializers.UUIDField(help_text="ID of the decision.")
    until = serializers.DateTimeField(help_text="The deadline, after which this vertex no longer confirms the move.")


class ErrorSerializer(serializers.Serializer[Any]):
    """The response body of every failed request."""

    err_msg = serializers.CharField(help_text="Human-readable explanation. Don't parse it, because it may change.")
    err_type = serializers.ChoiceField(
        choices=sorted(ERROR_STATUS), help_text="Machine-readable error type. See docs/reference/errors.md."
    )
    err_code = serializers.CharField(  # not an enum, because generated clients would reject the codes of later releases
        required=False,
        help_text="Machine-readable cause, for some errors. Later releases may add codes, so ignore any that you don't "
        f"know. See docs/reference/errors.md for {', '.join(f'`{code}`' for code in ErrorCode)}.",
    )
    retry_key = serializers.CharField(
        required=False,
        help_text=with_values(
            "Which `Idempotency-Key` to use if you retry the request.",
            same="Keep the key, because a new one could carry out the request twice.",
            new="Choose a new key, because this one would only return the same error.",
        ),
    )
    decision_id = serializers.UUIDField(
        required=False,
        help_text="ID of the decision that the request is waiting for. Once it is approved, retry with the same "
        "`Idempotency-Key` unless the error asks for a new one.",
    )
    digests = serializers.ListField(
        child=serializers.CharField(),
        required=False,
        help_text="The hashes that may be signed already. For Ed25519 and BIP340, each message's SHA-256.",
    )
    peers = PeerOutcomeSerializer(
        many=True, required=False, help_text="What each peer did, if this vertex coordinated the request."
    )
    advice = serializers.CharField(
        required=False,
        help_text=with_values(
            "What to do about an Ethereum payment.",
            repeat="Retry with the same `Idempotency-Key` or nonce.",
            replace="Speed the payment up or cancel it.",
            check="Check on the chain whether the transaction with this nonce is your payment.",
            none="Nothing, because another transaction has used the nonce.",
        ),
    )
    errors = serializers.ListField(  # type: ignore[assignment]
        child=serializers.CharField(),
        required=False,
        help_text="The error type and message in Vault's format. Only on Transit routes.",
    )


@cache
def Text(name: str, description: str) -> serializers.Serializer[Any]:
    """Return the schema of a response with a single string field."""
    title = name.title().replace("_", "")
    return inline_serializer(f"{title}Answer", {name: serializers.CharField(help_text=description)})


class AcceptedAnswer(serializers.Serializer[Any]):
    """The operation has started."""

    operation_id = serializers.UUIDField(
        help_text="ID of the operation. Poll `GET /operations/{operation_id}` for its result."
    )


@cache
def Accepted() -> OpenApiResponse:
    """Return the schema of a 202 for an operation that has begun."""
    return OpenApiResponse(AcceptedAnswer, description="The operation has started (`Prefer: respond-async`)")


class WaitingAnswer(serializers.Serializer[Any]):
    """The change is proposed. It takes effect when a second operator approves it in the console."""

    decision_id = serializers.UUIDField(help_text="ID of the pending decision.")


@cache
def Waiting() -> OpenApiResponse:
    """Return the schema of a 202 for a change that is proposed."""
    return OpenApiResponse(WaitingAnswer, description="Proposed: a second operator must approve it")


PREFER = OpenApiParameter(
    "Prefer",
    str,
    OpenApiParameter.HEADER,
    description="Send `respond-async` to get 202 immediately, with a `Location` to poll. `wait=<seconds>` sets the "
    "timeout. To send both, separate them with a comma.",
)
IDEMPOTENCY_KEY = OpenApiParameter(
    "Idempotency-Key",
    {"type": "string", "pattern": "^[!-~]([ -~]{0,198}[!-~])?$"},
    OpenApiParameter.HEADER,
    description="A unique value that makes retries safe: the same key and body return the first response again, "
    "without secrets. Reusing the key with a different body is an error.",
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

    def get_examples(self) -> list[OpenApiExample]:
        """Return the route's example requests and responses."""
        return examples_for(self.method, self.path)

    def get_operation(self, *args: Any, **kwargs: Any) -> dict[str, Any] | None:
        """Return the operation with its path parameters, response headers and errors."""
        operation = super().get_operation(*args, **kwargs)
        if operation is None:
            return None
        for parameter in operation.get("parameters", ()):
            if parameter["in"] == "path" and "description" not in parameter:
                self._describe_path_parameter(parameter)
        for status, response in operation["responses"].items():
            response["headers"] = _headers(status)
            response["description"] = response["description"] or ("Accepted" if status == "202" else "Success")
        operation["responses"] |= self._error_responses()
        return operation

    def _describe_path_parameter(self, parameter: dict[str, Any]) -> None:
        name = parameter["name"]
        usual = {"type": "string", "format": "uuid"} if name.endswith("_id") else parameter["schema"]
        parameter["schema"] = dict(getattr(self.view, "path_schemas", {}).get(name, usual))
        parameter["description"] = parameter["schema"].pop("description", _PATH_IDS.get(name, ""))

    def _error_responses(self) -> dict[str, Any]:
        error = self.resolve_serializer(ErrorSerializer, "response").ref
        types = refusals(self.view, self.method)
        refused = sorted(name for name in types if ERROR_STATUS[name] == 400)
        answers = {"400": _refused(error, refused)}
        statuses = {str(ERROR_STATUS[name]) for name in types} | {"413"}
        if self.method != "GET":
            statuses.add("415")
        shared = {status: {"$ref": f"#/components/responses/{name}"} for status, (name, *_) in _SHARED.items()}
        answers |= {status: shared[status] for status in sorted(statuses & shared.keys())}
        if not getattr(self.view, "challenges", True):
            answers["401"] = _refused(error, ["access_denied"]) | {"description": _SHARED["401"][2]}
        return answers


def _headers(status: str) -> dict[str, Any]:
    names = (*_ALWAYS, _FURTHER[status]) if status in _FURTHER else _ALWAYS
    return {name: {"$ref": f"#/components/headers/{name}"} for name in names}


def _refused(error: dict[str, Any], types: list[str]) -> dict[str, Any]:
    schema = {
        "allOf": [
            error,
            {"type": "object", "properties": {"err_type": {"enum": types, "description": "The errors possible here."}}},
        ]
    }
    return {
        "headers": _headers("400"),
        "content": {"application/json": {"schema": schema}},
        "description": "The request failed. See `err_type` for the reason",
    }


def _finish_component(schema: dict[str, Any]) -> None:
    constraints = dict(schema.pop(_CONSTRAINTS, {}))
    for name, keywords in constraints.pop("properties", {}).items():
        schema["properties"][name] |= keywords
    schema |= constraints
    for field in schema.get("properties", {}).values():
        # openapi-typescript makes a field with a default required, and these defaults only mean "not set".
        if field.get("default") is False or field.get("default") == "":
            del field["default"]


def _needs_fields(body: dict[str, Any], schemas: dict[str, Any]) -> bool:
    """Return whether a request body has required fields or alternatives, so that it can't be left out."""
    schema = body["content"]["application/json"]["schema"]
    if "$ref" in schema:
        schema = schemas[schema["$ref"].rpartition("/")[2]]
    return bool(schema.keys() & {"required", "allOf", "oneOf"})


def complete(result: dict[str, Any], **_: Any) -> dict[str, Any]:
    """Add the shared parts and the possible results of operations to the document. drf-spectacular calls this last."""
    error = {"$ref": "#/components/schemas/Error"}
    components = result["components"]
    components["headers"] = {name: {"required": True, **header} for name, header in _HEADERS.items()}
    components["responses"] = {
        name: _refused(error, [err_type]) | {"headers": _headers(status), "description": text}
        for status, (name, err_type, text) in _SHARED.items()
    }
    for name, response in components["responses"].items():
        # Generators would otherwise create a separate class for each shared error of each route.
        content = response["content"]["application/json"]
        components["schemas"][f"{name}Error"] = content["schema"]
        content["schema"] = {"$ref": f"#/components/schemas/{name}Error"}
    for schema in components["schemas"].values():
        _finish_component(schema)
    results: dict[str, Any] = defaultdict(dict)
    for methods in result["paths"].values():
        for operation in methods.values():
            if "requestBody" in operation and _needs_fields(operation["requestBody"], components["schemas"]):
                operation["requestBody"]["required"] = True
            remembered = any(each.get("name") == "Idempotency-Key" for each in operation.get("parameters", ()))
            if (remembered and operation["tags"] != ["wallets"]) or "202" in operation["responses"]:
                schema = operation["responses"]["200"]["content"]["application/json"]["schema"]
                results[str(sorted(schema.items()))] = schema
    properties = components["schemas"].get("OperationAnswer", {"properties": {}})["properties"]
    for name, forms in (("result", [results[key] for key in sorted(results)]), ("error", [error])):
        if name in properties:
            properties[name] = {"anyOf": [*forms, {"type": "null"}], "description": properties[name]["description"]}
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
