"""Stuck payments are seen over REST, and their callers or two operators end them."""

import pytest

from audit import services as audit
from audit.models import Decision
from tests.api import error_of
from tests.keys.callers import TWO_OF_THREE
from tests.keys.policed import bind, decide_waiting_call, rule
from tests.wallets.cases import COUNT, HOUR, ONCE, REFUSED, SEND, limit
from tests.wallets.pool import ETHER, GWEI, SENDER
from tests.wallets.scene import BUSY, FRIEND, OTHER, scene
from wallets.ethereum.payments.states import STUCK_AFTER
from wallets.models import Payment

pytestmark = pytest.mark.long
__all__ = ["scene"]


@pytest.fixture(autouse=True)
def without_mining(scene):
    scene.mines = False


def states(api, query=""):
    return [each["state"] for each in api.call(f"GET /wallets/payments{query}").json()["results"]]


def order(kind):
    subject = str(Payment.objects.get(original=None).id)
    return audit.decide(kind=kind, subject=subject, answer=audit.OperatorAnswer("admin"))


@pytest.mark.parametrize(("verb", "outcome"), [("speed-up", "paid"), ("cancel", "cancelled")])
def test_stuck_payment_blocks_later_ones_until_it_is_replaced(scene, admin, bob, verb, outcome):
    first, second = scene.pay(), scene.pay(to=OTHER, maxFeePerGas=90 * GWEI)
    scene.base_fee = 50 * GWEI
    assert states(scene.api) == ["pending", "pending"]
    scene.work(later=STUCK_AFTER)
    assert (states(admin), states(admin, "?state=stuck"), states(bob)) == (["stuck", "blocked"], ["stuck"], [])
    stuck = scene.shown(second)["blocked_by"]
    assert error_of(bob.call(f"GET /wallets/payments/{first}"))[1] == "not_found"
    assert [each.call(f"POST /wallets/payments/{stuck}/{verb}", {}).status_code for each in (bob, admin)] == [404, 400]
    assert scene.order(verb, stuck)["state"] == "pending"
    scene.finalize()
    scene.work()
    assert (states(admin), states(admin, f"?state={outcome}")[0]) == ([outcome, "paid"], outcome)
    shown = scene.shown(first.upper())
    assert (shown["mined_hash"], shown["is_final"], scene.order(verb, first)) == (scene.signed[2].hash, True, shown)
    assert scene.order("cancel", second)["err_code"] == "cannot_replace"


def test_refused_payment_is_stuck_at_once_and_a_reverted_one_is_not_paid(scene):
    scene.least_tip = GWEI + 1
    scene.pay()
    stuck = scene.error["data"]["payment_id"]
    assert (states(scene.api), "below minimum" in scene.shown(stuck)["cause"]) == (["stuck"], True)
    scene.mines = scene.reverts = True
    scene.order("speed-up", stuck)
    assert scene.shown(stuck)["state"] == "reverted"


def test_retry_raises_no_fee_and_a_speed_up_takes_no_cancellation_back(scene):
    first = scene.pay(gasPrice=20 * GWEI, gas=90_000)
    scene.lies[SEND] = lambda truth: BUSY
    assert scene.order("speed-up", first)["err_type"] == "may_be_signed"
    scene.lies = {}
    named = {"max_fee_per_gas": str(40 * GWEI)}
    for verb, fees in (("speed-up", {}), ("speed-up", named), ("speed-up", named), ("cancel", {}), ("cancel", {})):
        assert scene.order(verb, first, **fees)["state"] == "pending"
    kinds = [each["kind"] for each in scene.order("speed-up", first)["versions"]]
    assert kinds == ["original", "speed_up", "speed_up", "cancellation", "cancellation"]
    assert [each.transaction.gas for each in scene.signed] == [90_000] * 3 + [21_000] * 2


def test_rules_and_bad_fees_stop_a_new_version(scene):
    limit(scene, max_fee=21_000 * 21 * GWEI)
    first = scene.pay()
    assert {scene.order(verb, first)["err_type"] for verb in ("speed-up", "cancel")} == {REFUSED}
    for fees in ({"gas": 0}, {"max_fee_per_gas": "5 gwei"}, {"max_fee_per_gas": "1", "max_priority_fee_per_gas": "2"}):
        assert scene.order("cancel", first, **fees)["err_type"] == "bad_request_params"
    assert (len(scene.signed), scene.order("cancel", "x")["err_type"]) == (1, "not_found")


def test_speed_up_fills_the_unused_nonces_before_a_payment(scene):
    scene.mines, scene.lies[COUNT] = True, lambda truth: "0x2"
    first, scene.lies = scene.pay(), {}
    mistyped = scene.pay(nonce=1_000)
    scene.work(later=STUCK_AFTER)
    assert "nonce 0 is still unused" in scene.shown(first)["cause"]
    scene.order("speed-up", first)
    scene.order("cancel", mistyped)
    scene.work(3, later=STUCK_AFTER)
    assert (scene.paid()[2:], states(scene.api, "?state=stuck")) == ([(2, FRIEND, ETHER)], [])


def test_worker_carries_out_an_order_once(scene):
    scene.pay()
    order("speed_up_payment")
    scene.work(3)
    assert (len(scene.signed), scene.pool[0]) == (2, scene.signed[1])
    subject = str(Payment.objects.get(original=None).id)
    proposed = audit.request_decision(kind="cancel_payment", subject=subject, arguments={}, asked_by="operator:x")
    scene.mine()
    scene.work()
    assert (scene.paid(), Decision.objects.get(id=proposed.id).state) == (ONCE, "void")


@pytest.mark.parametrize("approves", [True, False])
def test_order_to_cancel_holds_the_payment_back_and_obeys_the_rules(scene, approves):
    scene.lies[SEND] = lambda truth: BUSY
    scene.pay()
    bind(scene.key, rule("operator_approval"))
    order("cancel_payment")
    scene.lies, scene.mines = {}, True
    scene.work(2)
    assert (scene.pay(), scene.paid()) == ("may_be_signed", [])
    assert "approv" in Payment.objects.get(original=None).order_error
    decide_waiting_call(approves)
    scene.work()
    scene.work(2, later=2 * HOUR)
    assert scene.paid() == ([(0, SENDER.lower(), 0)] if approves else [])
    assert scene.shown(scene.signed[0].hash)["state"] == ("cancelled" if approves else "stuck")


def test_caller_cannot_outbid_the_cancellation_of_operators(scene):
    scene.pay(nonce=0)
    order("cancel_payment")
    scene.work()
    assert (scene.pay(nonce=0, maxFeePerGas=90 * GWEI), len(scene.signed)) == ("may_be_signed", 2)


@pytest.mark.parametrize(("mined", "ends"), [(0, ["paid", "replaced"]), (2, ["replaced", "paid"])])
def test_payment_that_takes_the_nonce_of_another_has_its_own_outcome(scene, mined, ends):
    hashes = [scene.pay(), scene.pay(to=OTHER, nonce=0, maxFeePerGas=50 * GWEI)]
    own_id = scene.order("speed-up", hashes[1])["payment_id"]
    assert f"{own_id} is replacing" in scene.order("cancel", hashes[0])["err_msg"]
    scene.include(scene.signed[mined])
    assert [scene.shown(each)["state"] for each in hashes] == states(scene.api) == ends
    assert scene.shown(own_id) == scene.shown(scene.signed[2].hash) == scene.shown(hashes[1])


def test_order_does_not_pass_on_to_a_payment_that_operators_have_not_seen(scene):
    scene.pay()
    order("cancel_payment")
    other = scene.pay(to=OTHER, nonce=0, maxFeePerGas=50 * GWEI)
    scene.work(2)
    assert (scene.pool[0].hash, Payment.objects.get(original=None).order) == (other, "")


@pytest.mark.parametrize("kind", ["speed-up", "cancel"])
def test_new_versions_and_gap_fillers_get_no_exemption_from_signed_requests(scene, kind):
    scene.become("nitro")
    scene.pay(nonce=1)
    scene.work(later=STUCK_AFTER)
    bind(scene.key, rule("signed_by", **TWO_OF_THREE))
    scene.order(kind, scene.signed[0].hash)
    order("cancel_payment")
    scene.work(2)
    assert len(scene.signed) == 1
    assert "POST /ecdsa/sign" in Payment.objects.get(original=None, nonce=1).order_error
