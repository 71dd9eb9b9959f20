"""Tests of calls that operators must approve, at the initiator or at its peers."""

from collections.abc import Callable
from uuid import uuid4

import pytest

from keys.safeguards.lost_periods import LAST
from tests.faults.evidence import Vault
from tests.vertices.outside import Caller, until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.conftest import Wallets
from tests.vertices.peers.wallets import OpenCall, Wallet, outcomes

pytestmark = pytest.mark.long

SetClocks = Callable[[str, float], None]
TWO_HOURS = 7_200  # longer than VERTEX_APPROVAL_LIFE
INITIATOR_LAST = "dcba"  # so no letter is written while the clocks differ


@pytest.mark.parametrize("approvers", ["a", "b", "ab"])
def test_synchronous_call_names_the_approvers_and_passes_when_repeated(
    cluster: Companies, wallet: Wallet, approvers: str
) -> None:
    wallet.set_rule(approvers, "operator_approval")
    body, key = wallet.body(signers=["b"]), str(uuid4())
    for waiting in (approvers[done:] for done in range(len(approvers))):
        error = wallet.refusal(body, idempotency_key=key)
        named = {"a": error.get("decision_id")} | {peer["name"]: peer.get("decision_id") for peer in error["peers"]}
        decisions = {name: cluster.until_decision_is(name, body, "proposed") for name in waiting}
        assert error["err_type"] == "policy_validation_failed"
        assert {name: each for name, each in named.items() if each} == decisions
        for name, decision in decisions.items():
            assert f"{name} is waiting for its operators' approval (decision {decision})" in error["err_msg"]
        cluster.decide(waiting[0], body)
    assert wallet.released(body) == ""
    wallet.sign(body, idempotency_key=key)


def test_no_operator_is_needed_if_another_peer_signs(cluster: Companies, wallet: Wallet) -> None:
    wallet.set_rule("b", "operator_approval")
    wallet.sign(body := wallet.body())
    assert wallet.released(body) == "ac"
    cluster.until_decision_is("b", body, "void")


def test_call_is_signed_after_an_approval_two_hours_later(
    cluster: Companies, wallet: Wallet, set_clocks: SetClocks
) -> None:
    wallet.set_rule("bc", "operator_approval")
    call = wallet.begin(body := wallet.body())
    cluster.until_waiting(call, "bc")
    set_clocks(INITIATOR_LAST, TWO_HOURS)
    assert call.operation["state"] == "pending"
    cluster.decide("c", body)
    assert call.end() is None
    assert wallet.released(body) == "ac"
    cluster.until_decision_is("b", body, "void")


@pytest.mark.parametrize("order", ["ab", "ba", "bc"])
def test_early_approval_holds_until_the_second_vertex_approves(
    cluster: Companies, wallets: Wallets, set_clocks: SetClocks, order: str
) -> None:
    wallet, (first, second) = wallets("abcd", 3), order
    wallet.set_rule(order, "operator_approval")
    call = wallet.begin(body := wallet.body(signers=["b", "c"]))
    cluster.until_waiting(call, order.replace("a", ""))
    cluster.decide(first, body)
    cluster.until_waiting(call, second.replace("a", ""))
    set_clocks(INITIATOR_LAST, TWO_HOURS)
    assert wallet.released(body) == ""
    cluster.decide(second, body)
    assert call.end() is None
    assert [len(cluster.decisions(name, body)) for name in order] == [1, 1]


def test_approval_of_a_synchronous_call_lapses(cluster: Companies, wallet: Wallet, set_clocks: SetClocks) -> None:
    wallet.set_rule("b", "operator_approval")
    wallet.refusal(body := wallet.body(signers=["b"]))
    cluster.decide("b", body)
    set_clocks(INITIATOR_LAST, TWO_HOURS)
    assert outcomes(wallet.refusal(body))["b"] == "approval"
    assert len(cluster.decisions("b", body)) == 2


def test_call_ends_when_the_last_peer_rejects_it(cluster: Companies, wallet: Wallet) -> None:
    wallet.set_rule("bc", "operator_approval")
    call = wallet.begin(body := wallet.body())
    cluster.until_waiting(call, "bc")
    cluster.decide("b", body, "reject")
    cluster.until_waiting(call, "c")
    cluster.decide("c", body, "reject")
    error = call.error()
    assert (error["err_type"], outcomes(error)) == ("policy_validation_failed", {"b": "refused", "c": "refused"})


@pytest.mark.parametrize(("rejects", "other"), ["ab", "ba"])
def test_rejection_by_a_needed_signer_ends_the_call_and_the_other_decision(
    cluster: Companies, wallet: Wallet, rejects: str, other: str
) -> None:
    wallet.set_rule("ab", "operator_approval")
    call = wallet.begin(body := wallet.body(signers=["b"]))
    cluster.until_waiting(call, "b")
    cluster.decide(rejects, body, "reject")
    assert call.error()["err_type"] == "policy_validation_failed"
    cluster.until_decision_is(other, body, "void")
    assert wallet.released(body) == ""


def test_deadline_ends_the_call_and_its_decisions(cluster: Companies, wallet: Wallet, set_clocks: SetClocks) -> None:
    wallet.set_rule("ab", "operator_approval")
    call = wallet.begin(body := wallet.body(signers=["b"]), prefer="respond-async, expires-in=300")
    cluster.until_waiting(call, "b")
    set_clocks("a", 301)
    error = call.error()
    assert (error["err_type"], outcomes(error)["b"]) == ("policy_validation_failed", "approval")
    assert "signed in time" in error["err_msg"]
    for name in "ab":
        cluster.until_decision_is(name, body, "void")


def test_cancelled_call_ends_its_decisions_and_cannot_be_approved(cluster: Companies, wallet: Wallet) -> None:
    wallet.set_rule("ab", "operator_approval")
    call = wallet.begin(body := wallet.body(signers=["b"]))
    cluster.until_waiting(call, "b")
    decisions = {name: cluster.until_decision_is(name, body, "proposed") for name in "ab"}
    waiting = call.operation
    assert waiting["decision_id"] == decisions["a"]
    assert {"name": "b", "outcome": "approval", "decision_id": decisions["b"]} in [
        {field: text for field, text in peer.items() if field != "err_type"} for peer in waiting["peers"]
    ]
    answer = wallet["a"].user.ok(f"POST /operations/{call.id}/cancel", {})
    assert (answer["state"], answer["error"]["err_type"]) == ("failed", "executor_result")
    assert answer["error"]["err_msg"].startswith("cancelled by the API user ")
    for name, decision in decisions.items():
        cluster.until_decision_is(name, body, "void")
        assert cluster.admins[name].call(f"POST /decisions/{decision}/approve", {}).status == 400
    assert (call.operation, wallet.released(body)) == (answer, "")


def test_decision_stays_while_an_equal_call_waits_for_it(
    cluster: Companies, wallet: Wallet, set_clocks: SetClocks
) -> None:
    wallet.set_rule("ab", "operator_approval")
    body = wallet.body(signers=["b"])
    long = wallet.begin(body)
    cluster.until_waiting(long, "b")
    short = wallet.begin(body, prefer="respond-async, expires-in=300")
    cluster.until_waiting(short, "b")
    set_clocks(INITIATOR_LAST, 301)
    assert "signed in time" in short.error()["err_msg"]
    for name in "ab":
        cluster.decide(name, body)
    assert long.end() is None


def test_revoked_api_key_ends_its_call(cluster: Companies, wallet: Wallet) -> None:
    wallet.set_rule("b", "operator_approval")
    user, body = wallet["a"].user, wallet.body(signers=["b"])
    second = Caller(user.url, user.ok("POST /api-keys", {})["api_key"])
    call = OpenCall(
        wallet, "a", body, second.call("POST /ed25519/sign", body, prefer="respond-async").body["operation_id"]
    )
    cluster.until_waiting(call, "b")
    user.ok(f"DELETE /api-keys/{user.ok('GET /api-keys')['results'][-1]['api_key']}")
    assert (call.error()["err_type"], call.error()["err_code"]) == ("executor_result", "api_key_revoked")
    cluster.until_decision_is("b", body, "void")


def test_each_caller_has_at_most_100_open_decisions(cluster: Companies, wallet: Wallet) -> None:
    wallet.set_rule("b", "operator_approval")
    # Small batches, because b counts as silent if a loaded machine needs too long for one letter's decisions.
    errors = [error for _ in range(17) for error in wallet.batch([wallet.body() for _ in range(6)], signers=["b"])]
    assert sorted(outcomes(error)["b"] for error in errors if error) == ["approval"] * 100 + ["refused"] * 2
    assert outcomes(wallet.refusal(wallet.body(signers=["b"]), at="c"))["b"] == "approval"
    assert "decision_id" in wallet.refusal(wallet.body(), at="b")
    query = "SELECT asked_by, count(*) FROM audit_decision WHERE state = 'proposed' GROUP BY asked_by"
    assert dict(cluster.sql("b", query)) == {"peer:a": 100, "peer:c": 1, f"user:{wallet['b'].user_id}": 1}


def test_restored_peer_closes_the_call_that_others_have_signed_and_keeps_the_one_that_waits(
    cluster: Companies, wallet: Wallet
) -> None:
    wallet.set_rule("bc", "operator_approval")
    signed, waiting = wallet.body(), wallet.body(signers=["b"])
    calls, admin = [wallet.begin(signed), wallet.begin(waiting)], cluster.admins["b"]
    for call, peers in zip(calls, ("bc", "b"), strict=True):
        cluster.until_waiting(call, peers)
    with cluster.killed("b"):
        copy = cluster.databases.copy("b", "waiting")
    cluster.decide("c", signed)
    assert calls[0].end() is None
    admin.ok("POST /admin/policies/create-policy", {"name": f"lost-{uuid4()}"})
    [(last,)] = cluster.sql("b", "SELECT hash FROM audit_event ORDER BY seq DESC LIMIT 1")
    vertex = cluster.vertex("b")
    until(lambda: last in (Vault.at("b", vertex.keystore, vertex.master_key).journal.read(LAST) or b""), True)
    with cluster.killed("b"):
        cluster.databases.put_back("b", copy)
        cluster.use_moved_clock("b")
    cluster.until_decision_is("b", signed, "void")
    decision = cluster.until_decision_is("b", waiting, "proposed")
    until(lambda: "restore_warning" in admin.ok(f"GET /decisions/{decision}"), False)
    stop = admin.ok("GET /admin/stop")
    assert (stop["stopped"], len(stop["lost_periods"])) == (False, 1)
    cluster.decide("b", waiting)
    assert calls[1].end() is None
