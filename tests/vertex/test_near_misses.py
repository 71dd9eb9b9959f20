"""Tests of misspelt and misplaced fields. They find all requests in the URL configuration, also future ones."""

import re
from functools import cache
from uuid import uuid4

import pytest
from django.urls import URLPattern, get_resolver
from rest_framework import serializers

from keys.policies.builtin import KINDS
from keys.serializers.policies import EvaluatedSignSerializer
from keys.validation.fields import StrictChoiceField, StrictDictField, StrictListField
from keys.validation.synonyms import SYNONYMS
from keys.validation.unknown_fields import RequestSerializer
from keys.views.base import ApiView
from keys.views.request_check import declared
from vertex.auth import IsUser
from vertex.errors import as_api_error

pytestmark = pytest.mark.long

# Each way to mistype a name. One letter makes another word of a name of three letters, so these have no slips.
# Nor does a name of two letters have a further one.
SPELLINGS = {
    "camel case": lambda name: re.sub("_(.)", lambda found: found[1].upper(), name),
    "capitals": str.upper,
    "first capital": str.capitalize,
    "hyphens": lambda name: name.replace("_", "-"),
    "spaces": lambda name: name.replace("_", " "),
    "no separators": lambda name: name.replace("_", ""),
    "trailing space": lambda name: f"{name} ",
    "leading space": lambda name: f" {name}",
    "byte-order mark": lambda name: f"\ufeff{name}",
    "zero-width space": lambda name: f"{name}\u200b",
    "full width": lambda name: chr(ord(name[0]) + 0xFEE0) + name[1:],
    "brackets": lambda name: f"{name}[]",
    "doubled letter": lambda name: name[:2] + name[1:] if len(name) > 2 else name,
    "plural or singular": lambda name: name[:-1] if name[3:].endswith("s") else name + "s" * (len(name) > 2),
    "dropped letter": lambda name: name[:1] + name[2:] if len(name) > 3 else name,
    "swapped letters": lambda name: name[0] + name[2] + name[1] + name[3:] if len(name) > 3 else name,
    "wrong letter": lambda name: f"{name[0]}q{name[2:]}" if len(name) > 3 else name,
}
HARMLESS = {
    "comment": "payroll",
    "note": "payroll",
    "description": "payroll",
    "trace_id": "7",
    "request_id": "3f2b8c1e-6a4d-4e0b-9c7a-5d1e2f3a4b5c",
    "client_version": "1.2",
    "client_name": "shop",
    "policy_description": "payroll",
    "file_path": "invoices/7.json",
    "input_index": 1,
    "simulation_id": 7,
    "tx_hash": "ab",
    "ticket": "OPS-7",
    "tags": ["payroll"],
    "correlationId": "7",
    "id": 7,
    "timestamp": 1700000000,
    "client": {"version": "1.2"},
    "vertex": "0",
    "scheme": "ecdsa",
    "dry_run": False,
    "metadata": {"name": "invoice", "reason": "rent", "derivation_path": [0], "rules": [], "limit": 1, "approve": 0},
}


@cache
def operations():
    """Return the method, a path, the view and the declarations of each operation of the API."""
    return [
        (method, re.sub("<[^>]*>", str(uuid4()), f"/{url.pattern}"), view, declared(view, method))
        for url in get_resolver().url_patterns
        if isinstance(url, URLPattern) and issubclass(view := getattr(url.callback, "cls", object), ApiView)
        for method in ("GET", "POST", "DELETE")
        if hasattr(view, method.lower())
    ]


def with_nested(serializer):
    yield serializer
    if hasattr(serializer, "by_names"):
        yield from (*with_nested(serializer.with_rooms()), *with_nested(serializer.by_names()))
    for field in serializer.fields.values():
        if isinstance(child := getattr(field, "child", field), serializers.Serializer):
            yield from with_nested(child)


@cache
def all_serializers():
    """Return one of each serializer that an operation declares, of those inside them, and of rules' parameters."""
    outer = [EvaluatedSignSerializer(), *(kind.Parameters() for kind in KINDS.values())]
    outer += [each for *_, wanted in operations() for each in (wanted.body, wanted.query) if each is not None]
    return list({type(each): each for serializer in outer for each in with_nested(serializer)}.values())


def refusal(serializer, data):
    try:
        serializer.run_validation(data)
    except serializers.ValidationError as error:
        return as_api_error(error).message
    return None


def test_introspection_finds_bodies_queries_and_nested_objects():
    found = {type(each).__name__ for each in all_serializers()}
    assert {"EcdsaSignSerializer", "EventsSerializer", "Bip340BatchItem", "ReceivedRuleSerializer"} <= found


def test_every_request_has_the_strict_base_and_strict_fields():
    strict = {
        serializers.ListField: StrictListField,
        serializers.DictField: StrictDictField,
        serializers.ChoiceField: StrictChoiceField,
    }
    lax = (serializers.IntegerField, serializers.BooleanField, serializers.UUIDField, serializers.FloatField)
    for serializer in all_serializers():
        assert isinstance(serializer, RequestSerializer), serializer
        for name, field in serializer.fields.items():
            for each in (field, getattr(field, "child", None)):
                assert all(isinstance(each, strict[kind]) for kind in strict if isinstance(each, kind)), name
                assert type(each) not in lax, name


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_near_miss_of_every_field_is_refused_with_the_right_name(spelling):
    for serializer in all_serializers():
        for name in serializer.fields:
            typed = SPELLINGS[spelling](name)
            if typed not in serializer.fields and typed not in serializer.harmless:
                assert refusal(serializer, {typed: "1"}) == f"{typed}: Unknown field. Its name is `{name}`."
                assert f"`{name}`" in refusal(serializer, {name: "1", typed: "2"})


def test_synonym_of_every_field_is_refused_with_the_right_name():
    for serializer in all_serializers():
        for name in serializer.fields:
            for typed in set(SYNONYMS.get(name, "").split()) - serializer.fields.keys():
                assert "Its name is `" in refusal(serializer, {typed: "1"}), (serializer, typed)


def test_every_field_in_a_wrapper_is_refused():
    for serializer in all_serializers():
        for name in serializer.fields:
            for wrapped in ({"data": {name: "1"}}, {"data": {"attributes": {name: "1"}}}, {"items": [{name: "1"}]}):
                assert f"contains `{name}`" in refusal(serializer, wrapped)


def test_every_field_at_the_wrong_level_is_refused():
    pairs = [
        (outer, name, child)
        for outer in all_serializers()
        for name, field in outer.fields.items()
        if isinstance(child := getattr(field, "child", None), serializers.Serializer)
        and not hasattr(outer, "by_names")  # each of its ways is tested
    ]
    assert pairs
    for outer, name, inner in pairs:
        for field in inner.fields.keys() - outer.fields.keys() - set(outer.harmless):
            assert refusal(outer, {name: [{}], field: "1"}).startswith(f"{field}: "), (outer, field)
        for field in outer.fields.keys() - inner.fields.keys():
            assert f"{name}.0.{field}: " in refusal(outer, {name: [{field: "1"}]}), (outer, field)


def test_harmless_fields_change_nothing_except_in_parameters_of_rules():
    for serializer in (each for each in all_serializers() if not each.closed):
        for data in ({}, dict.fromkeys(serializer.fields, "1")):
            assert refusal(serializer, HARMLESS | data) == refusal(serializer, data), serializer


def test_every_list_checks_its_type_and_length_first_and_lists_few_errors():
    for serializer in all_serializers():
        for name, field in serializer.fields.items():
            if isinstance(field, serializers.ListField):
                for other in ({"export": False}, "export", 1, True):
                    assert "must be a JSON list" in refusal(field, other), name
                assert refusal(field, [None] * 100_000) == f"The list may have at most {field.max_length} items."
                assert refusal(field, [None] * field.max_length).count(";") <= 10


def test_every_route_refuses_a_near_miss_and_a_field_in_the_wrong_part(alice, admin):
    for method, path, view, wanted in operations():
        if (serializer := wanted.body or wanted.query) is None or path.startswith(("/ed25519", "/bip340")):
            continue
        if path.endswith("/approle/login"):  # its body has the API key, so these bodies are refused as strangers'
            continue
        caller = alice if IsUser in view.permission_classes else admin
        name = next(iter(serializer.fields))

        def answer(query=None, body=None, caller=caller, route=f"{method} {path}"):
            return caller.call(f"{route}?{query}=1" if query else route, {body: "1"} if body else None).json()

        typed = answer(body=name.upper()) if wanted.body else answer(query=name.upper())
        # Some routes first look for the object in their path.
        unknown = typed["err_type"] in ("not_found", "key_id_not_exists") and re.search("[0-9a-f]{12}", path)
        assert unknown or f"Its name is `{name}`" in typed["err_msg"], path
        if method == "GET":
            assert answer(body=name)["err_msg"] == f"{name}: Send `{name}` in the query.", path
        elif method == "POST":
            assert answer(query=name)["err_msg"] == f"{name}: Send `{name}` in the JSON body.", path


@pytest.mark.django_db
def test_every_vote_refuses_a_field_that_says_the_opposite(admin):
    yes = ({"approve": True}, {"decision": "Approve"}, {"rejected": False})
    no = ({"approve": False}, {"approved": "false"}, {"decision": "reject"}, {"deny": 1}, {"data": {"vote": "no"}})
    votes = [path for _, path, _, wanted in operations() if wanted.body and "statement_hash" in wanted.body.fields]
    assert len(votes) > 10
    for path in votes:
        same, opposite = (no, yes) if path.endswith(("reject", "deny", "abort")) else (yes, no)
        for body in opposite:
            assert "contradicts" in admin.call(f"POST {path}", body).content.decode(), (path, body)
        agreeing = {name: value for each in same for name, value in each.items()}
        assert "contradicts" not in admin.call(f"POST {path}", HARMLESS | agreeing).content.decode(), path
    assert "contradicts" in admin.call(f"POST /decisions/{uuid4()}/approve?approve=false").json()["err_msg"]
