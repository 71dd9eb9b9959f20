"""Tests of the checks before a change of policies: their size, and rules under which a key could never sign."""

import hashlib
import json
from typing import Any

import pytest

from audit import chain
from audit.models import Event
from keys.models import KeyShare, Operation, Policy, Rule
from keys.policies.content import encode_rules
from tests.api import Api
from tests.keys import policed
from tests.keys.policies.written import accepted, new_policy, paying, refused, stored_policy

pytestmark = pytest.mark.django_db
LIMIT = "the limit of 65,536 bytes"
Written = tuple[str, dict[str, Any]]
ETHEREUM: Written = ("ethereum", {"chain_ids": [1]})


def stored_rule(kind: str, **parameters: Any) -> str:
    return str(policed.rule(kind, f"r{Rule.objects.count()}", **parameters).id)


def hashes(*names: str) -> Written:
    return "hash_algorithms", {"algorithms": list(names)}


def prefixes(*digits: str) -> Written:
    return "message_prefix", {"prefixes": list(digits)}


def window(begin: str, end: str, **more: Any) -> Written:
    return "time_window", {"begin": begin, "end": end, **more}


def test_every_change_that_would_exceed_the_size_limit_is_refused(admin: Api, key: KeyShare) -> None:
    one, other = (stored_rule("ethereum", **paying(800, first)) for first in (0, 1))
    assert LIMIT in refused(admin, "create-policy", name="both", rules=[one, other])
    first, second, empty = new_policy(admin, one), new_policy(admin, other), new_policy(admin)
    assert LIMIT in refused(admin, "add-rule-to-policy", policy_id=first, rule_id=other)
    of_key, of_user = {"key_id": str(key.id)}, {"user_id": str(key.user_id)}
    accepted(admin, "attach-policy-to-key", policy_id=first, **of_key)
    assert LIMIT in refused(admin, "set-default-user-policy", policy_id=second, **of_user)
    accepted(admin, "set-default-user-policy", policy_id=empty, **of_user)
    assert str(key.id) in refused(admin, "add-rule-to-policy", policy_id=empty, rule_id=other)
    accepted(admin, "add-rule-to-policy", policy_id=empty, rule_id=one)  # a rule of both policies counts once
    assert LIMIT in refused(admin, "attach-policy-to-key", policy_id=second, **of_key)
    [sent] = json.loads(encode_rules(KeyShare.objects.get()))
    assert [rule["parameters"] for rule in sent["rules"]] == [paying(800)]


def test_policy_of_exactly_the_limit_is_logged_and_travels(admin: Api, key: KeyShare) -> None:
    rules = [stored_rule("ethereum", **paying(count)) for count in (1000, 514)]
    contents = [{"name": rule.name, "kind": rule.kind, "parameters": rule.parameters} for rule in Rule.objects.all()]
    room = 65_536 - len(json.dumps([{"name": "", "rules": contents}], separators=(",", ":")))
    assert "65,537 bytes" in refused(admin, "create-policy", name="x" * (room + 1), rules=rules)
    policy = accepted(admin, "create-policy", name="x" * room, rules=rules)
    accepted(admin, "attach-policy-to-key", policy_id=policy, key_id=str(key.id))
    assert len(encode_rules(KeyShare.objects.get())) == 65_536
    logged, text = Event.objects.get(action="policy.created").data, chain.canonical(contents)
    assert logged["rules"] == {"omitted_characters": len(text), "sha256": hashlib.sha256(text.encode()).hexdigest()}
    assert sorted(logged["rule_ids"]) == sorted(rules)


def test_stored_policy_above_the_limit_can_be_attached_and_tightened(admin: Api, key: KeyShare) -> None:
    policy = str(stored_policy("large", paying(800), paying(800, 800)).id)
    key.policy_id = policy
    key.save()
    accepted(admin, "add-rule-to-policy", policy_id=policy, rule_id=stored_rule("allowed_actions", actions=["delete"]))
    smaller = str(stored_policy("also large", paying(800), paying(800, 1)).id)
    accepted(admin, "attach-policy-to-key", policy_id=smaller, key_id=str(key.id))
    accepted(admin, "set-default-user-policy", policy_id=smaller, user_id=str(key.user_id))


def test_policy_is_refused_if_and_only_if_its_rules_contradict_each_other(admin: Api) -> None:
    creating: Written = ("ethereum", paying(1) | {"contract_creation": True})
    cases: list[tuple[list[Written], str | None]] = [
        ([hashes("sha256"), hashes("keccak256")], "no hash algorithm satisfies"),
        ([hashes("sha256", "none"), hashes("keccak256", "sha256")], None),
        ([ETHEREUM, hashes("sha256")], "need keccak256"),
        ([prefixes("00"), hashes("none")], "a prefix can't be checked"),
        ([ETHEREUM, ("ethereum", {"chain_ids": [5]})], "no chain satisfies"),
        ([creating, ("ethereum", paying(1, 1))], "no recipient satisfies"),
        ([creating, ("ethereum", paying(1, 1) | {"contract_creation": True})], None),
        ([prefixes("0001"), prefixes("00"), prefixes("0002")], "no message prefix"),
        ([prefixes("0001", "ff"), prefixes("00")], None),
        ([ETHEREUM, prefixes("1945", "0201")], "no Ethereum transaction has"),
        ([ETHEREUM, prefixes("02"), prefixes("02f8")], None),
        ([window("09:00", "12:00"), window("12:00", "17:00")], "no time of"),
        ([window("09:00", "12:00"), window("12:00", "17:00", actions=["export"])], None),
        ([window("09:00", "10:00"), window("09:00", "10:00", timezone="Asia/Tokyo")], "no time of"),
        ([window("09:00", "10:00"), window("11:00", "12:00", timezone="Europe/Berlin")], None),  # in summer
        ([window("22:00", "06:00", weekdays=["sunday"]), window("05:00", "09:00", weekdays=["monday"])], None),
        ([ETHEREUM, ("allowed_actions", {"actions": ["refresh"]})], None),
    ]
    for number, (written, reason) in enumerate(cases):
        rules = [stored_rule(kind, **parameters) for kind, parameters in written]
        if reason is None:
            accepted(admin, "create-policy", name=str(number), rules=rules)
        else:
            assert reason in refused(admin, "create-policy", name=str(number), rules=rules)


@pytest.mark.parametrize("scheme", ["ed25519", "bip340"])
def test_ethereum_rule_reaches_no_key_of_another_scheme(admin: Api, alice: Api, key: KeyShare, scheme: str) -> None:
    KeyShare.objects.update(scheme=scheme)
    rule = stored_rule("ethereum", chain_ids=[1])
    policy, empty = new_policy(admin, rule), new_policy(admin)
    of_key, of_user = {"key_id": str(key.id)}, {"user_id": str(key.user_id)}
    cause = f"key {key.id} could never sign: only ecdsa"
    for route, holder in (("attach-policy-to-key", of_key), ("set-default-user-policy", of_user)):
        assert cause in refused(admin, route, policy_id=policy, **holder)
        accepted(admin, route, policy_id=empty, **holder)
        assert cause in refused(admin, route, policy_id=policy, **holder), "also as a replacement"
        assert cause in refused(admin, "add-rule-to-policy", policy_id=empty, rule_id=rule)
    assert not Policy.objects.get(id=empty).rules.exists()
    KeyShare.objects.update(state="discarded")
    accepted(admin, "set-default-user-policy", policy_id=policy, **of_user)
    answer = alice.call(f"GET /{scheme}/create", idempotency_key="once")
    assert (answer.status_code, b"could never sign" in answer.content) == (400, True)
    assert not Operation.objects.exists(), "the call can be repeated with its Idempotency-Key"
