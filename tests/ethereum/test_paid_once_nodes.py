"""Tests of payments through a node that fails or lies. The chain's balances are the judge."""

from contextlib import suppress

import pytest

from tests.ethereum.chain import ETHER, RpcError
from tests.ethereum.payer import SEND, Payer
from tests.ethereum.proxies import Fault, change, honest, lose_answer, lose_request, refuse, unavailable
from tests.vertices.outside import until

NOT_TAKEN = {
    "nonce too low": refuse("nonce too low"),
    "already known": refuse("already known"),
    "lost request": lose_request,
    "invented hash": lambda call: call.lie(result="0x" + "ab" * 32),
}
TAKEN = {
    "nonce too low": refuse("nonce too low", passes_on=True),
    "already known": refuse("already known", passes_on=True),
    "lost answer": lose_answer,
    "HTTP 503": unavailable,
}
PROPOSALS = {
    "huge price": (
        "eth_maxPriorityFeePerGas",
        change(lambda _: hex(ETHER)),
        "executor_result",
        "VERTEX_ETHEREUM_MAX_FEE",
    ),
    "huge base fee": (
        "eth_getBlockByNumber",
        change(lambda block: block | {"baseFeePerGas": hex(ETHER)}),
        "executor_result",
        "VERTEX_ETHEREUM_MAX_FEE",
    ),
    "huge gas": ("eth_estimateGas", change(lambda _: hex(2**60)), "executor_result", "VERTEX_ETHEREUM_MAX_FEE"),
    "another chain": ("eth_chainId", change(lambda _: "0x1"), "not_ready", "serves chain 1"),
    "impossible nonce": ("eth_getTransactionCount", change(lambda _: hex(2**64)), "not_ready", "impossible nonce"),
}


@pytest.mark.parametrize("fault", NOT_TAKEN.values(), ids=NOT_TAKEN)
def test_transaction_that_the_node_has_not_taken_is_sent_again_unchanged(payer: Payer, fault: Fault) -> None:
    payer.node.on(SEND, fault, payer.recipient)
    [signed] = {payer.fail("may_be_signed", "is signed")["transaction_hash"] for _ in range(2)}
    assert payer.chain.nonce(payer.sender) == 0
    payer.heal()
    assert payer.pay() == signed
    assert (payer.verdict(), len(payer.sent())) == ((1, 1), 1)


@pytest.mark.parametrize("fault", TAKEN.values(), ids=TAKEN)
def test_transaction_that_the_node_has_taken_and_denies_is_paid_once(payer: Payer, fault: Fault) -> None:
    payer.node.on(SEND, fault, payer.recipient)
    payer.node.on("eth_getTransactionByHash", change(lambda _: None))
    with payer.unmined():
        [signed] = {payer.fail("may_be_signed", "is signed")["transaction_hash"] for _ in range(2)}
    assert payer.pay() == signed  # the block shows it
    assert (payer.verdict(), len(payer.sent())) == ((1, 1), 1)


def test_transaction_that_is_really_known_already_gets_its_hash(payer: Payer) -> None:
    with payer.unmined():
        payer.node.on(SEND, lambda call: (call.pass_on(), honest(call)), payer.recipient)
        signed = payer.pay()
    payer.chain.receipt(signed)
    assert (payer.verdict(), len(payer.sent())) == ((1, 1), 1)


def use_the_first_nonce_elsewhere(payer: Payer) -> None:
    signed = []

    def is_signed() -> bool:
        with suppress(RpcError):  # on a slow machine the call can run out of time
            signed.append(payer.account.rpc.call("eth_signTransaction", payer.other().request(nonce=0)))
        return bool(signed)

    until(is_signed, True)
    payer.chain.receipt(payer.chain.call(SEND, *signed))


def test_payment_with_a_nonce_that_was_reported_too_low_gets_no_second_one(payer: Payer) -> None:
    use_the_first_nonce_elsewhere(payer)
    payer.node.on("eth_getTransactionCount", change(lambda _: "0x0"), payer.sender)
    signed = payer.fail("may_be_signed", "is signed")["transaction_hash"]
    payer.heal()
    assert payer.fail("not_ready", "nothing was paid")["transaction_hash"] == signed
    assert (payer.verdict(), len(payer.sent())) == ((0, 1), 1)


def test_payment_whose_nonce_is_really_used_gets_no_second_one(payer: Payer) -> None:
    payer.node.on(SEND, lose_request, payer.recipient)
    payer.fail("may_be_signed", "is signed")
    use_the_first_nonce_elsewhere(payer)
    payer.heal()
    payer.chain.finalize()
    payer.fail("not_paid", "was replaced")
    assert (payer.verdict(), len(payer.sent())) == ((0, 1), 1)
    payer.pay("anew")
    assert payer.verdict() == (1, 2)


@pytest.mark.parametrize(("method", "fault", "err_type", "words"), PROPOSALS.values(), ids=PROPOSALS)
def test_nothing_is_signed_on_a_wild_proposal(
    payer: Payer, method: str, fault: Fault, err_type: str, words: str
) -> None:
    payer.node.on(method, fault)
    payer.fail(err_type, words)
    assert (payer.held_nonces(), payer.sent()) == ([], set())
    payer.heal()
    payer.pay()
    assert payer.verdict() == (1, 1)


def test_silent_node_is_named_and_the_repetition_pays_once(payer: Payer) -> None:
    payer.node.on("*", payer.gate().before(honest))
    payer.fail("not_ready", "did not respond")
    payer.heal()
    payer.pay()
    assert payer.verdict() == (1, 1)


def test_vertex_sends_a_signed_payment_without_a_repetition(payer: Payer) -> None:
    payer.node.on(SEND, lose_request, payer.recipient)
    signed = payer.fail("may_be_signed", "is signed")["transaction_hash"]
    payer.heal()
    assert payer.verdict() == (1, 1)
    assert payer.pay() == signed
    assert payer.verdict() == (1, 1)


def test_node_that_lags_behind_makes_no_two_payments_share_a_nonce(payer: Payer) -> None:
    payer.node.on("eth_getTransactionCount", change(lambda _: "0x0"), payer.sender)
    assert len({payer.pay(key) for key in "ABC"}) == 3
    assert payer.verdict() == (3, 3)


def test_payment_with_a_nonce_that_was_reported_too_high_is_made_once(payer: Payer) -> None:
    payer.node.on("eth_getTransactionCount", change(lambda _: "0x2"), payer.sender)
    payer.node.on(SEND, refuse("nonce too high"), payer.recipient)
    signed = payer.fail("may_be_signed", "is signed")["transaction_hash"]
    payer.heal()
    assert payer.pay() == signed
    later = payer.other()
    for key in "ABC":
        later.pay(key)
    (paid, _), (paid_later, _) = payer.verdict(), later.verdict()
    assert (paid, paid_later, len(payer.sent())) == (1, 3, 1)


def test_node_that_reports_an_unused_nonce_as_used_loses_no_payment(payer: Payer) -> None:
    payer.node.on(SEND, refuse("nonce too low"), payer.recipient)
    signed = payer.fail("may_be_signed", "is signed")["transaction_hash"]
    payer.node.on("eth_getTransactionCount", change(lambda _: "0x1"), payer.sender)
    payer.fail("may_be_signed", "reports this nonce as used")
    payer.heal()
    assert payer.pay() == signed
    assert (payer.verdict(), len(payer.sent())) == ((1, 1), 1)
