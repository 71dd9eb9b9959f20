"""Tests of repeated, equal, approved and replaced payments on real vertices. The chain's balances are the judge."""

import pytest

from tests.ethereum.payer import AMOUNT, SEND, Payer
from tests.ethereum.proxies import lose_request
from tests.vertices.outside import until

REFUSED = "policy_validation_failed"


def test_retry_after_the_response_is_refused_with_the_hash(payer: Payer) -> None:
    sent = payer.pay()
    assert payer.fail("executor_result", "already sent")["transaction_hash"] == sent
    assert payer.verdict() == (1, 1)


def test_identical_requests_at_once_are_one_payment(payer: Payer) -> None:
    first = payer.begin_until("signed but not sent")
    payer.node.heal()
    second = payer.attempt()
    payer.heal()
    assert payer.pay(after=second) == payer.pay(after=first.result())
    assert payer.verdict() == (1, 1)


def test_idempotency_key_names_one_payment_also_after_its_answer(payer: Payer) -> None:
    [first] = set(payer.threads.map(payer.pay, ["invoice 1"] * 3))
    assert payer.pay("invoice 1") == first
    payer.other().fail("bad_request_params", "Idempotency-Key", "invoice 1")
    assert payer.verdict() == (1, 1)
    assert payer.pay("invoice 2") != first
    assert payer.verdict() == (2, 2)


@pytest.mark.parametrize("approvers", ["a", "bc"], ids=["at the initiator", "at the peers only"])
def test_late_approval_blocks_no_other_payment_and_passes_once(payer: Payer, approvers: str) -> None:
    payer.limit(approvers, approve_above=AMOUNT // 2)
    payer.fail(REFUSED, "approv")
    between = payer.other()
    for key in "AB":
        between.pay(key)
    assert between.verdict() == (2, 2)
    for name in approvers:
        payer.fail(REFUSED, f"{name} is waiting")
    for name in approvers:
        payer.approve(name)
    between.pay("C")
    assert payer.verdict() == (0, 3)
    payer.pay()
    assert payer.verdict() == (1, 4)
    payer.fail(REFUSED, "approv", "second")  # no approval is left, also at the peer that has not signed
    assert payer.verdict() == (1, 4)


def test_payment_that_peers_refuse_holds_up_no_later_one(payer: Payer) -> None:
    payer.limit("bc", max_amount=AMOUNT // 2)
    later = payer.other()
    with payer.cluster.frozen("a", "worker"):
        refused = payer.begin()
        until(lambda: refused.done() or payer.held_nonces() == [0], True)
        waiting = later.begin()
        until(lambda: refused.done() or payer.held_nonces() == [0, 1], True)
    assert isinstance(refused.result(), dict)
    mined = payer.chain.receipt(later.pay(after=waiting.result()))["transactionHash"]
    nonce = int(payer.chain.call("eth_getTransactionByHash", mined)["nonce"], 16)  # 0 if both calls ran out of time
    assert (payer.verdict(), later.verdict()) == ((0, nonce + 1), (1, nonce + 1))


def test_stopped_vertex_sends_nothing_until_it_is_started(payer: Payer) -> None:
    def wait_for_checks(number: int) -> None:
        before = len(payer.node.calls("eth_getTransactionCount", payer.sender))
        until(lambda: len(payer.node.calls("eth_getTransactionCount", payer.sender)) >= before + number, True)

    payer.node.on(SEND, lose_request, payer.recipient)
    signed = payer.fail("may_be_signed", "is signed")["transaction_hash"]
    with payer.cluster.stopped("a"):
        wait_for_checks(1)  # so a worker that was sending has ended
        payer.heal()
        payer.fail("may_be_signed", "stopped")
        wait_for_checks(2)
        assert payer.chain.nonce(payer.sender) == 0
    assert payer.verdict() == (1, 1)
    assert payer.pay() == signed
    assert payer.verdict() == (1, 1)
