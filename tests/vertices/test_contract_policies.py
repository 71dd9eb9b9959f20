"""Tests of rules and policies at a running vertex. An external rule server approves or denies calls, or sends invalid
answers.
"""

import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.vertices.listener import Listener
from tests.vertices.outside import Caller, Party, keygen, reshared, sign, until
from tests.vertices.policies import (
    NOTHING,
    RuleServer,
    add_built_in_rule,
    add_external_rule,
    create_policy,
    route,
    try_to_sign,
)


@pytest.fixture(scope="module")
def admin(owners: list[Party]) -> Caller:
    return owners[0].admin


@pytest.fixture(scope="module")
def owners(new_parties: Callable[..., list[Party]]) -> list[Party]:
    """The parties of a 2-of-3 Ed25519 key for this module. Ed25519 is the scheme that signs fastest."""
    made = new_parties(3, "ed25519")
    keygen(made, 2)
    return made


@pytest.fixture
def server(listener: Listener, admin: Caller) -> Iterator[RuleServer]:
    made = RuleServer(listener)
    made.vertex_keys.append(admin.ok("GET /identity-pubkey"))
    yield made
    listener.answer = lambda _: b""


def test_rules_and_policies_are_created_changed_and_deleted(admin: Caller, server: RuleServer) -> None:
    first, second = add_external_rule(admin, server), add_external_rule(admin, server)
    made = create_policy(admin, first)
    for name, wanted in (("list-all-rules", (first, second)), ("list-all-policies", (made, first))):
        listing = json.dumps(admin.ok(route(name)))
        assert all(each in listing for each in wanted)

    assert admin.refused(route("delete-rule"), {"rule_id": first}) == "rule_in_use"
    assert admin.ok(route("add-rule-to-policy"), {"policy_id": made, "rule_id": second}) == {}
    assert admin.ok(route("set-refresh-schedule"), {"policy_id": made, "refresh_every_days": 30}) == {}
    assert admin.ok(route("remove-rule-from-policy"), {"policy_id": made, "rule_id": first}) == {}
    again = {"policy_id": made, "rule_id": first}
    assert admin.refused(route("remove-rule-from-policy"), again) == "rule_not_in_policy"
    assert admin.ok(route("delete-rule"), {"rule_id": first}) == {}
    assert admin.ok(route("delete-policy"), {"policy_id": made}) == {}
    assert admin.ok(route("delete-rule"), {"rule_id": second}) == {}


def test_unknown_rules_and_policies_are_refused(admin: Caller) -> None:
    assert admin.refused(route("delete-rule"), {"rule_id": NOTHING}) == "rule_not_found"
    assert admin.refused(route("delete-policy"), {"policy_id": NOTHING}) == "policy_not_found"


def test_key_signs_only_what_its_rule_server_approves(admin: Caller, owners: list[Party], server: RuleServer) -> None:
    first = owners[0]
    made = create_policy(admin, add_external_rule(admin, server))
    assert admin.ok(route("attach-policy-to-key"), {"key_id": first.key_id, "policy_id": made}) == {}
    assert first.key["policy_id"] == made
    assert admin.refused(route("delete-policy"), {"policy_id": made}) == "policy_in_use_by_keys"

    sign(owners[:2], extra_data="c0ffee")
    [request] = server.requests
    assert request["key_id"] == first.key_id
    assert request["user_id"] == first.user_id
    assert request["action"] == "sign"
    assert request["exp"] > request["iat"]
    assert "c0ffee" in json.dumps(request["extra_data"])
    for claims in (
        {"verdict": "deny"},
        {"verdict": "maybe"},
        {"verdict": "approve", "request_id": NOTHING},
        {"verdict": "approve", "exp": 1},
        {},
    ):
        server.claims = claims
        answers = try_to_sign(owners[:2])
        assert answers[0].error == (400, "policy_validation_failed"), claims
        assert answers[1].error == (400, "executor_result")
        assert "another party refused" in answers[1].body["err_msg"], (
            "the other signer must not wait until it times out"
        )
    server.claims = {"verdict": "approve"}
    sign(owners[:2])
    assert admin.ok(route("detach-policy-from-key"), {"key_id": first.key_id}) == {}
    assert admin.ok(route("delete-policy"), {"policy_id": made}) == {}


def test_default_policy_of_a_user_applies_to_its_keys(admin: Caller, owners: list[Party], server: RuleServer) -> None:
    first = owners[0]
    made = create_policy(admin, add_external_rule(admin, server))
    default = {"user_id": first.user_id, "policy_id": made}
    assert admin.ok(route("set-default-user-policy"), default) == {}
    assert admin.refused(route("delete-policy"), {"policy_id": made}) == "policy_in_use_by_users"
    server.claims = {"verdict": "deny"}
    assert try_to_sign(owners[:2])[0].error == (400, "policy_validation_failed")
    # The user's keys can sign if the default policy has no rules, and also if there is no default policy.
    for other in (create_policy(admin), None):
        assert admin.ok(route("set-default-user-policy"), default | {"policy_id": other}) == {}
        sign(owners[:2])


def test_dry_run_returns_the_verdict_of_each_rule(admin: Caller, owners: list[Party]) -> None:
    first = owners[0]
    rules = {
        kind: add_built_in_rule(admin, kind, **parameters)
        for kind, parameters in (("allowed_actions", {"actions": ["sign"]}), ("message_prefix", {"prefixes": ["00"]}))
    }
    made = create_policy(admin, *rules.values())
    admin.ok(route("attach-policy-to-key"), {"key_id": first.key_id, "policy_id": made})
    call = {"key_id": first.key_id, "action": "sign", "request": {"msg": "616263"}}
    result = first.user.ok("POST /policies/evaluate", call)
    verdicts = {verdict["rule_id"]: verdict["passes"] for verdict in result["verdicts"]}
    assert (result["passes"], verdicts) == (False, {rules["allowed_actions"]: True, rules["message_prefix"]: False})
    assert try_to_sign(owners[:2])[0].error == (400, "policy_validation_failed")
    assert first.user.ok("POST /policies/evaluate", call | {"request": {"msg": "00ff"}})["passes"]
    assert owners[1].user.refused("POST /policies/evaluate", call) == "key_id_not_exists"
    admin.ok(route("detach-policy-from-key"), {"key_id": first.key_id})


def test_call_waits_for_the_approval_of_an_operator(admin: Caller, owners: list[Party]) -> None:
    first = owners[0]
    made = create_policy(admin, add_built_in_rule(admin, "operator_approval"))
    admin.ok(route("attach-policy-to-key"), {"key_id": first.key_id, "policy_id": made})

    def waiting(**fields: Any) -> str:
        assert try_to_sign(owners[:2], **fields)[0].error == (400, "policy_validation_failed")
        [waits] = [row for row in first.user.ok("GET /decisions")["results"] if row["state"] == "proposed"]
        return f"/decisions/{waits['decision_id']}"

    path = waiting()
    assert first.user.refused(f"POST {path}/approve", {}) == "you_have_to_be_admin"
    assert admin.ok(f"POST {path}/approve", {"reason": "as agreed"})["state"] == "taken"
    sign(owners[:2])
    path = waiting(msg="00")
    assert admin.ok(f"POST {path}/reject", {})["state"] == "rejected"
    assert admin.refused(f"POST {path}/approve", {}) == "already_voted"
    assert admin.call(f"POST /decisions/{NOTHING}/approve", {}).error == (404, "not_found")
    admin.ok(route("detach-policy-from-key"), {"key_id": first.key_id})


def test_policy_can_let_clients_confirm_deletions_without_an_operator(owners: list[Party]) -> None:
    """End a reshare as Sodot's clients do: each client deletes its old share, and no operator is needed. The new shares
    keep the policy of the old ones.
    """
    policies = [create_policy(party.admin, confirms_deletion=True) for party in owners]
    for party, made in zip(owners, policies, strict=True):
        party.admin.ok(route("attach-policy-to-key"), {"key_id": party.key_id, "policy_id": made})
    new = reshared(owners, 2)
    assert [party.key["policy_id"] for party in new] == policies
    for party in owners:
        delete = f"DELETE /ed25519/delete-key-share/{party.key_id}"
        until(lambda party=party, delete=delete: party.user.call(delete).status, 200)
    until(lambda: [party.key["state"] for party in new], ["active"] * 3)
    sign(new[1:])
