"""Tests of the invited vertex, which judges and records a peer's request as it does its own user's call."""

import json
from collections.abc import Iterator
from threading import Lock

import jwt
import pytest

from tests.vertices.listener import Listener, Received
from tests.vertices.outside import until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.wallets import Wallet, outcomes
from tests.vertices.policies import RuleServer, add_external_rule, route

pytestmark = pytest.mark.long

REFUSED = {"name": "b", "outcome": "refused", "err_type": "policy_validation_failed"}
NOT_ASKED = {"name": "c", "outcome": "not_asked"}


class Judge(RuleServer):
    """A rule server that refuses the messages that begin with `bad0`."""

    _lock = Lock()

    def guard(self, wallet: Wallet, name: str) -> None:
        """Become the only rule of a key at one vertex."""
        self.vertex_keys.append(wallet[name].admin.ok("GET /identity-pubkey"))
        wallet.set_policy(name, add_external_rule(wallet[name].admin, self))

    def answer(self, received: Received) -> bytes:
        message = jwt.decode(received.body, options={"verify_signature": False})["request"]["msg"]
        with self._lock:
            self.claims = {"verdict": "deny" if message.startswith("bad0") else "approve"}
            return super().answer(received)


@pytest.fixture
def judge(listener: Listener) -> Iterator[Judge]:
    yield Judge(listener)
    listener.answer = lambda _: b""


def test_invited_vertex_has_an_operation_and_events_of_the_peer(cluster: Companies, wallet: Wallet) -> None:
    wallet.sign(body := wallet.body())
    [requested] = wallet.events("b", "sign.requested", body)
    assert requested["actor"] == "peer:a"
    operation_id = requested["data"]["operation"]
    until(lambda: cluster.admins["b"].ok(f"GET /operations/{operation_id}")["state"], "done")
    found = cluster.sql("b", "SELECT caller, action FROM keys_operation WHERE id = %s", operation_id)
    assert found == [("peer:a", "ed25519.sign")]
    assert [len(wallet.events("b", action, body)) for action in ("sign.released", "sign.done")] == [1, 1]
    assert cluster.admins["b"].ok(f"GET /payments?key={wallet['b'].key_id}")["results"] == []  # it has paid nothing


def test_refusal_reveals_no_rule_and_no_amount(cluster: Companies, wallet: Wallet) -> None:
    wallet.set_rule("b", "rate", calls=1, seconds=31_415_926)
    wallet.sign(wallet.body(signers=["b"]))
    error = wallet.refusal(wallet.body(signers=["b"]))
    assert (error["err_type"], error["peers"]) == ("policy_validation_failed", [REFUSED, NOT_ASKED])
    own_error = wallet.refusal(wallet.body(), at="b")["err_msg"]
    events = cluster.sql("a", "SELECT data FROM audit_event ORDER BY seq DESC LIMIT 10")
    for secret in ("rate ", "31415926", "limit"):
        assert secret in own_error
        assert secret not in json.dumps([error, events])


@pytest.mark.parametrize("callers", [None, "", "c"], ids=["no policy", "no grant", "grant for another peer"])
def test_peer_without_the_grant_gets_no_signature(wallet: Wallet, callers: str | None) -> None:
    wallet.set_policy("b", callers=callers or "")
    if callers is None:
        wallet["b"].admin.ok(route("detach-policy-from-key"), {"key_id": wallet["b"].key_id})
    error = wallet.refusal(body := wallet.body(signers=["b"]))
    assert (error["err_type"], error["peers"]) == ("policy_validation_failed", [REFUSED, NOT_ASKED])
    assert wallet.released(body) == ""
    wallet.sign(at="b")  # its own user needs no grant


def test_rule_server_of_the_invited_vertex_learns_the_peer(wallet: Wallet, judge: Judge) -> None:
    judge.guard(wallet, "b")
    wallet.sign(body := wallet.body(extra_data="c0ffee"))
    wallet.sign(at="b")
    asked, own = judge.requests
    assert (asked["peer"], asked["key_id"], asked["extra_data"]) == ("a", wallet["b"].key_id, "c0ffee")
    assert asked["request"]["msg"] == body["msg"]
    assert "peer" not in own


def test_request_that_a_peers_rule_server_refuses_is_signed_by_another(wallet: Wallet, judge: Judge) -> None:
    judge.guard(wallet, "b")
    wallet.sign(body := wallet.body(msg="bad001"))
    assert wallet.released(body) == "ac"
    assert wallet.refusal(wallet.body(msg="bad002", signers=["b"]))["peers"] == [REFUSED, NOT_ASKED]


def test_rule_server_of_the_invited_vertex_refuses_one_request_of_a_batch(wallet: Wallet, judge: Judge) -> None:
    judge.guard(wallet, "b")
    bodies = [wallet.body(), wallet.body(msg="bad003"), wallet.body()]
    first, error, last = wallet.batch(bodies, signers=["b"])
    assert (first, last) == (None, None)
    assert error is not None
    assert (error["err_type"], outcomes(error)["b"]) == ("policy_validation_failed", "refused")
    assert [wallet.released(body) for body in bodies] == ["ab", "", "ab"]


def test_rule_server_of_the_initiator_refuses_before_any_peer_is_asked(wallet: Wallet, judge: Judge) -> None:
    judge.guard(wallet, "a")
    refused, batch = wallet.body(msg="bad004"), [wallet.body(msg="bad005"), wallet.body()]
    assert wallet.refusal(refused)["err_type"] == "policy_validation_failed"
    assert [error and error["err_type"] for error in wallet.batch(batch)] == ["policy_validation_failed", None]
    assert [wallet.events(name, "sign.requested", body) for name in "bc" for body in (refused, batch[0])] == [[]] * 4
    assert ["peer" in request for request in judge.requests] == [False] * 3
