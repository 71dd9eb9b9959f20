"""Tests of the console's forms for new rules and policies."""

import re
from html import unescape
from typing import Any

import pytest
from django.test import Client
from pytest_django import Settings

from audit.models import Event
from console.toolkit.forms.policy import OFFERED
from console.toolkit.forms.rules import RULE_FORMS
from keys.models import Policy, Rule
from tests.audit.console import client_of
from tests.console.pages import url, visible
from tests.console.test_rule_sentences import ADDRESS, SERVER
from tests.keys.callers import LISTED, TWO_OF_THREE
from tests.keys.policed import UUID, rule
from tests.keys.policies.called import new_peers

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]
Fields = dict[str, Any]
SIGN = {"actions": ["sign"]}
LIMITS = {"max_value": "0.1", "max_value_per_day": "0.66", "max_fee": "0.01"}
# For each kind: what an operator types, and the parameters that are stored.
TYPED: dict[str, tuple[Fields, Fields]] = {
    "ethereum": (
        {
            "chains": ["1"],
            "chain_ids": "777\r\n1",
            "to": "listed",
            "recipients": f" {ADDRESS},\r\n{'ab' * 20}",
            **LIMITS,
        },
        {"chain_ids": [1, 777], "recipients": [ADDRESS[2:].lower(), "ab" * 20]}
        | {
            "max_value": str(10**17),
            "max_value_per_day": str(66 * 10**16),
            "max_fee": str(10**16),
            "calldata": False,
            "contract_creation": False,
        },
    ),
    "operator_approval": ({**SIGN, "above": ""}, SIGN),
    "rate": ({"calls": "5", "seconds": "2", "unit": "hour", **SIGN}, {"calls": 5, "seconds": 7200, **SIGN}),
    "time_window": (
        {"weekdays": ["monday"], "begin": "09:00", "end": "17:30", "timezone": "europe/berlin", **SIGN},
        {"weekdays": ["monday"], "begin": "09:00", "end": "17:30", "timezone": "Europe/Berlin", **SIGN},
    ),
    "allowed_actions": (SIGN, SIGN),
    "signed_by": (
        {"keys": "\r\n".join(f"{key['name']}:\r\n{key['public_key']}" for key in LISTED), "required": "2"},
        TWO_OF_THREE,
    ),
    "message_prefix": ({"prefixes": "0xDEAD\r\n\r\n00"}, {"prefixes": ["dead", "00"]}),
    "hash_algorithms": ({"algorithms": ["sha256"]}, {"algorithms": ["sha256"]}),
    "external": (
        SERVER | {"pubkey": SERVER["pubkey"].replace("\n", "\r\n")},
        SERVER | {"pubkey": SERVER["pubkey"].strip()},
    ),
}
WRONG_ADDRESS = ADDRESS[:-1] + "e"
# A kind, what differs from `TYPED`, the only field with an error, and a part of that error.
MISTAKES: list[tuple[str, Fields, str, str]] = [
    *(
        ("ethereum", {"max_value": text}, "max_value", "one decimal point")
        for text in ("1e3", "-1", "05", "1 000", ".", "NaN", "١")
    ),
    *(("ethereum", {"max_value": text}, "max_value", "in two ways") for text in ("1,000", "1.2.3", "1.500")),
    ("ethereum", {"max_value": "0,5"}, "max_value", "0.5 if you mean"),
    ("ethereum", {"max_value": "5 gwei"}, "max_value", "unit ETH"),
    ("ethereum", {"max_value": str(10**18)}, "max_value", "looks like wei"),
    ("ethereum", {"max_value": f"0.{'1' * 19}"}, "max_value", "at most 18 digits"),
    ("ethereum", {"max_value_per_day": " "}, "max_value_per_day", "fees could drain"),
    ("ethereum", {"max_fee": ""}, "max_fee", "Enter an amount"),
    ("ethereum", {"no_max_value": "on"}, "max_value", "Choose one"),
    ("ethereum", {"max_fee": "0.2"}, "max_fee", "limit for one transaction"),
    ("ethereum", {"max_fee": "0.7", "max_value": "1"}, "max_fee", "limit for a day"),
    ("ethereum", {"max_fee": "30"}, "max_fee", "gas price in gwei"),
    ("ethereum", {"recipients": " ,"}, "recipients", "at least one address"),
    (
        "ethereum",
        {"recipients": f"{ADDRESS}\n{WRONG_ADDRESS}"},
        "recipients",
        f"“{WRONG_ADDRESS}”: The address doesn't",
    ),
    ("ethereum", {"recipients": "0x1234"}, "recipients", "40 hex digits"),
    ("ethereum", {"to": "any"}, "recipients", "delete these addresses"),
    ("ethereum", {"to": "none", "recipients": ""}, "to", "refuse every transaction"),
    ("ethereum", {"to": ""}, "to", "required"),
    ("ethereum", {"chains": [], "chain_ids": ""}, "chain_ids", "Tick a chain"),
    ("ethereum", {"chain_ids": "11,155,111"}, "chain_ids", "not a whole number"),
    ("ethereum", {"chain_ids": "0"}, "chain_ids", "“0”"),
    ("operator_approval", {"actions": []}, "actions", "Tick at least one"),
    ("operator_approval", {"actions": ["export"], "above": "1"}, "above", "Tick “Signatures”"),
    ("rate", {"calls": "1.000"}, "calls", "not a whole number"),
    ("rate", {"calls": "0"}, "calls", "greater than or equal to 1"),
    ("rate", {"seconds": "367", "unit": "day"}, "seconds", "at most 366 days"),
    ("rate", {"unit": ""}, "unit", "required"),
    ("time_window", {"begin": "9"}, "begin", "HH:MM"),
    ("time_window", {"end": "5:00"}, "end", "17:00 for the afternoon, or 05:00"),
    ("time_window", {"begin": ""}, "begin", "required"),
    ("time_window", {"begin": "24:00"}, "begin", "begins at 00:00"),
    ("time_window", {"end": "09:00"}, "end", "same as “From”"),
    ("time_window", {"weekdays": []}, "weekdays", "Tick at least one"),
    ("time_window", {"timezone": "Berlin"}, "timezone", "Europe/Berlin"),
    ("signed_by", {"keys": LISTED[0]["public_key"]}, "keys", "with its name"),
    ("signed_by", {"keys": f"Alice\n{LISTED[0]['public_key']}Bob"}, "keys", "missing or cut off"),
    ("signed_by", {"keys": f"Alice\n{LISTED[0]['public_key']}" * 2}, "keys", "listed twice"),
    ("signed_by", {"required": "4"}, "required", "exceeds the number of keys"),
    ("message_prefix", {"prefixes": "de ad"}, "prefixes", "not a hex digit"),
    ("message_prefix", {"prefixes": "0x"}, "prefixes", "must not be empty"),
    ("external", {"url": "https://other.test/"}, "url", "VERTEX_RULE_HOSTS"),
    ("external", {"jwt_alg": "RS256"}, "pubkey", "Not a key for RS256"),
    ("allowed_actions", {"name": "a\u200bb"}, "name", "can't see"),
    ("allowed_actions", {"name": "taken"}, "name", "already exists"),
]


@pytest.fixture
def client(settings: Settings, operators: None) -> Client:
    settings.VERTEX_RULE_HOSTS = ["rules.test"]
    return client_of("operator")


def write(client: Client, kind: str, query: str = "", **changed: Any) -> Any:
    return client.post(f"{url(Rule, 'add')}?kind={kind}{query}", {"name": "new"} | TYPED[kind][0] | changed)


def errors_of(answer: Any) -> dict[str, str]:
    """Return the errors that a page shows beside its fields."""
    found = re.findall(r'<div id="id_(\w+)_error">(.*?)</div>', answer.content.decode())
    return {name: unescape(text) for name, text in found}


def test_operator_writes_a_rule_of_each_kind(client: Client) -> None:
    offered = re.findall(r'href="\?kind=(\w+)"', client.get(url(Rule, "add")).content.decode())
    assert offered == list(RULE_FORMS)
    for kind in set(offered) - {"transfers"}:  # that form has several steps, and its own tests
        assert client.get(url(Rule, "add"), {"kind": kind}).status_code == 200
        answer = write(client, kind, name=kind)
        stored = Rule.objects.get(name=kind)
        assert (answer.url, stored.kind, stored.parameters) == (url(Rule, "change", stored.pk), kind, TYPED[kind][1])
    assert set(Event.objects.values_list("action", "actor")) == {("rule.added", "operator:operator")}


def test_amounts_are_exact(client: Client) -> None:
    amounts = {"0": 0, ".5": 5 * 10**17, "1.1 eth": 11 * 10**17, f"123456789.{'0' * 17}1": 123456789 * 10**18 + 1}
    for text, wei in amounts.items():
        write(client, "ethereum", name=text, max_value=text, max_fee="0")
        assert Rule.objects.get(name=text).parameters["max_value"] == str(wei)


def test_fee_may_equal_a_limit(client: Client) -> None:
    write(client, "ethereum", max_fee="0.1")
    assert Rule.objects.get().parameters["max_fee"] == str(10**17)


def test_hour_may_have_one_digit(client: Client) -> None:
    for begin, end in (("9:00", "17:00"), ("22:00", "6:30"), ("9:00", "05:00")):
        write(client, "time_window", name=end, begin=begin, end=end)
        stored = Rule.objects.get(name=end).parameters
        assert (stored["begin"], stored["end"]) == (begin.zfill(5), end.zfill(5))


def test_recipients_are_open_or_closed_only_by_choice(client: Client) -> None:
    write(client, "ethereum", name="any", to="any", recipients="")
    write(client, "ethereum", name="none", to="none", recipients="", contract_creation="on")
    assert {each.name: each.parameters.get("recipients") for each in Rule.objects.all()} == {"any": None, "none": []}


def test_mistake_is_refused_beside_its_field_and_loses_no_input(client: Client) -> None:
    rule("operator_approval", "taken")
    for kind, changed, field, text in MISTAKES:
        answer = write(client, kind, **changed)
        errors, html = errors_of(answer), unescape(answer.content.decode())
        assert (list(errors), text in errors.get(field, "")) == ([field], True), (changed, errors)
        for name, value in (TYPED[kind][0] | changed).items():
            ticks = [rf'name="{name}" value="{each}"[^>]* checked' for each in value] if type(value) is list else []
            assert all(re.search(each, html) for each in ticks) if type(value) is list else value in html, name
    assert Rule.objects.count() == 1


def test_empty_form_stores_no_rule(client: Client) -> None:
    for kind in RULE_FORMS:
        assert errors_of(client.post(f"{url(Rule, 'add')}?kind={kind}", {"name": "new"})), kind
    assert not Rule.objects.exists()


def test_operator_writes_a_policy_with_grants_and_callers(client: Client) -> None:
    new_peers("b", "c")
    held = rule("operator_approval")
    grants = {"allows": ["reshare"], "confirms_deletion": "on", "callers": ["c"], "callers_sign_anything": "on"}
    client.post(url(Policy, "add"), {"name": "all", "rules": [held.pk], **grants})
    client.post(url(Policy, "add"), {"name": "bare", "no_rules": "on"})
    stored = Policy.objects.order_by("name").values_list("rules", *grants)
    assert list(stored) == [(held.pk, ["reshare"], True, ["c"], True), (None, [], False, [], False)]


def test_mistake_in_a_policy_is_refused(client: Client) -> None:
    Policy.objects.create(name="taken")
    first, second = (rule("ethereum", f"chain {chain}", chain_ids=[chain]).pk for chain in (1, 10))
    mistakes: list[tuple[Fields, str, str]] = [
        ({"rules": []}, "rules", "Tick at least one rule"),
        ({"no_rules": "on"}, "rules", "Choose one"),
        ({"rules": [first, UUID]}, "rules", "no longer exists"),
        ({"rules": ["x"]}, "rules", "no longer exists"),
        ({"callers": ["gone"]}, "callers", "no longer exists"),
        ({"callers_sign_anything": "on"}, "callers_sign_anything", "No peer is ticked"),
        ({"name": "taken"}, "name", "already exists"),
    ]
    for changed, field, text in mistakes:
        errors = errors_of(client.post(url(Policy, "add"), {"name": "new", "rules": [first]} | changed))
        assert (list(errors), text in errors.get(field, "")) == ([field], True), (changed, errors)
    conflicting = client.post(url(Policy, "add"), {"name": "new", "rules": [first, second]})
    assert "Nothing was stored. A key with this policy could never sign: no chain" in visible(conflicting)
    assert conflicting.content.decode().count(" checked") == 2
    assert Policy.objects.count() == 1


def test_form_of_a_policy_offers_the_newest_rules_and_a_chosen_one(client: Client) -> None:
    oldest = rule("operator_approval")
    Rule.objects.bulk_create(Rule(name=str(number), kind="operator_approval") for number in range(OFFERED + 5))
    html = client.get(url(Policy, "add"), {"rules": oldest.pk}).content.decode()
    assert html.count('name="rules"') == OFFERED + 1
    assert re.findall(r'name="rules" value="([^"]+)"[^>]* checked', html) == [str(oldest.pk)]
    client.post(url(Policy, "add"), {"name": "new", "rules": [oldest.pk]})
    assert Policy.objects.get().rules.get() == oldest


def test_form_for_signed_requests_does_not_show_a_pasted_private_key(db):
    form = RULE_FORMS["signed_by"]({"name": "r", "required": "1", "keys": "A\n-----BEGIN PRIVATE KEY-----\nc2VjcmV0"})
    assert list(form.errors) == ["keys"]
    assert (form["keys"].value(), form["name"].value()) == ("A\n", "r")
