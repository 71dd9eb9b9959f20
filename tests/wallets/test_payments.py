"""Each payment is made once, whatever nodes and peers do. tests/ethereum/ shows that on real vertices."""

from datetime import timedelta

import pytest
from django.db.models.functions import Now

from keys.models import Stop
from keys.safeguards import stopping
from tests.wallets.cases import (
    COUNT,
    HOUR,
    LOOK_UP,
    NAMED,
    NO_QUORUM,
    ONCE,
    SEND,
    TWICE,
    UNSURE,
)
from tests.wallets.pool import ETHER, GWEI, Signed
from tests.wallets.scene import ORDER, OTHER, PAYMENT, SILENCE, URL, Scene, refusing, scene, signature_of
from transactions.ethereum import keccak256
from wallets.models import Payment

pytestmark = pytest.mark.check

__all__ = ["scene"]


def test_identical_items_of_an_array_are_one_payment_also_after_an_error(scene: Scene) -> None:
    array = [{"id": each, "method": "eth_sendTransaction", "params": [PAYMENT]} for each in range(2)]
    scene.lies[SEND] = refusing("down")
    assert [each["error"]["data"]["nonce"] for each in scene.api.call(URL, array).json()] == [0, 0]
    del scene.lies[SEND]
    first, second = scene.api.call(URL, array).json()
    assert (first["result"], second["error"]["data"]["err_code"]) == (scene.signed[0].hash, "duplicate_payment")
    assert scene.paid() == ONCE


NODE_FAULTS = {
    "silence": lambda truth: SILENCE,
    "silence after taking it": lambda truth: truth() and SILENCE,
    "nonce too low": refusing("nonce too low"),
    "nonce too low after taking it": refusing("nonce too low", although_done=True),
    "already known": refusing("already known"),
    "another hash": lambda truth: "0x" + "ab" * 32,
    "null": lambda truth: None,
}


@pytest.mark.parametrize("fault", NODE_FAULTS)
def test_nothing_that_a_node_says_causes_a_second_nonce(scene: Scene, fault: str) -> None:
    scene.lies = {SEND: NODE_FAULTS[fault], LOOK_UP: lambda truth: None, COUNT: lambda truth: "0x0"}
    assert [scene.pay(), scene.pay()] == [UNSURE, UNSURE]
    named = scene.error["data"]["transaction_hash"]
    scene.lies = {}
    assert (scene.pay(), scene.paid(), len(scene.signed)) == (named, ONCE, 1)


def test_hash_is_returned_if_the_node_has_the_transaction_despite_its_error(scene: Scene) -> None:
    scene.lies[SEND] = refusing("nonce too low", although_done=True)
    assert scene.pay() == scene.mined[0].hash


def test_worker_sends_again_what_the_node_has_lost(scene: Scene) -> None:
    scene.mines = False
    sent = scene.pay()
    scene.pool.clear()
    scene.work()
    assert scene.pool[0].hash == sent


def test_lagging_node_causes_no_second_use_of_a_nonce(scene: Scene) -> None:
    scene.pay()
    scene.work()
    scene.lies[COUNT] = lambda truth: "0x0"
    scene.pay("second")
    assert scene.paid() == TWICE


def test_caller_learns_that_an_older_transaction_has_the_nonce(scene: Scene) -> None:
    for key in "ABC":
        scene.pay(key, to=OTHER)
    Payment.objects.all().delete()
    scene.lies[COUNT] = lambda truth: "0x0"
    scene.pay()
    scene.lies = {}
    assert (scene.pay(), scene.error["data"]["mined_hash"]) == ("not_ready", scene.mined[0].hash)
    scene.finalize()
    assert [scene.pay(), scene.pay()] == ["not_paid", scene.mined[3].hash]


def test_false_report_of_a_used_nonce_only_delays_a_payment(scene: Scene) -> None:
    scene.lies = {SEND: refusing("down")}
    scene.pay()
    scene.lies = {COUNT: lambda truth: "0x9"}
    scene.work()
    scene.lies = {}
    scene.work(later=2 * HOUR)
    assert (scene.pay(), scene.paid()) == (scene.signed[0].hash, ONCE)


@pytest.mark.parametrize(("later", "paid"), [(HOUR * 0.9, ONCE), (HOUR, TWICE)], ids=["within", "after"])
def test_final_payment_closes_an_hour_after_it_was_mined(scene: Scene, later: timedelta, paid: list) -> None:
    scene.lies[SEND] = refusing("down")
    scene.pay()
    scene.lies = {}
    scene.work(2)
    scene.finalize()
    scene.work(later=later)
    scene.pay()
    assert scene.paid() == paid


def test_withheld_signature_fixes_the_bytes(scene: Scene) -> None:
    scene.local_failures = ["withheld", NO_QUORUM]
    assert [scene.pay(), scene.pay()] == [UNSURE, UNSURE]
    scene.base_fee = 11 * GWEI
    assert scene.pay() == scene.mined[0].hash
    assert scene.signed[0].transaction == scene.signed[1].transaction


@pytest.mark.parametrize("signed_again", [False, True])
def test_repetition_gets_the_hash_that_a_withholding_peer_has_sent(scene: Scene, signed_again: bool) -> None:
    scene.local_failures, scene.lies[SEND] = ["withheld"], refusing("down")
    scene.pay()
    scene.work(int(signed_again))
    scene.lies = {}
    withheld = scene.submit(scene.signed[0])
    for key in "ABCDE":
        scene.pay(key, to=OTHER)
    assert (scene.pay(), len(scene.mined)) == (withheld, 6)


def test_node_cannot_invent_a_signature(scene: Scene) -> None:
    scene.pay(to=OTHER)
    scene.local_failures = ["withheld"]
    scene.pay()
    forged = {"timestamp": "0x1", "transactions": [scene.mined[0].json | {"nonce": "0x1"}]}
    scene.lies = {COUNT: lambda truth: "0x2", "eth_getBlockByNumber": lambda truth: forged}
    scene.lies["eth_getTransactionReceipt"] = lambda truth: {"transactionHash": truth.args[1][0], "blockNumber": "0x1"}
    scene.local_failures = [NO_QUORUM]
    assert (scene.pay(), scene.error["data"].keys() & {"transaction_hash", "state"}) == (UNSURE, set())


def test_signature_of_an_earlier_attempt_of_the_same_call_is_found(scene: Scene) -> None:
    scene.lies[SEND] = refusing("down")
    scene.pay()
    own = scene.signed[0].transaction
    withheld = scene.submit(Signed(own, signature_of(keccak256(own.encode()))))
    scene.lies = {}
    assert scene.pay() == withheld


def test_node_cannot_replace_a_signature_by_its_invalid_twin(scene: Scene) -> None:
    scene.mines = False
    sent, signed = scene.pay(), scene.signed[0]
    twin = signed.json | {"s": hex(ORDER - int(signed.signature["s"], 16)), "v": hex(1 - signed.signature["v"])}
    block = {"timestamp": "0x1", "transactions": [twin]}
    scene.lies = {COUNT: lambda truth: "0x1", LOOK_UP: lambda truth: None, "eth_getBlockByNumber": lambda truth: block}
    scene.lies["eth_getTransactionReceipt"] = lambda truth: (
        None if truth.args[1] == [sent] else {"transactionHash": truth.args[1][0], "blockNumber": "0x1"}
    )
    scene.work()
    assert bytes(Payment.objects.get().signed) == signed.raw
    assert sent == signed.hash


def test_silent_node_never_causes_the_advice_to_pay_anew(scene: Scene) -> None:
    scene.lies = {SEND: lambda truth: truth() and SILENCE, LOOK_UP: lambda truth: SILENCE}
    scene.lies["eth_getTransactionReceipt"] = lambda truth: SILENCE
    assert (scene.pay(), "Retry exactly the same" in scene.error["message"]) == (UNSURE, True)


def test_retry_continues_a_signed_payment_before_an_identical_unsigned_one(scene: Scene) -> None:
    """Stored data can have both."""
    scene.lies[SEND] = refusing("down")
    scene.pay()
    Payment.objects.create(**Payment.objects.values("user_id", "chain", "sender", "fingerprint").get())
    scene.lies = {}
    assert (scene.pay(), len(scene.signed)) == (scene.signed[0].hash, 1)


def test_payment_on_a_reset_chain_makes_the_earlier_ones_due(scene: Scene) -> None:
    scene.pay()
    Payment.objects.update(due_at=Now() + HOUR)
    scene.mined.clear()
    scene.pay(to=OTHER)
    assert Payment.objects.get(due_at__lte=Now()).nonce == 0


def test_stopped_vertex_sends_nothing(scene: Scene) -> None:
    scene.lies[SEND] = refusing("down")
    scene.pay()
    scene.lies = {}
    stopping.stop(actor="admin", reason="theft")
    scene.work()
    assert (scene.pay(to=OTHER), scene.pay(), scene.paid()) == ("vertex_stopped", UNSURE, [])
    assert "this vertex is stopped" in scene.error["message"]
    Stop.objects.all().delete()
    scene.work()
    assert scene.paid() == ONCE


UNSENDABLE = {
    "serves chain 5": ({}, {"eth_chainId": lambda truth: "0x5"}),
    "impossible nonce": ({}, {COUNT: lambda truth: hex(2**64)}),
    "block is malformed": ({}, {"eth_getBlockByNumber": lambda truth: []}),
    "VERTEX_ETHEREUM_MAX_FEE": ({}, {"eth_maxPriorityFeePerGas": lambda truth: hex(10_000 * GWEI)}),
    "execution reverted": ({}, {"eth_estimateGas": refusing("execution reverted")}),
    "insufficient funds": ({"value": hex(100 * ETHER)}, {}),
    "intrinsic gas too low": ({"gas": hex(21_000), "data": "0x01"}, {}),
    "exceeds block gas limit": (NAMED | {"gas": hex(30_000_001)}, {}),
    "less than block base fee": ({"maxFeePerGas": "0x1"}, {}),
    "500 unmined transactions": ({}, {COUNT: lambda truth: hex(500 * (truth.args[1][1] == "pending"))}),
    "nonce too low": (NAMED, {COUNT: lambda truth: "0x1"}),
}


@pytest.mark.parametrize("words", UNSENDABLE)
def test_payment_that_no_node_would_take_is_not_signed(scene: Scene, words: str) -> None:
    changed, scene.lies = UNSENDABLE[words]
    scene.pay(**changed)
    assert "nothing was signed" in scene.error["message"]
    assert (words in scene.error["message"], scene.signed) == (True, [])


def test_chain_without_base_fee_gets_a_legacy_transaction(scene: Scene) -> None:
    scene.base_fee = None
    scene.pay()
    assert (scene.mined[0].transaction.type, scene.mined[0].transaction.max_fee_per_gas) == (0, GWEI)
    assert (scene.pay(type="0x2"), len(scene.signed)) == ("executor_result", 1)


def test_unmined_payments_count_against_the_balance(scene: Scene) -> None:
    scene.mines = False
    scene.pay(value=hex(60 * ETHER))
    assert (scene.pay(value=hex(60 * ETHER)), len(scene.signed)) == ("executor_result", 1)
