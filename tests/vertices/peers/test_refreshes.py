"""Tests of refreshes that one vertex asks its peers for."""

import pytest

from tests.vertices.outside import until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.plans import Users, users
from tests.vertices.peers.test_counts import logged
from tests.vertices.peers.test_new_quorums import STAYS
from tests.vertices.peers.wallets import Wallet, confirm_deletions, outcomes
from tests.vertices.policies import add_built_in_rule, create_policy, route

pytestmark = pytest.mark.long

__all__ = ["users"]
REFRESH = "POST /ed25519/refresh"


@pytest.fixture
def key(users: Users) -> Wallet:
    """A new 2-of-3 key of a, b and c."""
    return users.make_key()


def test_refresh_needs_no_people_and_is_made_once(cluster: Companies, users: Users, key: Wallet) -> None:
    confirm_deletions(key, "ab")
    body = {"key_id": key.public_key}
    result = users["a"].ok(REFRESH, body, idempotency_key="one", x_request_id="refresh-1")
    assert users["a"].ok(REFRESH, body, idempotency_key="one") == result
    until(lambda: users.states(key.public_key), dict.fromkeys("abc", STAYS))
    fresh = users.wallet(key.public_key, "abc")
    assert result["key_id"] == fresh["a"].key_id
    assert set(result["awaited"]) <= set("abc")
    assert fresh["b"].key["gid"] != key["b"].key["gid"]
    fresh.sign(fresh.body(signers=["c"]))
    query = "SELECT count(*) > 0 FROM keys_protocolsession WHERE params->>'request_id' = 'refresh-1'"
    for name in "abc":  # the caller's id has reached each vertex
        assert len(logged(cluster, name, "plan_asked", "refresh-1")) == 1
        until(lambda name=name: len(logged(cluster, name, "plan_ended", "refresh-1")), 1)
        assert cluster.sql(name, query) == [(True,)]


def test_schedules_of_all_vertices_cause_one_refresh(cluster: Companies, users: Users, key: Wallet) -> None:
    for name in "abc":
        party = key[name]
        aging = "UPDATE keys_keyshare SET created_at = now() - interval '8 days' WHERE id = '{}' RETURNING id"
        policy = create_policy(party.admin, confirms_refresh=True)
        party.admin.ok(route("attach-policy-to-key"), {"key_id": party.key_id, "policy_id": policy})
        cluster.sql(name, aging.format(party.key_id))
    for name in "abc":
        cluster.sql(name, "UPDATE keys_policy SET refresh_every_days = 7 WHERE confirms_refresh RETURNING id")
    until(lambda: users.states(key.public_key), dict.fromkeys("abc", STAYS))
    for name in "abc":
        until(lambda name=name: cluster.sql(name, "SELECT id FROM peers_plan WHERE ended_at IS NULL"), [])
    assert users.states(key.public_key) == dict.fromkeys("abc", STAYS)


@pytest.mark.parametrize("verb", ["approve", "reject"])
def test_rule_of_a_peer_holds_a_refresh_for_its_operators(users: Users, key: Wallet, verb: str) -> None:
    confirm_deletions(key, "ac")
    key.set_policy("b", add_built_in_rule(key["b"].admin, "operator_approval", actions=["refresh"]))
    call = users.begin(REFRESH, {"key_id": key.public_key})
    call.until_peers_are(b="approval", c="ready")
    assert call.attempts() == 0
    key["b"].admin.ok(f"POST /decisions/{call.operation['peers'][0]['decision_id']}/{verb}", {})
    if verb == "approve":
        call.result()
        until(lambda: users.states(key.public_key), dict.fromkeys("abc", STAYS))
    else:
        error = call.error()
        assert (error["err_type"], outcomes(error)["b"]) == ("policy_validation_failed", "refused")
        assert (call.attempts(), users.states(key.public_key)) == (0, {name: ["active"] for name in "abc"})


def test_refresh_is_refused_while_a_move_is_open(users: Users, key: Wallet) -> None:
    """The move doesn't ask c, so only the others can refuse the refresh by which c would void it."""
    body = {"key_id": key.public_key}
    move = users.reshare(key, "abd", absent=["c"])
    move.until_peers_are(b="approval", c="absent", d="approval")
    for approving in ("", "ab"):
        move.decide(approving)
        assert [users[name].refused(REFRESH, body) for name in "ab"] == ["reshare_conflict"] * 2
        call = users.begin(REFRESH, body, at="c")
        error = call.error()
        assert (error["err_type"], call.attempts()) == ("reshare_conflict", 0)
        assert "quorum change of this key" in error["err_msg"]
    users.accept(move, "d")
    assert move.result()["public_key"] == key.public_key
