"""Tests of rules and policies as people write them."""

from datetime import UTC, datetime
from typing import Any

import pytest

from keys.models import KeyShare, Policy, Rule
from keys.policies.builtin import KINDS
from keys.policies.request import GuardedCall
from tests.api import Api
from tests.keys.policed import SIGN, UUID, validated_parameters
from tests.keys.policies.test_policies import PEM
from tests.keys.policies.written import CHECKSUMMED, accepted, new_policy, new_rule, refused

pytestmark = pytest.mark.django_db
CHAIN = {"chain_ids": [1], "max_fee": "1", "max_value_per_day": "9"}


def test_misplaced_fields_are_refused_with_the_right_place(admin: Api, key: KeyShare) -> None:
    rule, policy = new_rule(admin, "time_window"), new_policy(admin)
    window, both = {"name": "x", "kind": "time_window"}, {"policy_id": policy, "rule_id": rule}
    server = {"name": "x", "url": "https://rules.example/", "pubkey": PEM, "jwt_alg": "ES256"}
    cases: list[tuple[str, dict[str, Any], str]] = [
        ("create-policy", {"name": "x", "rule_ids": [rule]}, "`rules`"),
        ("create-policy", {"name": "x", "Rules": [rule]}, "`rules`"),
        ("create-policy", {"name": "x", "max_value": "1"}, "add-built-in-rule"),
        ("create-policy", {"name": "x", "key_ids": [str(key.id)]}, "attach-policy-to-key"),
        ("create-policy", {"name": "x", "allows": {"export": False}}, "allows: It must be a JSON list"),
        ("create-policy", {"name": "x", "allows": "export"}, "allows: It must be a JSON list"),
        ("create-policy", {"name": "x", "rules": ["?"] * 100_000}, "at most 100 items"),
        ("add-built-in-rule", window | {"begin": "09:00"}, "`begin` inside `parameters`"),
        ("add-built-in-rule", window | {"params": {"begin": "09:00"}}, "`parameters`"),
        ("add-built-in-rule", window | {"policy_id": policy}, "add-rule-to-policy"),
        ("add-built-in-rule", {"name": "x", "kind": "ethereum", "parameters": CHAIN, "maxValue": "1"}, "`max_value`"),
        ("add-external-rule", server | {"actions": ["sign"]}, "belongs to a rule"),
        ("add-rule-to-policy", both | {"rule_ids": [UUID]}, "rule_ids"),
        ("add-rule-to-policy", both | {"parameters": {"begin": "09:00"}}, "belongs to a rule"),
        ("remove-grants-from-policy", {"policy_id": policy, "allows": ["export"]}, "removes all grants"),
        ("attach-policy-to-key", {"policy_id": policy, "key_id": str(key.id), "rules": [rule]}, "add-rule-to-policy"),
        ("set-default-user-policy", {"user_id": str(key.user_id), "policyId": policy}, "`policy_id`"),
    ]
    for route, body, expected in cases:
        assert expected in refused(admin, route, **body), (route, expected)
    assert (Rule.objects.count(), Policy.objects.count()) == (1, 1)
    accepted(admin, "create-policy", name="x", rules=[rule], description="harmless", allows=["Export", "export"])
    assert Policy.objects.get(name="x").allows == ["export"]


def test_ambiguous_parameters_are_refused_with_the_cause(admin: Api) -> None:
    cases: list[tuple[str, dict[str, Any], str]] = [
        ("ethereum", CHAIN | {"maxvalue": "1"}, "`max_value`"),
        ("ethereum", CHAIN | {"daily_limit": "1"}, "`max_value_per_day`"),
        ("ethereum", CHAIN | {"colour": "red"}, "The fields are: chain_ids, recipients"),
        ("ethereum", CHAIN | {"begin": "09:00"}, "kind time_window"),
        ("ethereum", CHAIN | {"max_value": None}, "leave the parameter out"),
        ("ethereum", CHAIN | {"recipients": [CHECKSUMMED, CHECKSUMMED[:-1] + "e"]}, "recipients.1: The address does"),
        ("ethereum", CHAIN | {"recipients": [CHECKSUMMED.replace("aA", "aa")]}, "EIP-55"),
        ("ethereum", CHAIN | {"recipients": []}, "empty list"),
        ("ethereum", CHAIN | {"recipients": ["?"] * 1001}, "at most 1000 items"),
        ("ethereum", {"chain_ids": [1], "max_value_per_day": "9"}, "max_fee: It is required"),
        ("ethereum", {"chain_ids": [1], "max_fee": "1"}, "max_value_per_day: It is required"),
        ("transfers", {"assets": [{"chain": 1, "max_fee": "1", "max_amount": "0"}]}, "needs `max_per_day`"),
        ("transfers", {"assets": [{"chain": "bitcoin", "max_fee": "1"}]}, "needs `max_per_day`"),
        ("time_window", {"weekdays": ["mon"]}, "one of monday, tuesday"),
        ("time_window", {"weekdays": ["monday"] * 1001}, "at most 1000 items"),
        ("time_window", {"begin": "09:00", "end": "5:00"}, "24-hour clock"),
        ("time_window", {"end": "00:00"}, "equals `begin`"),
        ("time_window", {"timezone": "berlin"}, "Europe/Berlin"),
        ("operator_approval", {"above": "5", "actions": ["export"]}, "doesn't include sign"),
    ]
    for kind, parameters, expected in cases:
        assert expected in refused(admin, "add-built-in-rule", name="x", kind=kind, parameters=parameters), expected


def test_other_spellings_are_stored_like_the_plain_one(admin: Api) -> None:
    spellings = [CHECKSUMMED, CHECKSUMMED.lower(), CHECKSUMMED.upper(), CHECKSUMMED[2:]]
    cases: list[tuple[str, dict[str, Any], dict[str, Any]]] = [
        ("Time_Window", {"weekdays": ["Monday"], "timezone": "utc"}, {"weekdays": ["monday"], "timezone": "UTC"}),
        ("time_window", {"timezone": "europe/berlin"}, {"timezone": "Europe/Berlin"}),
        ("time_window", {"begin": "22:00", "end": "00:00"}, {"end": "24:00"}),
        ("hash_algorithms", {"algorithms": ["KECCAK256"]}, {"algorithms": ["keccak256"]}),
        ("ethereum", CHAIN | {"recipients": spellings}, {"recipients": [CHECKSUMMED[2:].lower()] * 4}),
        ("ethereum", CHAIN | {"max_value": "0", "max_fee": " 5\n"}, {"max_value": "0", "max_fee": "5"}),
    ]
    for kind, parameters, expected in cases:
        stored = Rule.objects.get(id=new_rule(admin, kind, **parameters)).parameters
        assert {name: stored[name] for name in expected} == expected


def test_window_over_midnight_belongs_to_the_day_on_which_it_begins() -> None:
    window = {"begin": "22:00", "end": "06:00", "weekdays": ["friday", "sunday"]}
    parameters, call = validated_parameters("time_window", window), GuardedCall.from_fields(KeyShare(), "sign", SIGN)
    times = [(day, *time) for day in range(23, 30) for time in ((0, 0), (5, 59), (6, 0), (21, 59), (22, 0), (23, 59))]
    passing = [
        f"{now:%a %H:%M}"
        for now in (datetime(2026, 11, *time, tzinfo=UTC) for time in times)
        if KINDS["time_window"].refusal(call, parameters, now) is None
    ]
    assert (
        ", ".join(passing) == "Mon 00:00, Mon 05:59, Fri 22:00, Fri 23:59, Sat 00:00, Sat 05:59, Sun 22:00, Sun 23:59"
    )
