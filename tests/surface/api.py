"""The surface of the HTTP APIs: a vertex's from its OpenAPI document, the relay's from its code."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.surface.entries import REQUIRES, Line

Json = dict[str, Any]


def vertex_api(checkout: Path) -> Iterator[Line]:
    """Yield the schemas' names, the routes with their parameters, fields and enum values, and the error types."""
    document = Document(json.loads((checkout / "docs" / "openapi.json").read_text()))
    for name in document.whole["components"]["schemas"]:  # generated clients use these as class names
        yield f"component {name}", ["schema"]
    for path, methods in document.whole["paths"].items():
        for method, operation in methods.items():
            yield path, [method.upper()]
            yield from document.request(f"{path} {method.upper()}", operation)
            yield from document.answers(f"{path} {method.upper()}", operation)


class Document:
    """An OpenAPI document. Its references are resolved, so that each field is listed under the routes that have it."""

    def __init__(self, whole: Json) -> None:
        self.whole = whole

    def resolve(self, node: Json) -> Json:
        while "$ref" in node:
            _, _, kind, name = node["$ref"].split("/")
            node = self.whole["components"][kind][name]
        return node

    def variants(self, schema: Json) -> Iterator[Json]:
        """Yield a schema, and all schemas that it combines."""
        schema = self.resolve(schema)
        yield schema
        for word in ("allOf", "anyOf", "oneOf"):
            for part in schema.get(word, ()):
                yield from self.variants(part)

    def request(self, route: str, operation: Json) -> Iterator[Line]:
        parameters = [self.resolve(each) for each in operation.get("parameters", ())]
        named = {f"{each['in']}.{each['name']}": each for each in parameters if each["in"] != "path"}
        yield f"{route} parameters", named
        for name, parameter in named.items():
            yield from self.fields(f"{route} {name}", parameter["schema"])
        required = {name for name, parameter in named.items() if parameter.get("required")}
        for content in operation.get("requestBody", {}).get("content", {}).values():
            yield from self.fields(f"{route} request", content["schema"], nested_requirements=True)
            schema = self.resolve(content["schema"])
            schema = schema | schema.get("allOf", [{}])[0] | {"allOf": schema.get("allOf", [])[1:]}
            first, *further = schema.get("anyOf", [{}])  # a further way to make a call requires nothing of the first
            required |= self.required(schema | {"anyOf": [first]})
            for number, way in enumerate(further, 2):
                yield f"{route} way {number}{REQUIRES}", self.required(schema | {"anyOf": [way]})
        yield route + REQUIRES, required

    def answers(self, route: str, operation: Json) -> Iterator[Line]:
        for status, response in operation["responses"].items():
            response = self.resolve(response)
            schemas = [content["schema"] for content in response.get("content", {}).values()]
            yield "headers of answers", response.get("headers", ())
            if status < "400":
                yield f"{route} statuses", [status]
            for schema in schemas:
                # Errors are listed for the whole API, because no program breaks if one route stops failing.
                yield from self.fields(f"{route} {status}" if status < "400" else "errors", schema)

    def required(self, schema: Json) -> set[str]:
        return {name for variant in self.variants(schema) for name in variant.get("required", ())}

    def fields(self, subject: str, schema: Json, nested_requirements: bool = False) -> Iterator[Line]:
        """Yield the fields of a schema as `name(type)` and its enum values, then those of the schemas within."""
        for variant in self.variants(schema):
            yield subject, [json.dumps(value).replace(" ", "␣") for value in variant.get("enum", ())]
            within = {f"{subject}.{name}": each for name, each in variant.get("properties", {}).items()}
            for name, each in variant.get("properties", {}).items():
                yield subject, [f"{name}({kind})" for kind in self.types(each)] or [name]
            for word, mark in (("items", "[]"), ("additionalProperties", ".*")):
                if isinstance(variant.get(word), dict):
                    within[subject + mark] = variant[word]
            for name, each in within.items():
                yield from self.fields(name, each, nested_requirements)
                if nested_requirements and any("properties" in part for part in self.variants(each)):
                    yield name + REQUIRES, self.required(each)

    def types(self, schema: Json) -> set[str]:
        named = (variant.get("type", []) for variant in self.variants(schema))
        return {kind for each in named for kind in ([each] if isinstance(each, str) else each)} - {"null"}


def relay_api(checkout: Path) -> Iterator[Line]:
    """Yield the relay's routes, its error types, and the fields of its requests and answers."""
    from msgspec import Struct, structs

    from relay import errors, routes, wire

    for pattern, handlers in routes._ROUTES:
        path = pattern.pattern.replace(f"({wire.ROOM.pattern})", "{room}").replace(f"({wire.INBOX.pattern})", "{inbox}")
        yield path, handlers
    for path in re.findall(r'path == "(/[^"]+)"', (checkout / "relay" / "asgi.py").read_text()):
        yield path, ["GET"]
    for err_type, (status, _) in errors.ERRORS.items():
        yield f"errors {status}", [err_type]
    for name, kind in vars(wire).items():
        if isinstance(kind, type) and issubclass(kind, Struct) and kind is not Struct:
            fields = structs.fields(kind)
            in_array = kind.__struct_config__.array_like
            yield name, [f"{n}:{each.name}" if in_array else each.encode_name for n, each in enumerate(fields, 1)]
            yield name + REQUIRES, [each.name for each in fields if each.required]
