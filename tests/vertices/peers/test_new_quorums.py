"""Tests of moves that one vertex asks its peers for: the new quorum, the old shares, and the key's rules."""

import re
from pathlib import Path

import pytest
from vertex_client import Vertex

from cluster.demo.report import findings_in
from tests.vertices.contract import SCHEMES
from tests.vertices.outside import until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.plans import Call, Plan, Users, policy_of, users
from tests.vertices.peers.wallets import Wallet, outcomes
from tests.vertices.policies import add_built_in_rule, create_policy, route
from tests.vertices.python_client import command
from tests.vertices.test_moves import verify_offline

pytestmark = pytest.mark.long

__all__ = ["users"]
STAYS, LEAVES, JOINS = ["erased", "active"], ["erased"], ["active"]
C_TO_D = {"a": STAYS, "b": STAYS, "c": LEAVES, "d": JOINS}


def replace_c(users: Users, key: Wallet, **terms: object) -> Wallet:
    """Give the share of c to d, whose operators approve with these terms. Return the key with its new shares."""
    call = users.reshare(key, "abd")
    call.decide("abc")
    call.decide("d", user_id=users.ids["d"], **terms)
    call.result()
    call.until_ended()
    return users.wallet(key.public_key, "abd")


# The old vertices, the initiator, the new vertices, and the new threshold.
CHANGES = {
    "one replaces another": ("abc", "a", "abd", 2),
    "the leaver asks": ("cab", "c", "abd", 2),
    "one joins": ("abc", "a", "abcd", 3),
    "one leaves": ("abc", "a", "ab", 2),
    "only the threshold": ("abc", "a", "abc", 3),
    "nobody stays": ("ab", "a", "cd", 2),
}


@pytest.mark.parametrize("case", CHANGES)
def test_new_quorum_signs_after_one_decision_at_each_vertex(cluster: Companies, users: Users, case: str) -> None:
    old, initiator, new, threshold = CHANGES[case]
    joining = "".join(name for name in new if name not in old)
    key = users.make_key(old, name="Treasury")
    call = users.reshare(key, new, threshold, at=initiator)
    call.decide(old)
    for name in joining:
        users.accept(call, name, callers=[each for each in new if each != name])
    result = call.result()
    assert (result["public_key"], result["move_id"]) == (key.public_key, call.accepted["move_id"])

    states = {name: STAYS if name in new else LEAVES for name in old} | dict.fromkeys(joining, JOINS)
    until(lambda: users.states(key.public_key), states)
    moved = users.wallet(key.public_key, new)
    assert result["key_id"] == (moved if initiator in new else key)[initiator].key_id
    for shown in (party.key for party in moved.parties.values()):
        assert (shown["name"], shown["threshold"]) == ("Treasury", threshold)
        assert shown["party_names"] == {party.keygen_id: name for name, party in moved.parties.items()}
    moved.sign(moved.body(signers=list(new[1 - threshold :])), at=new[0])

    call.until_ended()
    for name in states:
        plan = call.move(name)["plan"]
        assert (plan["state"], plan["initiator"], plan["joining"]) == ("done", initiator, list(joining))
        assert len(call.decisions(name, "taken")) == 1


def own_deletion(call: Call, name: str, rid: str) -> list[tuple[object, ...]]:
    """Return state, decider and reason of the deletion of a vertex's old share, and whether its times are in order."""
    query = """SELECT state, decided_by, reason, ready_at <= confirmed_at AND confirmed_at <= erased_at
                 FROM audit_deletion WHERE own AND attempt = %s"""
    return call.cluster.sql(name, query, rid)


def test_nothing_is_dealt_before_the_last_approval_which_also_confirms_the_deletions(users: Users) -> None:
    key = users.make_key()
    call = users.reshare(key, "abd")
    call.decide("ab")
    users.accept(call, "d")
    call.until_peers_are(b="ready", c="approval", d="ready")
    seen = {"a": "ready", "b": "ready", "c": "approval", "d": "ready"}
    until(lambda: outcomes({"peers": call.move("d")["plan"]["vertices"]}), seen)
    key.sign()
    assert (call.attempts(), users.states(key.public_key)) == (0, {name: ["active"] for name in "abc"})

    call.decide("c")
    rid = call.result()["rid"]
    for name in "abc":
        until(lambda name=name: own_deletion(call, name, rid), [("erased", "admin", f"move {call.id}", True)])
    assert own_deletion(call, "d", rid) == []
    query = "SELECT sealed_share FROM keys_keyshare WHERE id = %s"
    assert [call.cluster.sql(name, query, key[name].key_id) for name in "abc"] == [[(None,)]] * 3


def test_joiner_signs_under_the_rules_that_the_old_quorum_passes_on(users: Users) -> None:
    key = users.make_key()
    key.set_policy("a")
    key.set_rule("c", "message_prefix", prefixes=["aa"])
    moved = replace_c(users, key)
    taken = policy_of(moved["d"])
    assert (taken["callers"], taken["callers_sign_anything"]) == (["a", "b"], False)
    moved.sign(moved.body(msg="aa01", signers=["d"]))
    moved.sign(moved.body(msg="aa02", signers=["a"]), at="d")
    assert outcomes(moved.refusal(moved.body(msg="bb01", signers=["d"])))["d"] == "refused"
    moved.sign(moved.body(msg="bb01", signers=["b"]))


def test_joiner_declines_the_rules_for_its_own_policy(cluster: Companies, users: Users) -> None:
    key, admin = users.make_key(), cluster.admins["d"]
    key.set_rule("c", "message_prefix", prefixes=["aa"])
    own = create_policy(admin, add_built_in_rule(admin, "message_prefix", prefixes=["bb"]), callers=["a"])
    moved = replace_c(users, key, policy_id=own)
    assert (moved["d"].key["policy_id"], moved["d"].key["received_policies"]) == (own, [])
    moved.sign(moved.body(msg="bb01", signers=["d"]))
    assert outcomes(moved.refusal(moved.body(msg="aa01", signers=["d"])))["d"] == "refused"


def test_joiner_takes_the_place_of_the_leaver_among_the_callers(users: Users) -> None:
    key = users.make_key()
    key.set_policy("a", callers="b")
    before = {name: policy_of(key[name]) for name in "ab"}
    assert before["b"]["callers"] == ["a", "c"]
    moved = replace_c(users, key)
    assert policy_of(moved["b"]) == before["b"] | {"callers": ["a", "d"]}
    moved.sign(moved.body(signers=["b"]), at="d")
    assert policy_of(moved["a"]) == before["a"], "the leaver was no caller at a, so the joiner is none"
    assert outcomes(moved.refusal(moved.body(signers=["a"]), at="d"))["a"] == "refused"


def test_policy_that_another_key_has_is_copied_and_stays_as_it_is(users: Users) -> None:
    key, other = users.make_key(), users.make_key("abcd")
    shared = policy_of(key["b"])
    attach = {"key_id": other["b"].key_id, "policy_id": shared["policy_id"], "callers_sign_anything": True}
    other["b"].admin.ok(route("attach-policy-to-key"), attach)
    moved = replace_c(users, key)
    assert (policy_of(moved["b"])["callers"], policy_of(other["b"])) == (["a", "d"], shared)
    moved.sign(moved.body(signers=["b"]), at="d")
    other.sign(other.body(signers=["b"]), at="c")
    assert outcomes(other.refusal(other.body(signers=["b"]), at="d"))["b"] == "refused"


def test_keys_of_all_schemes_move_and_those_that_cannot_stay_where_they_are(users: Users) -> None:
    keys = [users.make_key(scheme=scheme) for scheme in SCHEMES]
    changed, held_by_d, without_c = users.make_key(), users.make_key("acd"), users.make_key("ab")
    call = users.begin("POST /moves", {"from": "c", "to": "d"})
    assert call.accepted["move_ids"] == [call.id]
    call.decision("b")
    changed.set_rule("b", "message_prefix", prefixes=["aa"])
    call.decide("ac")
    users.accept(call, "d")
    call.decide("b")  # last, because b then leaves the key out, which replaces the decisions that still wait

    result = call.result()
    assert result["moved"] == [key.public_key for key in keys]
    assert result["failed"] == {
        changed.public_key: "b skipped the key because it has changed on that vertex: ask again",
        held_by_d.public_key: "to: d already holds a share of this key",
    }
    for key in keys:
        until(lambda key=key: users.states(key.public_key), C_TO_D)
        moved = users.wallet(key.public_key, "abd")
        moved.sign(moved.body(signers=["d"]))
    for key in (changed, held_by_d, without_c):
        assert users.states(key.public_key) == {name: ["active"] for name in key.parties}
    changed.sign(changed.body(signers=["c"]))
    call.until_ended()
    for name in "abcd":
        assert (call.move(name)["stages"], len(call.decisions(name, "taken"))) == ({"moved": 3, "refused": 1}, 1)


def test_keys_of_two_quorums_move_under_one_call(cluster: Companies, users: Users) -> None:
    keys = {"abd": users.make_key("abc"), "ad": users.make_key("ac")}
    call = users.begin("POST /moves", {"from": "c", "to": "d", "key_ids": [key.public_key for key in keys.values()]})
    for move_id, key in zip(call.accepted["move_ids"], keys.values(), strict=True):
        move = Plan(cluster, move_id)
        move.decide("".join(key.parties))
        users.accept(move, "d")
    moved = [key.public_key for key in keys.values()]
    assert call.result().items() >= {"move_ids": call.accepted["move_ids"], "moved": moved, "failed": {}}.items()
    for names, key in keys.items():
        users.wallet(key.public_key, names).sign(key.body(signers=["d"]))


def test_each_vertex_proves_the_move_that_the_leaver_had_rejected(users: Users, tmp_path: Path) -> None:
    key = users.make_key(name="Treasury")
    rejected = users.reshare(key, "abd")
    rejected.decide("a")
    rejected.decide("c", "reject")
    until(lambda: [rejected.move(name)["stages"] for name in "abcd"], [{"refused": 1}] * 4)
    call = users.reshare(key, "abd", absent=["c"])
    call.decide("ab")
    users.accept(call, "d")
    call.result()
    (cards := tmp_path / "cards").write_text("\n".join(users[name].ok("GET /card")["card"] for name in "abcd"))
    for name in "cda":
        until(lambda name=name: users[name].ok("GET /report")["settled"], True)
        with Vertex(users[name].url, users.api_keys[name]) as vertex:
            ran = command(vertex, "report", str(tmp_path / name), "--key", key.public_key, "--at", name)
        checked = verify_offline(tmp_path / name, "--cards", str(cards))
        assert (ran.exit_code, checked.returncode) == (0, 0), ran.stderr + checked.stderr
        assert findings_in(checked.stdout) == findings_in(ran.stdout)
        assert re.search(
            r"Left: c\. Joined: d\..*\n  c +leaves, absent[^\n]* rejected [^\n]* erased 2", ran.stdout, re.S
        )
    with Vertex(users["a"].url, users.api_keys["a"]) as vertex:
        assert command(vertex, "proof", str(tmp_path / "first")).exit_code == 0
    for printed in (ran.stdout, verify_offline(tmp_path / "first").stdout):
        assert "1 of 1 keys have moved, and all their old shares are erased" in printed
        assert re.search(f"{rejected.id}.*: NOT carried out\n.* rejected", printed)
