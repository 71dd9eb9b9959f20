"""The generation of the OpenAPI document from the views' declarations (`vertex.openapi`).

It adds what all operations share: headers, common errors, tags and authentication schemes.
"""

import re
from collections import defaultdict
from typing import Any

from drf_spectacular.extensions import OpenApiAuthenticationExtension
from drf_spectacular.openapi import AutoSchema
from drf_spectacular.utils import (
    OpenApiExample,
)

from vertex.authority import decider_of
from vertex.error_types import ERROR_STATUS
from vertex.openapi import CONSTRAINTS, ErrorSerializer, refusals
from vertex.openapi_examples import examples_for

_HEADERS: dict[str, dict[str, Any]] = {
    "Cache-Control": {
        "description": "Responses must not be cached, because some GET routes create objects.",
        "schema": {"type": "string", "const": "no-store"},
    },
    "X-Request-Id": {
        "description": "The ID that you sent, or a generated one. It also appears in logs and events.",
        "schema": {"type": "string", "pattern": "^[A-Za-z0-9._-]{1,64}$"},
    },
    "Link": {
        "description": "The reshare that this request has started in its room, to follow with `GET`. An error has this "
        "header too if the reshare had begun.",
        "required": False,
        "schema": {"type": "string", "pattern": '^</reshares/[0-9a-f-]{36}>; rel="related"$'},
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
_WEBHOOK_HEADERS = {
    "webhook-id": "ID of the message, which is the same in each retry.",
    "webhook-timestamp": "When this attempt was sent, in Unix seconds.",
    "webhook-signature": "The HMAC-SHA256 signature. Verify it with a Standard Webhooks library.",
}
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
    "renewal": "peers",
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
            if getattr(self.view, "links_reshare", False):
                response["headers"]["Link"] = {"$ref": "#/components/headers/Link"}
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
    constraints = dict(schema.pop(CONSTRAINTS, {}))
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


def _finish_webhook(operation: dict[str, Any]) -> None:
    operation["parameters"] = [
        {"in": "header", "name": name, "required": True, "schema": {"type": "string"}, "description": text}
        for name, text in _WEBHOOK_HEADERS.items()
    ]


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
    for webhook in result["webhooks"].values():
        _finish_webhook(webhook["post"])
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
