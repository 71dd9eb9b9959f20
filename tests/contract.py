"""A check that compares every API answer of a test with the OpenAPI document: status, headers, body and error type.

It refuses unknown fields in answers, although the document allows them.
"""

import json
import re
from collections.abc import Iterator
from functools import cache
from typing import Any
from urllib.parse import unquote

import jsonschema_rs
from django.urls import Resolver404, URLPattern, URLResolver, get_resolver, resolve

from node.openapi_views import document


@cache
def strict_document() -> dict[str, Any]:
    """Return the OpenAPI document, changed so that answers may not have unknown fields."""
    made: dict[str, Any] = json.loads(document())
    for name, schema in made["components"]["schemas"].items():
        if not name.endswith("Request") and "properties" in schema:
            schema.setdefault("additionalProperties", False)
    return made


def routes() -> Iterator[tuple[str, URLPattern]]:
    """Yield every route of the API, with its path in the form of the OpenAPI document."""

    def below(resolver: URLResolver, prefix: str) -> Iterator[tuple[str, URLPattern]]:
        for each in resolver.url_patterns:
            path = prefix + str(each.pattern)
            if isinstance(each, URLPattern):
                yield template_of(path), each
            elif not path.startswith("console/"):
                yield from below(each, path)

    return below(get_resolver(), "")


def template_of(route: str) -> str:
    """Convert the path of a Django route to the form of the OpenAPI document: `<uuid:name>` becomes `{name}`."""
    return "/" + re.sub(r"<(?:\w+:)?(\w+)>", r"{\1}", route)


def operation_at(method: str, path: str) -> tuple[str, dict[str, Any]] | None:
    """Return the OpenAPI document's path template and operation for a request. Return None if the document does not
    describe this path and method.
    """
    try:
        template = template_of(resolve("/" + unquote(path).strip("/")).route)
    except Resolver404:
        return None
    operation = strict_document()["paths"].get(template, {}).get(method.lower())
    return (template, operation) if operation is not None else None


@cache
def _validator(path: str, method: str, status: str, media_type: str) -> Any:
    answer = dereferenced(strict_document()["paths"][path][method]["responses"][status])
    schema = answer["content"][media_type]["schema"]
    return jsonschema_rs.Draft202012Validator({**schema, "components": strict_document()["components"]})


def dereferenced(part: dict[str, Any]) -> dict[str, Any]:
    """Return the part of the OpenAPI document to which a `$ref` refers. Return any other part unchanged."""
    if "$ref" not in part:
        return part
    found: Any = strict_document()
    for step in part["$ref"].removeprefix("#/").split("/"):
        found = found[step]
    return dict(found)


def check(method: str, path: str, response: Any) -> None:
    """Fail if the OpenAPI document does not allow this answer to the request. Ignore requests to paths that the
    document does not describe.
    """
    found = operation_at(method, path.partition("?")[0])
    if found is None:
        return
    template, operation = found
    content = response.getvalue()
    if response.streaming:
        response.streaming_content = [content]
    where = f"{method} {template}: {response.status_code} {content[:300]!r}"
    assert str(response.status_code) in operation["responses"], f"undocumented status: {where}"
    answer = dereferenced(operation["responses"][str(response.status_code)])
    for name, header in answer["headers"].items():
        if name not in response.headers and not dereferenced(header)["required"]:
            continue
        validator = jsonschema_rs.Draft202012Validator(dereferenced(header)["schema"])
        assert validator.is_valid(response.headers.get(name)), f"{name}: {response.headers.get(name)!r}: {where}"
    media_type = response.headers["Content-Type"].partition(";")[0]
    assert media_type in answer["content"], f"undocumented type {media_type}: {where}"
    body = json.loads(content) if media_type.endswith("json") else content.decode()
    validator = _validator(template, method.lower(), str(response.status_code), media_type)
    errors = [f"{'/'.join(map(str, error.instance_path))}: {error.message}" for error in validator.iter_errors(body)]
    assert not errors, f"{where}: {errors[:3]}"


def webhook_data(payload: str) -> dict[str, Any]:
    """Return the `data` of a webhook's message. Fail if the OpenAPI document does not allow the message."""
    message = json.loads(payload)
    body = strict_document()["webhooks"][message["type"]]["post"]["requestBody"]
    schema = {**body["content"]["application/json"]["schema"], "components": strict_document()["components"]}
    errors = [error.message for error in jsonschema_rs.Draft202012Validator(schema).iter_errors(message)]
    assert not errors, f"{payload}: {errors[:3]}"
    return dict(message["data"])
