"""Tests of keys that one vertex asks its peers for, and of standing approvals."""

from collections.abc import Iterator

import pytest

from tests.vertices.contract import SCHEMES
from tests.vertices.outside import until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.plans import Users, policy_of, users
from tests.vertices.peers.test_standing import suspended
from tests.vertices.peers.wallets import Body, outcomes
from tests.vertices.policies import add_built_in_rule, create_policy, route

pytestmark = pytest.mark.long

__all__ = ["users"]
PAIR = {"parties": ["a", "b"], "threshold": 2}


@pytest.mark.parametrize("scheme", SCHEMES)
def test_key_is_made_once_all_have_approved_and_signs(users: Users, scheme: str) -> None:
    call = users.keygen("abc", 2, scheme, name="Treasury")
    users.accept(call, "b")
    call.until_peers_are(b="ready", c="approval")
    assert call.operation["peers"][1]["decision_id"] == call.decision("c")
    assert (call.attempts(), call.shares("c")) == (0, [])

    users.accept(call, "c")
    result = call.result()
    key = users.wallet(result["public_key"], "abc")
    assert (result["key_id"], call.asked_operators()) == (key["a"].key_id, "bc")
    for shown in (party.key for party in key.parties.values()):
        assert (shown["name"], shown["threshold"]) == ("Treasury", 2)
        assert shown["party_names"] == {party.keygen_id: name for name, party in key.parties.items()}
    key.sign(key.body(signers=["b"]))
    key.sign(key.body(signers=["c"]), at="b")


def test_default_terms_let_no_peer_ask_for_a_key_without_rules(cluster: Companies, users: Users) -> None:
    call = users.keygen("ab")
    call.decide("b")
    key = users.wallet(call.result()["public_key"], "a")
    query = """SELECT owner.name, policy_id FROM keys_keyshare AS share
                 JOIN keys_apiuser AS owner ON owner.id = user_id WHERE gid = %s"""
    assert cluster.sql("b", query, bytes.fromhex(key["a"].key["gid"])) == [("a", None)]
    assert outcomes(key.refusal(key.body())) == {"b": "refused"}
    assert call.result()["without_grant"] == ["b"]


def test_default_terms_take_the_rules_of_the_initiator_and_let_it_ask(cluster: Companies, users: Users) -> None:
    admin = cluster.admins["a"]
    policy = create_policy(admin, add_built_in_rule(admin, "message_prefix", prefixes=["aa"]))
    admin.ok(route("set-default-user-policy"), {"user_id": users.ids["a"], "policy_id": policy})
    call = users.keygen("ab")
    call.decide("b", user_id=users.ids["b"])
    key = users.wallet(call.result()["public_key"], "ab")
    taken = policy_of(key["b"])
    assert (taken["callers"], taken["callers_sign_anything"]) == (["a"], False)
    key.sign(key.body(msg="aa01"))
    refusal = key.refusal(key.body(msg="bb01"), at="b")
    assert (refusal["err_type"], refusal.get("peers", [])) == ("policy_validation_failed", [])


@pytest.mark.parametrize("cause", ["operators of c rejected", "it was cancelled"])
def test_key_that_is_rejected_or_cancelled_leaves_no_party_and_no_open_decision(users: Users, cause: str) -> None:
    call = users.keygen("abcd")
    users.accept(call, "b")
    call.until_peers_are(b="ready", c="approval", d="approval")
    if "rejected" in cause:
        call.decide("c", "reject")
    else:
        call.cancel()
    assert cause in call.error()["err_msg"]
    call.until_ended()
    assert [call.shares(name) for name in "abcd"] == [["discarded"], ["discarded"], [], []]
    assert (call.attempts(), [call.decisions(name, "proposed") for name in "cd"]) == (0, [[], []])


def test_key_that_a_peer_cannot_follow_fails_before_any_operator_is_asked(cluster: Companies, users: Users) -> None:
    with suspended(cluster, "b", "d"):
        call = users.keygen("abcd")
        error = call.error()
    assert (error["err_type"], outcomes(error)["b"]) == ("bad_request_params", "refused")
    assert "b has not accepted the card of d" in error["err_msg"]
    call.until_ended()
    assert call.asked_operators() == ""


def test_repeated_call_makes_one_key(users: Users) -> None:
    call, again = (users.begin("POST /ed25519/keygen", PAIR, idempotency_key="one") for _ in range(2))
    assert again.accepted == call.accepted
    users.accept(call, "b")
    assert users["a"].ok("POST /ed25519/keygen", PAIR, idempotency_key="one") == call.result()
    assert [len(users[name].ok("GET /keys")["results"]) for name in "ab"] == [1, 1]


def standing_approvals(cluster: Companies) -> list[Body]:
    return list(cluster.admins["b"].ok("GET /standing-approvals")["results"])


@pytest.fixture
def standing(cluster: Companies, users: Users) -> Iterator[Body]:
    """The standing approval at b of two 2-of-2 Ed25519 keys a day for a. The first of them is made."""
    call = users.keygen("ab")
    users.accept(call, "b", keys_a_day=2)
    call.result()
    [made] = standing_approvals(cluster)
    yield made
    for each in standing_approvals(cluster):
        cluster.admins["b"].ok(f"DELETE /standing-approvals/{each['standing_approval_id']}")


def test_standing_approval_makes_its_number_of_keys_a_day(cluster: Companies, users: Users, standing: Body) -> None:
    assert (standing["peer"], standing["user_id"], standing["keys_today"]) == ("a", users.ids["b"], 1)
    second = users.keygen("ab")
    key = users.wallet(second.result()["public_key"], "ab")
    assert (second.asked_operators(), key["b"].key["policy_id"]) == ("", standing["policy_id"])
    key.sign()

    third = users.keygen("ab")
    third.until_peers_are(b="approval")
    assert (third.shares("b"), standing_approvals(cluster)[0]["keys_today"]) == ([], 2)

    a_day_later = "UPDATE peers_plan SET approved_at = approved_at - interval '25 hours' WHERE standing_id = %s"
    cluster.sql("b", a_day_later, standing["standing_approval_id"])
    users.wallet(third.result()["public_key"], "ab")
    assert (third.decisions("b", "proposed"), third.decisions("b", "taken")) == ([], [])


@pytest.mark.usefixtures("standing")
def test_standing_approval_covers_no_other_kind_of_key(users: Users) -> None:
    others = {
        "scheme": users.keygen("ab", 2, "bip340"),
        "further party": users.keygen("abc"),
        "initiator": users.keygen("cb"),
    }
    for case, call in others.items():
        until(lambda call=call: bool(call.decisions("b") or call.shares("b")), True)
        assert call.shares("b") == [], case


def test_ended_standing_approval_makes_no_key(cluster: Companies, users: Users, standing: Body) -> None:
    cluster.admins["b"].ok(f"DELETE /standing-approvals/{standing['standing_approval_id']}")
    call = users.keygen("ab")
    call.until_peers_are(b="approval")
    assert (standing_approvals(cluster), call.shares("b")) == ([], [])
