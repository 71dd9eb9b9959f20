"""Seeded property tests: a generated rule or policy is refused, or stored with the meaning that it has."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from django.db import transaction
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from audit.models import Event
from keys.models import KeyShare, Policy, Rule
from keys.policies import editing, received_rules
from keys.policies.content import decode_rules, encode_rules
from tests.api import Api
from tests.keys.policies.written import CHECKSUMMED, accepted, new_rule, post

pytestmark = pytest.mark.long

VALID: dict[str, dict[str, Any]] = {
    "allowed_actions": {"actions": ["sign", "refresh"]},
    "hash_algorithms": {"algorithms": ["keccak256"]},
    "message_prefix": {"prefixes": ["0x00ff"]},
    "ethereum": {
        "chain_ids": [1],
        "recipients": [CHECKSUMMED],
        "max_value": "10",
        "max_fee": "1",
        "calldata": True,
        "max_value_per_day": "20",
    },
    "time_window": {"weekdays": ["monday"], "begin": "22:00", "end": "06:00", "timezone": "Europe/Berlin"},
    "rate": {"calls": 1, "seconds": 60, "actions": ["sign"]},
    "operator_approval": {"above": "5", "actions": ["sign"]},
}
DAYS = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"]
DEFAULTS: dict[str, dict[str, Any]] = {
    "ethereum": {"contract_creation": False, "calldata": False},
    "time_window": {"weekdays": DAYS, "begin": "00:00", "end": "24:00", "timezone": "UTC"},
}
HARMLESS = "description"
TEXTS = st.sampled_from(["", "\0", "\ud800", "a\udfff", "\\u0000", "false", "0", "1e3", "-1", "٣"]) | st.text(
    max_size=4
)
ANY_JSON = st.recursive(
    st.none() | st.booleans() | st.integers(-1, 2**64) | st.floats() | TEXTS,
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(TEXTS, inner, max_size=2),
    max_leaves=3,
)
SEEDED = settings(derandomize=True, database=None, deadline=None, suppress_health_check=list(HealthCheck))


def retyped(value: Any) -> st.SearchStrategy[Any]:
    """Return the ways in which people mistype a value."""
    forms: list[Any] = [None, "", [], 0, [value], json.dumps(value)]
    if isinstance(value, list) and value:
        forms += [value * 2, value[0], dict.fromkeys(map(str, value), False)]
        return st.sampled_from(forms) | retyped(value[0]).map(lambda item: [item])
    if isinstance(value, str):
        forms += [value.upper(), value.title(), f" {value}\n", value[:-1] + "e", value + "\0", value + "\ud800"]
    elif isinstance(value, int):
        forms += [not value, int(value), float(value)]
    return st.sampled_from(forms) | ANY_JSON


@st.composite
def mutated(draw: st.DrawFn, valid: dict[str, Any]) -> dict[str, Any]:
    """Return a body with one change: a field is mistyped, renamed, moved out of `parameters`, left out or added."""
    body: dict[str, Any] = json.loads(json.dumps(valid))
    place = draw(st.sampled_from([body, *[body.get("parameters", body)] * 3]))
    name = draw(st.sampled_from(sorted(place)))
    change = draw(st.sampled_from(["mistype"] * 4 + ["rename", "move", "omit", "add"]))
    if change == "mistype":
        place[name] = draw(retyped(place[name]))
    elif change == "rename":
        names = [name.upper(), name.title().replace("_", ""), name + "s", name[:-1], name + " ", name + "\0"]
        place[draw(st.sampled_from(names))] = place.pop(name)
    elif change == "move":
        body[name] = place.pop(name)
    elif change == "omit":
        del place[name]
    else:
        place[HARMLESS] = draw(TEXTS)
    return body


def word(text: Any) -> str:
    assert isinstance(text, str)
    return text.strip().lower()


def items(listed: Any) -> list[Any]:
    assert isinstance(listed, list)
    return listed


def meaning(name: str, value: Any) -> Any:
    """Return what a parameter means by the documentation. Fail if it means nothing."""
    if name in ("actions", "algorithms", "weekdays"):
        assert value
        return list(map(word, items(value)))
    if name in ("prefixes", "recipients"):
        digits = [word(each).removeprefix("0x") for each in items(value)]
        assert digits
        assert all(re.fullmatch("([0-9a-f]{2})+", each) for each in digits)
        for each in value if name == "recipients" else ():
            typed = each.strip()[-40:]
            assert typed in (CHECKSUMMED[2:], typed.lower(), typed.upper())
        return digits
    if name in ("max_value", "max_value_per_day", "max_fee", "above"):
        assert re.fullmatch("[0-9]+", word(value))
        return str(int(value))
    if name in ("chain_ids", "calls", "seconds"):
        assert all(type(each) is int and each > 0 for each in (items(value) if name == "chain_ids" else [value]))
        return value
    if name in ("begin", "end"):
        assert re.fullmatch("[0-2][0-9]:[0-5][0-9]", word(value))
        return word(value)
    if name == "timezone":
        return {"europe/berlin": "Europe/Berlin"}[word(value)]
    assert (name, type(value)) == ("calldata", bool)
    return value


@contextmanager
def undone() -> Iterator[None]:
    with transaction.atomic():
        yield
        transaction.set_rollback(True)


def assert_usable(admin: Api, key: KeyShare, policy: Policy) -> None:
    """Assert that a policy is logged and can be attached, and that a joining party can attach what it receives."""
    accepted(admin, "attach-policy-to-key", policy_id=str(policy.id), key_id=str(key.id))
    rules = [(rule.kind, rule.parameters) for rule in policy.rules.all()]
    logged = Event.objects.get(action="policy.created", subject=str(policy.id)).data
    assert [(rule["kind"], rule["parameters"]) for rule in logged["rules"]] == rules
    received = decode_rules([("a", encode_rules(KeyShare.objects.get()))], KeyShare(user=key.user))
    assert bool(received) == bool(rules)
    if received:
        KeyShare.objects.update(policy=None, received_policies=received)
        attached = received_rules.received_rules_attach(key_id=key.id, actor="admin")
        assert [(rule.kind, rule.parameters) for rule in attached.rules.all()] == rules


def test_generated_rule_is_refused_or_keeps_its_meaning(admin: Api, key: KeyShare) -> None:
    statuses = []
    valid = [{"name": "r", "kind": kind, "parameters": parameters} for kind, parameters in VALID.items()]

    @settings(SEEDED, max_examples=250)
    @given(st.one_of(*map(mutated, valid), ANY_JSON))
    def check(body: Any) -> None:
        with undone():
            status, answer = post(admin, "add-built-in-rule", body)
            statuses.append(status)
            assert (status, Rule.objects.count()) in ((200, 1), (400, 0)), answer
            if status == 200:
                assert body.keys() <= {"name", "kind", "parameters", HARMLESS}, "a field was dropped"
                rule, kind = Rule.objects.get(), word(body["kind"])
                meant = {name: meaning(name, value) for name, value in body.get("parameters", {}).items()}
                assert (rule.name, rule.kind) == (body["name"].strip(), kind)
                assert json.dumps(rule.parameters, sort_keys=True) == json.dumps(
                    DEFAULTS.get(kind, {}) | meant, sort_keys=True
                )
                assert_usable(admin, key, editing.policy_create(name="p", rules=[rule.id], actor="admin"))

    check()
    assert min(statuses.count(200), statuses.count(400)) > 25


def test_generated_policy_is_refused_or_keeps_its_meaning(admin: Api, key: KeyShare) -> None:
    statuses = []
    rule = new_rule(admin, "rate", **VALID["rate"])

    @settings(SEEDED, max_examples=100)
    @given(mutated({"name": "p", "rules": [rule], "allows": ["backup"], "confirms_deletion": True}) | ANY_JSON)
    def check(body: Any) -> None:
        with undone():
            status, answer = post(admin, "create-policy", body)
            statuses.append(status)
            assert (status, Policy.objects.count()) in ((200, 1), (400, 0)), answer
            if status == 200:
                assert body.keys() <= {"name", "rules", "allows", "confirms_deletion", HARMLESS}, "a field was dropped"
                policy = Policy.objects.get()
                given = {name: value for name, value in body.items() if value is not None}  # null can't omit `rules`
                assert policy.name == body["name"].strip()
                assert {str(each.id) for each in policy.rules.all()} == set(map(word, items(body.get("rules", []))))
                assert set(policy.allows) == set(map(word, items(given.get("allows", []))))
                assert policy.confirms_deletion is given.get("confirms_deletion", False)
                assert_usable(admin, key, policy)

    check()
    assert min(statuses.count(200), statuses.count(400)) > 10
