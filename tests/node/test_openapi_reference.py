"""Tests of the OpenAPI document as the API reference: its descriptions, examples and defaults."""

import ast
import re
from pathlib import Path
from typing import get_args
from urllib.parse import urlencode

import jsonschema_rs
import pytest
from drf_spectacular.openapi import AutoSchema
from rest_framework.fields import empty

from audit.models import Holding
from keys.views.request_check import declared
from reshare.ledger.survival import Condition
from tests import contract
from transactions.effects import Kind
from vertex import openapi_document
from vertex.openapi_examples import EXAMPLES
from wallets.ethereum.payments.states import STATES
from wallets.models.history import OUTCOMES

STATE_FIELDS = {"state", "reshare_state", "stage", "step", "role", "position", "old_share", "erasure_cause", "alarms"}


def nodes(node, place=""):
    """Yield every object in a part of the document, with its place."""
    if isinstance(node, dict):
        yield place, node
    if isinstance(node, dict | list):
        for name, child in node.items() if isinstance(node, dict) else enumerate(node):
            yield from nodes(child, f"{place}/{name}")


def properties():
    for place, node in nodes(contract.strict_document()):
        for name, schema in node.get("properties", {}).items():
            yield place, name, schema


def operations():
    """Yield each route, its operation in the document, and its serializers."""
    for path, pattern in contract.routes():
        for method, operation in contract.strict_document()["paths"].get(path, {}).items():
            yield f"{method.upper()} {path}", operation, declared(pattern.callback.view_class, method.upper())


def examples(message):
    content = message.get("content", {}).get("application/json", {})
    return [(content["schema"], example["value"]) for example in content.get("examples", {}).values()]


def errors(schema, value):
    whole = schema | {"components": contract.strict_document()["components"]}
    validator = jsonschema_rs.Draft202012Validator(whole, validate_formats=True)
    return [error.message for error in validator.iter_errors(value)]


def test_every_property_has_a_description():
    assert [(place, name) for place, name, schema in properties() if not schema.get("description")] == []


def test_every_parameter_has_a_description():
    parameters = [(route, each) for route, operation, _ in operations() for each in operation.get("parameters", ())]
    assert [(route, each["name"]) for route, each in parameters if not each.get("description")] == []


def test_every_value_of_a_state_is_explained():
    unexplained = [
        (place, name, value)
        for place, name, schema in properties()
        if name in STATE_FIELDS
        for _, part in nodes(schema)
        for value in contract.dereferenced(part).get("enum", ())
        if f"`{value}`" not in schema.get("description", "")
    ]
    assert unexplained == []


@pytest.mark.parametrize(
    ("component", "field", "values"),
    [
        ("EffectAnswer", "kind", get_args(Kind)),
        ("HoldingAnswer", "kind", Holding.Kind.values),
        ("PaymentRecordAnswer", "outcome", OUTCOMES),
        ("SurvivalAnswer", "condition", Condition),
        ("WalletPaymentAnswer", "state", STATES),
    ],
)
def test_string_fields_list_the_values_of_the_code(component, field, values):
    description = contract.strict_document()["components"]["schemas"][component]["properties"][field]["description"]
    assert set(re.findall(r"^\* `(\w+)`", description, re.MULTILINE)) == set(values)


def test_pages_that_descriptions_refer_to_exist():
    pages = set(re.findall(r"docs/[\w/-]+\.md", str(contract.strict_document())))
    assert [page for page in pages if not Path(page).exists()] == []


def test_every_example_is_published_and_fits_its_schema():
    published = set()
    for route, operation, _ in operations():
        for message in (operation.get("requestBody", {}), *operation["responses"].values()):
            for schema, value in examples(message):
                assert errors(schema, value) == [], route
                published |= {route, re.sub("ecdsa|ed25519|bip340", "{scheme}", route)}
    assert EXAMPLES.keys() <= published


def test_example_requests_are_valid_and_have_no_ignored_fields():
    for route, operation, serializers in operations():
        for _, body in examples(operation.get("requestBody", {})) if serializers.body is not None else ():
            assert serializers.body.run_validation(body), route
            assert body.keys() <= serializers.body.fields.keys(), route


def test_example_rule_can_be_created(admin, db):
    route = "POST /admin/policies/add-built-in-rule"
    assert admin.call(route, EXAMPLES[route][0].request).status_code == 200


def test_every_field_accepts_its_own_default():
    for route, _, serializers in operations():
        for serializer in filter(None, (serializers.body, serializers.query)):
            for name, field in serializer.fields.items():
                if field.default is not empty:
                    assert field.run_validation(field.get_default()) == field.get_default(), (route, name)


def test_sending_the_documented_query_defaults_changes_nothing(admin, db):
    tried = []
    for route, operation, _ in operations():
        parameters = operation.get("parameters", ())
        defaults = {each["name"]: each["schema"]["default"] for each in parameters if "default" in each["schema"]}
        if defaults and not any(each.get("required") for each in parameters):
            assert admin.call(f"{route}?{urlencode(defaults)}").json() == admin.call(route).json(), route
            tried.append(route)
    assert "GET /audit/events" in tried


def test_schemas_avoid_forms_that_client_generators_mistranslate():
    for place, schema in nodes(contract.strict_document()):
        kinds = schema["type"] if isinstance(schema.get("type"), list) else [schema.get("type")]
        if "properties" in schema:
            assert not schema.keys() & {"oneOf", "anyOf"}, place
        if "object" in kinds:
            assert schema.keys() & {"properties", "additionalProperties", "maxProperties"}, place
        if "array" in kinds:
            assert "items" in schema, place


def test_schema_class_uses_no_private_method_of_drf_spectacular():
    tree = ast.parse(Path(openapi_document.__file__).read_text())
    names = {node.attr for node in ast.walk(tree) if isinstance(node, ast.Attribute)} | set(
        vars(openapi_document.ContractSchema)
    )
    assert [name for name in names if re.match("_[a-z]", name) and hasattr(AutoSchema, name)] == []
