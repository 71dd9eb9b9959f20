"""Speed-ups, cancellations and gap fillers under each node's rules, and the refusals that need none of them."""

import re

import pytest

from keys.models import KeyShare
from tests.keys.policed import decide_waiting_call
from tests.wallets.cases import BY_PEER, FILLED, LOOK_UP, ONCE, REFUSED, SEND, UNSURE, limit, pay_slowly, pay_unanswered
from tests.wallets.pool import ETHER, GWEI, SENDER
from tests.wallets.scene import BUSY, FRIEND, OTHER, refusing, scene
from wallets.ethereum.payments.states import STUCK_AFTER
from wallets.models import Payment

pytestmark = pytest.mark.long
__all__ = ["scene"]
TIP = "maxPriorityFeePerGas"


@pytest.mark.parametrize("node", ["geth", "glamsterdam", "besu"])
def test_one_signature_replaces_a_payment(scene, node):
    for fees, base_fee in (({}, 10), ({TIP: GWEI // 100}, 10), ({}, 21), ({}, 2), ({"gasPrice": 12 * GWEI}, 10)):
        scene.become(node, mines=False, base_fee=10 * GWEI, signed=[])
        sent = scene.pay(f"{fees} {base_fee}".replace(" ", ""), **fees)
        scene.base_fee = base_fee * GWEI
        assert [scene.order(verb, sent).get("err_msg") for verb in ("speed-up", "cancel")] == [None, None]
        scene.mine()
        assert scene.signed[2:] == scene.mined[-1:]
    assert scene.mined[0].transaction.gas == (12_000 if node == "glamsterdam" else 21_000)


def test_node_judges_the_prices_that_a_wallet_names(scene):
    scene.become("besu", mines=False)
    sent = scene.pay()
    assert scene.pay(nonce=0, maxFeePerGas=21 * GWEI, **{TIP: 3 * GWEI}) == scene.pool[0].hash != sent
    cancellation = {"nonce": 0, "to": SENDER, "value": 0, "maxFeePerGas": 24 * GWEI, TIP: 4 * GWEI}
    assert (scene.pay(**cancellation), scene.advice) == (UNSURE, "replace")
    assert (scene.pay(nonce=0), scene.advice) == (UNSURE, "replace")
    assert (scene.order("cancel", sent)["state"], scene.pool[0]) == ("pending", scene.signed[3])


def test_rejected_speed_up_leaves_a_payment_pending_that_the_node_has(scene):
    scene.mines = False
    sent = scene.pay()
    assert (scene.pay(nonce=0, maxFeePerGas=21 * GWEI + 1), scene.shown(sent)["state"]) == (UNSURE, "pending")


def test_stuck_cancellation_is_a_reason_to_replace(scene):
    scene.mines = False
    scene.order("cancel", scene.pay("A"))
    assert (scene.pay("A"), scene.advice) == (UNSURE, "repeat")
    scene.work(later=STUCK_AFTER)
    assert (scene.pay("A"), scene.advice) == (UNSURE, "replace")


def test_speed_up_gets_the_gas_that_the_payment_needs_after_a_fork(scene):
    scene.mines = False
    sent = scene.pay()
    scene.become("glamsterdam", mines=True)
    scene.order("speed-up", sent)
    assert scene.shown(sent)["state"] == "paid"


@pytest.mark.parametrize("node", ["glamsterdam", "nitro"])
def test_gap_is_filled(scene, monkeypatch, node):
    scene.become(node)
    pay_unanswered(scene, monkeypatch)
    scene.pay(to=OTHER)
    scene.finish_slow(BY_PEER)
    scene.work(3)
    assert scene.paid() == FILLED


def test_early_nonce_is_a_reason_to_repeat(scene, monkeypatch):
    scene.become("nitro")
    pay_slowly(scene, monkeypatch)
    assert (scene.pay(to=OTHER), scene.advice) == (UNSURE, "repeat")
    assert scene.shown(scene.signed[0].hash)["state"] == "pending"
    scene.finish_slow()
    assert [scene.pay(), scene.pay(to=OTHER)] == [each.hash for each in reversed(scene.signed)]


def test_nonce_that_was_early_a_moment_ago_is_sent_again(scene):
    answers = [refusing("nonce too high"), lambda truth: truth()]
    scene.lies[SEND] = lambda truth: answers.pop(0)(truth)
    assert (scene.pay(), scene.paid()) == (scene.signed[0].hash, ONCE)


def test_speed_up_fills_the_gap_for_which_the_node_refuses_it(scene):
    scene.become("nitro")
    scene.pay(nonce=1)
    scene.work(later=STUCK_AFTER)
    assert (scene.pay(nonce=1), scene.advice) == (UNSURE, "replace")
    scene.order("speed-up", scene.signed[0].hash)
    scene.work(2)
    assert scene.paid() == [FILLED[0], (1, FRIEND, ETHER)]


@pytest.mark.parametrize(
    ("first", "words"), [(lambda truth: truth(), "txpool is full"), (lambda truth: BUSY, "Known transaction")]
)
def test_version_that_the_node_has_had_is_stuck_only_after_five_minutes(scene, first, words):
    scene.mines, scene.lies[SEND] = False, first
    scene.pay("A")
    for later, advice, state in ((0 * STUCK_AFTER, "repeat", "pending"), (STUCK_AFTER, "replace", "stuck")):
        for text in (words, "already known"):
            scene.lies = {SEND: refusing(text), LOOK_UP: lambda truth: None}
            scene.work(later=later)
            assert (scene.pay("A"), scene.advice, scene.shown(scene.signed[0].hash)["state"]) == (UNSURE, advice, state)


@pytest.mark.parametrize("verb", ["speed-up", "cancel"])
def test_idempotency_key_signs_one_version(scene, verb):
    scene.mines = False
    sent, other = scene.pay("A"), scene.pay("B")
    scene.lies[SEND] = refusing("txpool is full")
    assert scene.order(verb, sent, "A", gas=20_000)["err_type"] == "executor_result"
    assert [scene.order(verb, sent, "A")["advice"] for _ in range(2)] == ["replace"] * 2
    scene.lies = {}
    for name in (sent, scene.signed[2].hash, scene.shown(sent)["payment_id"]):
        assert len(scene.order(verb, name, "A")["versions"]) == 2
        scene.work(later=STUCK_AFTER)
    assert len(scene.order("cancel", sent, "C")["versions"]) == len(scene.order(verb, sent, "A")["versions"]) == 3
    for key, fees in (("A", {"gas": 30_000}), ("x" * 201, {})):
        assert scene.order(verb, sent, key, **fees)["err_type"] == "bad_request_params"
    assert [len(scene.order(order, other, "A")["versions"]) for order in ("speed-up", "cancel")] == [2, 3]


def test_idempotency_key_outlasts_the_wait_for_an_approval(scene):
    scene.mines = False
    sent, dear = scene.pay(), {"max_fee_per_gas": str(900 * GWEI)}
    limit(scene, approve_above=0)
    waits = scene.order("speed-up", sent, "A", **dear)
    assert (waits["err_type"], "respond-async" in waits["err_msg"]) == (REFUSED, False)
    decide_waiting_call(approve=True)
    assert len(scene.order("speed-up", sent, "A", **dear)["versions"]) == 2
    scene.order("speed-up", sent)
    assert len(scene.order("speed-up", sent, "A", **dear)["versions"]) == 3


@pytest.mark.parametrize("node", ["geth", "besu"])
def test_advice_of_a_vertex_that_has_left_lets_another_holder_cancel(scene, node):
    scene.become(node, mines=False)
    sent = scene.pay()
    KeyShare.objects.update(state="superseded")
    scene.work(later=STUCK_AFTER)
    cause = scene.shown(sent)["cause"]
    advice = cause[cause.index("This vertex has left the key") :]
    assert scene.order("cancel", sent)["err_msg"].startswith(f"nothing was signed. {advice}")
    nonce, price, tip = map(int, re.findall(r"(?:nonce|at least) (\d+)", advice))
    Payment.objects.all().delete()  # another holder has the key, and has never seen the payment
    KeyShare.objects.update(state="active")
    cancellation = scene.pay(nonce=nonce, to=SENDER, value=0, maxFeePerGas=price, **{TIP: tip})
    scene.mine()
    assert [signed.hash for signed in scene.mined] == [cancellation]
