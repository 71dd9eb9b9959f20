"""Payments on the simulated clock, whose results don't depend on the machine's speed."""

import time

import pytest
from django.conf import settings

from tests.outside_calls.calls import Move, Payment, Refresh, require_approval, wait_until
from wallets.signing import PATIENCE

pytestmark = [pytest.mark.long, pytest.mark.django_db, pytest.mark.usefixtures("heartbeats")]


@pytest.mark.parametrize("kind", [Refresh, Move])
def test_no_payment_fails_while_the_quorum_changes(installed, kind):
    world, users = installed
    with world.running(kind.names):
        payment, responses, has_ended = Payment(world, users, "ecdsa"), [], False

        def pay_steadily():
            while not has_ended:
                responses.append(payment.request_without_key(wei=1 + len(responses)))
                time.sleep(0.2)

        payer, change = world.scheduler.start(pay_steadily), kind(world, users, "ecdsa")
        change.perform()
        change.settle()
        before = len(responses)
        wait_until(lambda: len(responses) > before + 1)
        has_ended = True
        world.scheduler.join(payer)
        assert [response.get("result", response) for response in responses] == [x.hash for x in world.node.chain.mined]


@pytest.fixture
def slow_payment(installed, monkeypatch):
    """A payment whose peers each take longer than a wallet waits, but are within VERTEX_PEER_TIMEOUT."""
    world, users = installed
    monkeypatch.setattr(settings, "VERTEX_PEER_TIMEOUT", 10.0)
    with world.running("abc"):
        world.slow = dict.fromkeys("bc", (PATIENCE + 0.5, PATIENCE + 1))
        yield Payment(world, users, "ecdsa")


def test_keyed_payment_outlasts_its_response_and_a_retry_joins_it(slow_payment):
    begun, error = time.time(), slow_payment.request("invoice")["error"]["data"]
    assert time.time() - begun < PATIENCE
    assert (error["err_type"], error["advice"], error["nonce"]) == ("may_be_signed", "repeat", 0)
    assert slow_payment.request("invoice")["result"] == slow_payment.world.node.chain.mined[0].hash
    assert slow_payment.a.values("SELECT action FROM keys_operation WHERE with_peers") == ["ecdsa.sign"]


def test_keyed_payment_can_extend_its_wait(slow_payment):
    assert slow_payment.request("invoice", prefer="wait=30")["result"] == slow_payment.world.node.chain.mined[0].hash


def test_payment_without_a_key_ends_with_its_response(slow_payment):
    assert "error" in slow_payment.request_without_key()
    time.sleep(90)
    assert slow_payment.world.node.chain.signed == []


def test_retry_joins_the_question_to_slow_peers(slow_payment):
    require_approval(slow_payment.a, "ecdsa")
    errors = [slow_payment.request("invoice")["error"]["data"] for _ in range(2)]
    assert [(error["err_type"], "decision_id" in error) for error in errors] == [
        ("not_ready", False),
        ("policy_validation_failed", True),
    ]
    slow_payment.approve_all(slow_payment.a)
    assert slow_payment._pay("invoice") == slow_payment.world.node.chain.mined[0].hash
