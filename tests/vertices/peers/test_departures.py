"""Tests of what a company's departure takes from a key, and of that company's return."""

import pytest

from tests.vertices.outside import until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.plans import Plan, Users, policy_of, users
from tests.vertices.policies import route

pytestmark = pytest.mark.long
__all__ = ["users"]


def statement(plan: Plan, name: str) -> dict:
    return dict(plan.cluster.admins[name].ok(f"GET /decisions/{plan.decision(name)}")["statement"])


def test_joiner_declines_a_rule_and_gets_schedule_and_accounts_and_the_leaver_returns(cluster: Companies, users: Users):
    key = users.make_key("abc", scheme="ecdsa")
    key.set_rule("a", "hash_algorithms", algorithms=["sha256"])
    key.set_rule("c", "hash_algorithms", algorithms=["keccak256"])
    schedule = {"policy_id": key["c"].key["policy_id"], "refresh_every_days": 30}
    cluster.admins["c"].ok(route("set-refresh-schedule"), schedule)
    account = users["c"].ok(f"POST /keys/{key.public_key}/accounts", {"derivation_path": [0, 1]})["address"]

    call = users.reshare(key, "abd")
    for name in "ab":  # the driver, and a holder that gets the rules from it
        losses = {loss["kind"]: loss["holders"] for loss in statement(call, name)["plan"]["losses"]}
        assert losses == {"schedule": ["c"], "rule": ["c"], "rules_conflict": ["d"]}
    asked = statement(call, "d")
    assert "no hash algorithm satisfies" in asked["terms"]["conflicts"][0]
    declined = [rule["id"] for rule in asked["plan"]["passed_rules"] if rule["holders"] == ["c"]]
    call.decide("abc")
    users.accept(call, "d", decline_rules=declined, callers=["a"])
    call.result()
    call.until_ended()
    moved = users.wallet(key.public_key, "abd")
    moved.sign(moved.body(signers=["d"]))
    assert policy_of(moved["d"])["refresh_every_days"] == 30
    assert account in [each["address"] for each in users["d"].ok(f"GET /keys/{key.public_key}/accounts")["results"]]

    until(lambda: users.states(key.public_key)["c"], ["erased"])
    call = users.reshare(moved, "abc", at="d")
    call.decide("abd")
    call.decide("c", callers=["a"], callers_sign_anything=True)
    call.result()
    call.until_ended()
    returned = users.wallet(key.public_key, "abc")
    returned.sign(returned.body(signers=["a"]), at="c")
    until(lambda: users.states(key.public_key)["d"], ["erased"])
    users.calls.clear()  # they have ended, and a retired user can no longer read them
    assert cluster.admins["d"].ok("DELETE /admin/delete-user", {"user_id": users.ids["d"]}) == {}

    successor = Users(cluster)
    cluster.admins["c"].ok("POST /admin/change-key-owner", {"key_id": key.public_key, "user_id": successor.ids["c"]})
    assert returned.refusal(returned.body(), at="c")["err_type"] == "key_id_not_exists"
    assert successor["c"].call("POST /ecdsa/sign", returned.body(signers=["a"])).status == 200


def test_web_logs_a_token_that_changed_while_it_was_down(cluster: Companies) -> None:
    with cluster.killed("d", "web"):
        cluster.sql("d", "UPDATE keys_secretdigest SET digest = 'another' WHERE setting = 'VERTEX_ADMIN_TOKEN'")
    query = "SELECT data FROM audit_event WHERE action = 'secret.changed'"
    until(lambda: cluster.sql("d", query), [({"setting": "VERTEX_ADMIN_TOKEN", "change": "replaced"},)])
