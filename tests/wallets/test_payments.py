"""Each payment is made once, whatever nodes, peers and operators do. tests/ethereum/ shows that on real vertices."""

from datetime import timedelta

import pytest
from django.db.models.functions import Now

from audit.models import Decision
from keys import stopping
from keys.models import Operation, Stop
from peers.signing import requests
from peers.signing.calls import SigningCall
from tests.api import alice, new_user
from tests.keys.policed import bind, decide_waiting_call, rule
from tests.wallets.scene import (
    ETHER,
    FRIEND,
    GWEI,
    ORDER,
    OTHER,
    PAYMENT,
    SENDER,
    SILENCE,
    URL,
    Scene,
    Signed,
    refusing,
    scene,
    signature_of,
)
from transactions.ethereum import keccak256
from vertex.errors import ApiError
from wallets import signing
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.models import Payment

__all__ = ["alice", "new_user", "scene"]
ONCE, TWICE = [(0, FRIEND, ETHER)], [(0, FRIEND, ETHER), (1, FRIEND, ETHER)]
FILLED = [(0, SENDER.lower(), 0), (1, OTHER, ETHER)]
SEND, COUNT, LOOK_UP = "eth_sendRawTransaction", "eth_getTransactionCount", "eth_getTransactionByHash"
REFUSED, UNSURE = "policy_validation_failed", "may_be_signed"
BY_PEER = ApiError(REFUSED, "beta refused", peers=[{"name": "beta", "outcome": "refused", "err_type": REFUSED}])
NO_QUORUM = ApiError("executor_result", "no quorum", peers=[{"name": "beta", "outcome": "silent"}])
HOUR = timedelta(hours=1)
NAMED = {"nonce": "0x0", "gas": hex(21_000), "maxFeePerGas": hex(20 * GWEI), "maxPriorityFeePerGas": "0x1"}


def limit(scene: Scene, **limits: int) -> None:
    asset = {"chain": 1, "max_fee": str(ETHER)} | {name: str(wei) for name, wei in limits.items()}
    bind(scene.key, rule("transfers", assets=[asset]))


def pay_slowly(scene: Scene, monkeypatch: pytest.MonkeyPatch, **changed: str) -> None:
    """Ask for a payment whose signing outlasts the request."""
    scene.mishaps = ["slow"]
    with monkeypatch.context() as patch:
        patch.setattr(signing.Asker, "left_to_sign", 0.0)
        assert scene.pay(**changed) == UNSURE


def test_equal_payments_are_both_made(scene: Scene) -> None:
    assert [scene.pay(), scene.pay()] == [each.hash for each in scene.mined]
    assert scene.paid() == TWICE


def test_items_of_an_array_are_separate_payments_also_after_an_error(scene: Scene) -> None:
    array = [{"id": each, "method": "eth_sendTransaction", "params": [PAYMENT]} for each in range(2)]
    scene.lies[SEND] = refusing("down")
    assert [each["error"]["data"]["nonce"] for each in scene.api.call(URL, array).json()] == [0, 1]
    del scene.lies[SEND]
    assert [each["result"] for each in scene.api.call(URL, array).json()] == [each.hash for each in scene.signed]
    assert scene.paid() == TWICE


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
    scene.pay()
    assert scene.paid() == TWICE


def test_caller_learns_that_an_older_transaction_has_the_nonce(scene: Scene) -> None:
    for _ in range(3):
        scene.pay(to=OTHER)
    Payment.objects.all().delete()
    scene.lies[COUNT] = lambda truth: "0x0"
    scene.pay()
    scene.lies = {}
    assert (scene.pay(), "gets no second nonce" in scene.error["message"]) == (UNSURE, True)


def test_too_high_count_makes_no_gaps_to_fill_and_blocks_nothing(scene: Scene) -> None:
    scene.lies[COUNT] = lambda truth: "0x2"
    scene.pay(to=OTHER)
    scene.lies = {}
    scene.work(3)
    assert len(scene.signed) == 1
    assert [scene.pay(), scene.pay()] == [each.hash for each in scene.mined[:2]]
    assert scene.paid() == [*TWICE, (2, OTHER, ETHER)]


def test_false_report_of_a_used_nonce_only_delays_a_payment(scene: Scene) -> None:
    scene.lies = {SEND: refusing("down")}
    scene.pay()
    scene.lies = {COUNT: lambda truth: "0x9"}
    scene.work()
    scene.lies = {}
    scene.work(later=2 * HOUR)
    assert (scene.pay(), scene.paid()) == (scene.signed[0].hash, ONCE)


@pytest.mark.parametrize(("later", "paid"), [(HOUR * 0.9, ONCE), (HOUR, TWICE)], ids=["within", "after"])
def test_open_request_closes_an_hour_after_it_was_mined(scene: Scene, later: timedelta, paid: list) -> None:
    scene.lies[SEND] = refusing("down")
    scene.pay()
    scene.lies = {}
    scene.work(2)
    scene.work(later=later)
    scene.pay()
    assert scene.paid() == paid


def test_withheld_signature_fixes_the_bytes(scene: Scene) -> None:
    scene.mishaps = ["withheld", NO_QUORUM]
    assert [scene.pay(), scene.pay()] == [UNSURE, UNSURE]
    scene.base_fee = 11 * GWEI
    assert scene.pay() == scene.mined[0].hash
    assert scene.signed[0].transaction == scene.signed[1].transaction


@pytest.mark.parametrize("signed_again", [False, True])
def test_repetition_gets_the_hash_that_a_withholding_peer_has_sent(scene: Scene, signed_again: bool) -> None:
    scene.mishaps, scene.lies[SEND] = ["withheld"], refusing("down")
    scene.pay()
    scene.work(int(signed_again))
    scene.lies = {}
    withheld = scene.submit(scene.signed[0])
    for _ in range(5):
        scene.pay(to=OTHER)
    assert (scene.pay(), len(scene.mined)) == (withheld, 6)


def test_node_cannot_invent_a_signature(scene: Scene) -> None:
    scene.pay(to=OTHER)
    scene.mishaps = ["withheld"]
    scene.pay()
    forged = {"transactions": [scene.mined[0].json | {"nonce": "0x1"}]}
    scene.lies = {COUNT: lambda truth: "0x2", "eth_getBlockByNumber": lambda truth: forged}
    assert (scene.pay(), "transaction_hash" in scene.error["data"]) == (UNSURE, False)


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
    block = {"transactions": [twin]}
    scene.lies = {COUNT: lambda truth: "0x1", LOOK_UP: lambda truth: None, "eth_getBlockByNumber": lambda truth: block}
    scene.work()
    assert bytes(Payment.objects.get().signed) == signed.raw
    assert sent == signed.hash


def test_silent_node_never_causes_the_advice_to_pay_anew(scene: Scene) -> None:
    scene.lies = {SEND: lambda truth: truth() and SILENCE, LOOK_UP: lambda truth: SILENCE}
    scene.lies["eth_blockNumber"] = lambda truth: SILENCE
    assert (scene.pay(), "Repeat exactly the same" in scene.error["message"]) == (UNSURE, True)


def test_repetition_continues_a_signed_payment_before_an_older_refused_one(scene: Scene) -> None:
    scene.mishaps, scene.lies[SEND] = [BY_PEER], refusing("down")
    scene.api.call(URL, [{"id": each, "method": "eth_sendTransaction", "params": [PAYMENT]} for each in range(2)])
    scene.lies = {}
    scene.pay()
    scene.work(3)
    assert scene.paid() == [FILLED[0], (1, FRIEND, ETHER)]


def test_filler_never_displaces_a_payment_whose_hash_was_returned(scene: Scene) -> None:
    scene.mines, scene.mishaps = False, ["withheld", None, BY_PEER, BY_PEER]
    scene.pay()
    scene.pay(to=OTHER)
    scene.base_fee, scene.lies[SEND] = 20 * GWEI, refusing("down")
    scene.work(2)
    assert Payment.objects.get(fills_gap=True).signed is not None
    scene.lies = {}
    sent = scene.pay()
    scene.work(2)
    assert scene.pool[0].hash == sent


def test_false_report_of_a_used_nonce_loses_no_gap(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    pay_slowly(scene, monkeypatch)
    scene.pay(to=OTHER)
    scene.finish_slow(BY_PEER)
    scene.lies[COUNT] = lambda truth: "0x1"
    scene.work(2)
    scene.lies = {}
    scene.work()
    assert scene.paid() == FILLED


def test_refused_payment_gives_its_nonce_back(scene: Scene) -> None:
    scene.mishaps = [BY_PEER]
    assert (scene.pay(to=OTHER), scene.error["code"]) == (REFUSED, -32003)
    scene.pay()
    scene.work(3)
    assert scene.paid() == ONCE


def test_worker_finishes_a_payment_that_outlasts_its_request(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    pay_slowly(scene, monkeypatch)
    scene.finish_slow()
    scene.work()
    assert scene.paid() == ONCE
    assert (scene.pay(), scene.paid()) == (scene.mined[0].hash, ONCE)


def test_call_that_never_began_gives_its_nonce_back(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(SigningCall, "start", lambda *arguments: 1 / 0)
        assert scene.pay(to=OTHER) == UNSURE
    Operation.objects.update(created_at=Now() - timedelta(seconds=4))
    scene.work()
    scene.pay()
    assert scene.paid() == ONCE


@pytest.mark.parametrize("next_payment", [False, True])
def test_gap_is_filled_unless_a_payment_takes_it(scene: Scene, monkeypatch, next_payment: bool) -> None:
    pay_slowly(scene, monkeypatch)
    scene.pay(to=OTHER)
    scene.finish_slow(BY_PEER)
    scene.work()
    if next_payment:
        scene.pay()
    scene.work(3)
    assert scene.paid() == ([*ONCE, FILLED[1]] if next_payment else FILLED)


def test_gap_between_named_nonces_is_left_to_the_caller(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    pay_slowly(scene, monkeypatch, **NAMED)
    scene.pay(**NAMED | {"nonce": "0x1"})
    scene.finish_slow(BY_PEER)
    scene.work(3)
    assert (scene.paid(), len(scene.signed)) == ([], 1)


@pytest.mark.parametrize(("error", "paid"), [(BY_PEER, FILLED), (NO_QUORUM, [*ONCE, FILLED[1]])], ids=["no", "down"])
def test_released_payment_is_displaced_only_after_a_refusal(scene: Scene, error: ApiError, paid: list) -> None:
    scene.mishaps = ["withheld", None, error, error]
    scene.pay()
    scene.pay(to=OTHER)
    scene.work(4)
    assert scene.paid() == paid
    assert (scene.pay(), scene.paid()) == (UNSURE if paid == FILLED else scene.mined[0].hash, paid)


def test_late_approval_passes_once_and_holds_no_nonce(scene: Scene) -> None:
    limit(scene, approve_above=ETHER // 2)
    assert [scene.pay(), scene.pay()] == [REFUSED, REFUSED]
    assert scene.error["data"]["decision_id"] == str(Decision.objects.get().id)
    scene.pay(to=OTHER, value="0x1")
    decide_waiting_call(approve=True)
    scene.work(3)
    assert scene.paid() == [(0, OTHER, 1)]
    scene.base_fee = 40 * GWEI  # twice that would exceed the approved fee
    assert [scene.pay(), scene.pay()] == [scene.mined[1].hash, REFUSED]
    assert scene.paid() == [(0, OTHER, 1), (1, FRIEND, ETHER)]


@pytest.mark.parametrize("approve", [True, False])
def test_decision_follows_a_request_whose_named_nonce_another_payment_has_used(scene: Scene, approve: bool) -> None:
    limit(scene, approve_above=ETHER // 2)
    scene.pay(**NAMED)
    decide_waiting_call(approve)
    scene.pay(to=OTHER, value="0x1")
    scene.pay(**NAMED | {"nonce": "0x1"})
    assert (scene.paid()[1:], Decision.objects.count()) == ([(1, FRIEND, ETHER)] if approve else [], 1)


def test_approval_passes_no_other_named_nonce_while_its_own_is_free(scene: Scene) -> None:
    limit(scene, approve_above=0)
    scene.pay(**NAMED)
    decide_waiting_call(approve=True)
    assert scene.pay(**NAMED | {"nonce": "0x1"}) == REFUSED
    assert scene.pay(**NAMED) == scene.mined[0].hash


def test_payment_on_a_reset_chain_makes_the_earlier_ones_due(scene: Scene) -> None:
    scene.pay()
    Payment.objects.update(due_at=Now() + HOUR)
    scene.mined.clear()
    scene.pay()
    assert Payment.objects.get(due_at__lte=Now()).nonce == 0


def test_fee_above_the_approved_one_needs_a_new_approval(scene: Scene) -> None:
    limit(scene, approve_above=0)
    scene.pay()
    first = decide_waiting_call(approve=True)
    assert scene.pay(maxFeePerGas=hex(200 * GWEI)) == REFUSED
    assert dict(Decision.objects.values_list("state", "id")).keys() == {"void", "proposed"}
    assert Decision.objects.get(state="void").id == first.id


def test_unused_approvals_of_peers_are_withdrawn(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    sent, decision = [], "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11"
    monkeypatch.setattr(requests.app, "send_task", lambda name, args, queue: sent.append((name, args)))
    waiting = [{"name": "beta", "outcome": "approval", "decision_id": decision}]
    scene.mishaps = [ApiError(REFUSED, "operators must approve", peers=waiting)]
    assert (scene.pay(), sent) == (REFUSED, [])
    scene.pay()
    assert sent == [("peers.settle", ["beta", [decision]])]


def test_idempotency_key_names_one_payment_for_ever(scene: Scene) -> None:
    first = scene.pay("invoice 1")
    scene.work(2, later=HOUR)
    assert [scene.pay("invoice 1"), scene.pay("invoice 1", to=OTHER)] == [first, "bad_request_params"]
    assert (scene.pay("invoice 2"), scene.paid()) == (scene.mined[1].hash, TWICE)


def test_named_nonce_is_repeated_or_replaced(scene: Scene) -> None:
    limit(scene, approve_above=0, max_per_day=ETHER * 3 // 2)
    scene.mines, higher = False, NAMED | {"maxFeePerGas": hex(30 * GWEI)}
    scene.pay(**NAMED)
    decide_waiting_call(approve=True)
    first = scene.pay(**NAMED)
    assert scene.pay(**NAMED | {"maxFeePerGas": hex(19 * GWEI)}) == first
    second = scene.pay(**higher)
    assert (second, scene.pay(**higher)) == (scene.pool[0].hash, second) != (first, first)
    scene.mine()
    assert (scene.pay(**NAMED | {"maxFeePerGas": hex(99 * GWEI)}), scene.paid()) == (second, ONCE)


def test_repeated_replacement_gets_the_hash_of_its_mined_original(scene: Scene) -> None:
    scene.mines, higher = False, NAMED | {"maxFeePerGas": hex(30 * GWEI)}
    first = scene.pay(**NAMED)
    scene.lies[SEND] = refusing("replacement transaction underpriced")
    assert scene.pay(**higher) == UNSURE
    scene.mine()
    assert scene.pay(**higher) == first


def test_other_payment_takes_a_held_nonce_only_with_higher_fees(scene: Scene) -> None:
    scene.mines, scene.mishaps = False, [BY_PEER]
    scene.pay(to=OTHER, **NAMED)
    scene.pay(**NAMED)
    assert (scene.pay(to=OTHER, **NAMED), len(scene.signed)) == ("executor_result", 1)
    cancelled = scene.pay(to=OTHER, **NAMED | {"maxFeePerGas": hex(30 * GWEI)})
    scene.pool.clear()
    scene.work()
    assert scene.pool[0].hash == cancelled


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
    "VERTEX_ETHEREUM_MAX_FEE": ({}, {"eth_gasPrice": lambda truth: hex(10_000 * GWEI)}),
    "execution reverted": ({}, {"eth_estimateGas": refusing("execution reverted")}),
    "insufficient funds": ({"value": hex(100 * ETHER)}, {}),
    "intrinsic gas too low": ({"gas": hex(21_000), "data": "0x01"}, {}),
    "exceeds block gas limit": (NAMED | {"gas": hex(30_000_001)}, {}),
    "less than block base fee": ({"maxFeePerGas": "0x1"}, {}),
    "500 unmined transactions": ({}, {COUNT: lambda truth: hex(500 * (truth.args[1][1] == "pending"))}),
    "oversized data": ({"data": "0x" + "00" * 130_001, "gas": hex(600_000)}, {}),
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


def test_only_payments_that_no_request_can_continue_are_deleted(scene: Scene) -> None:
    limit(scene, approve_above=ETHER, max_amount=2 * ETHER)
    scene.pay(value="0x1")
    scene.work(2, later=HOUR)
    scene.lies[SEND] = refusing("down")
    assert [scene.pay(value=hex(each * ETHER)) for each in (1, 2, 3)] == [UNSURE, REFUSED, REFUSED]
    decide_waiting_call(approve=True)
    for days, left in ((0, 4), (1, 3), (9, 2), (31, 1)):
        Payment.objects.update(asked_at=Now() - timedelta(days=days))
        Payment.objects.exclude(used_at=None).update(used_at=Now() - timedelta(days=days))
        delete_old_payments()
        assert Payment.objects.count() == left
    assert (Payment.objects.get().nonce, Decision.objects.get().state) == (1, "void")
