"""A payment, its speed-ups and its cancellation have one nonce, one count and one outcome."""

from importlib import import_module

import pytest
from django.apps import apps
from django.db import connection
from django.db.models.functions import Now

from audit.models import Decision
from tests.keys.policed import decide_waiting_call
from tests.wallets.cases import HIGHER, HOUR, NAMED, ONCE, REFUSED, SEND, UNSURE, limit
from tests.wallets.pool import ETHER, GWEI, SENDER
from tests.wallets.scene import BUSY, FRIEND, OTHER, refusing, scene, signed_elsewhere
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.models import Payment

pytestmark = pytest.mark.long
__all__ = ["scene"]
FASTER = {"nonce": 0, "maxFeePerGas": 50 * GWEI}
NOTHING = {"nonce": 0, "to": SENDER, "value": 0}
TIP = "maxPriorityFeePerGas"


@pytest.fixture(autouse=True)
def without_mining(scene):
    scene.mines = False


def leave_open(scene, key=None):
    scene.lies[SEND] = lambda truth: BUSY
    assert scene.pay(key) == UNSURE
    scene.lies = {}
    scene.work()


@pytest.mark.parametrize(("key", "other_key", "mined"), [("A", None, 1), ("A", "A", 0), (None, "B", 1)])
def test_every_repetition_gets_the_hash_of_the_mined_version(scene, key, other_key, mined):
    leave_open(scene, key)
    assert scene.pay(other_key, **FASTER) == scene.pool[0].hash == scene.signed[1].hash
    assert key is None or scene.pay(key) == scene.pool[0].hash
    scene.include(scene.signed[mined])
    answers = {scene.pay(key), scene.pay(other_key, **FASTER), scene.pay(nonce=0, maxFeePerGas=99 * GWEI)}
    assert (answers, len(scene.signed), scene.paid()) == ({scene.mined[0].hash}, 2, ONCE)


@pytest.mark.parametrize(("price", "age"), [(50, 0), (11, 0), (50, 900)], ids=["a speed-up", "cheaper", "earlier"])
def test_equal_transaction_from_elsewhere_is_never_a_reason_to_pay_anew(scene, price, age):
    scene.age_of_blocks = age
    scene.pay("A")
    scene.include(signed_elsewhere(scene, type=0, max_fee_per_gas=price * GWEI, max_priority_fee_per_gas=0))
    scene.finalize()
    assert scene.pay("A") == (scene.mined[0].hash if (price, age) == (50, 0) else UNSURE)


def test_speed_up_within_the_approved_fee_asks_nobody_and_counts_once(scene):
    limit(scene, approve_above=0, max_per_day=ETHER * 3 // 2)
    scene.base_fee = GWEI
    scene.pay(maxFeePerGas=4 * GWEI)
    decide_waiting_call(approve=True)
    first = scene.pay(maxFeePerGas=4 * GWEI)
    assert (scene.pay(nonce=0, maxFeePerGas=5 * GWEI), Decision.objects.count()) == (scene.signed[1].hash, 1)
    assert (scene.pay(**FASTER), scene.advice, scene.error["data"]["nonce"]) == (REFUSED, "repeat", 0)
    assert len(scene.order("speed-up", first)["versions"]) == 3
    assert sorted(Decision.objects.values_list("state", flat=True)) == ["used", "void"]


def test_approval_of_a_needless_speed_up_passes_no_second_payment(scene):
    limit(scene, approve_above=0)
    for fees in (NAMED, NAMED, dear := HIGHER | {"maxFeePerGas": 200 * GWEI}):
        if scene.pay(**fees) == REFUSED:
            approval = decide_waiting_call(approve=True)
    scene.mine()
    assert scene.pay(**dear | {"nonce": 1}) == REFUSED
    scene.work()
    assert Decision.objects.get(id=approval.id).state == "void"


def test_named_nonce_that_asks_for_more_never_gets_the_old_bytes(scene):
    scene.pay("A", nonce=0)
    for more in ({"maxFeePerGas": 50 * GWEI}, {TIP: 5 * GWEI}, {"gas": 30_000}, {"gasPrice": 90 * GWEI}):
        before = scene.pool[0].hash
        assert [scene.pay("A", nonce=0, **more) for _ in range(2)] == [scene.pool[0].hash] * 2 != [before] * 2
    assert (scene.pay(nonce=0, gasPrice=91 * GWEI), scene.error["data"]["advice"]) == (UNSURE, "replace")
    assert "replacement transaction underpriced" in scene.error["message"]
    scene.base_fee = 100 * GWEI
    scene.pool.clear()
    assert (scene.pay("A", nonce=0, maxFeePerGas=300 * GWEI), len(scene.signed)) == (scene.pool[0].hash, 7)


def test_key_without_a_nonce_speeds_up_only_for_a_full_fee_bump(scene):
    first = scene.pay("A", maxFeePerGas=20 * GWEI)
    assert scene.pay("A", maxFeePerGas=21 * GWEI, gas=22_000) == first
    assert scene.pay("A", maxFeePerGas=22 * GWEI) == scene.pool[0].hash != first
    assert (scene.pay("A", maxFeePerGas=50 * GWEI, **{TIP: GWEI}), scene.advice) == (UNSURE, "replace")


@pytest.mark.parametrize("corrected", [{"gas": 21_000, "maxFeePerGas": 20 * GWEI}, {}, NOTHING])
def test_any_price_replaces_what_the_node_has_never_taken(scene, corrected):
    scene.lies[SEND] = refusing("above this provider's cap")
    assert (scene.pay(gas=100_000, maxFeePerGas=9_000 * GWEI), scene.error["data"]["advice"]) == (UNSURE, "replace")
    scene.lies = {}
    assert scene.pay(**corrected) == scene.signed[1].hash
    scene.work()
    assert (scene.pool[0], scene.pool[0].prices[0] < 22 * GWEI) == (scene.signed[1], True)


def test_cancellation_that_raises_no_price_is_not_signed(scene):
    scene.pay()
    assert scene.pay(**NOTHING, maxFeePerGas=21 * GWEI, **{TIP: GWEI}) == "executor_result"
    assert "replacement transaction underpriced" in scene.error["message"]
    assert scene.pay(**NOTHING, maxFeePerGas=60 * GWEI) == scene.pool[0].hash == scene.signed[1].hash


def test_other_payment_with_the_same_nonce_is_not_raised_to_replace(scene):
    first = scene.pay()
    for fees in ({}, {"maxFeePerGas": 22 * GWEI}):
        assert (scene.pay(to=OTHER, nonce=0, **fees), scene.pool[0].hash) == ("executor_result", first)


@pytest.mark.parametrize("end", ["finalized", "an hour", "undone"])
def test_caller_may_pay_anew_only_after_a_final_cancellation(scene, end):
    scene.has_finality = end != "an hour"
    leave_open(scene)
    scene.pay(**NOTHING)
    assert scene.pay(**FASTER) == UNSURE
    assert (scene.pay(maxFeePerGas=99 * GWEI), "being cancelled" in scene.error["message"]) == (UNSURE, True)
    scene.mine()
    assert (scene.pay(), scene.error["data"]["advice"]) == ("not_ready", "repeat")
    assert "was cancelled, and nothing was paid" in scene.error["message"]
    if end == "undone":
        scene.mined[:] = scene.signed[:1]
        assert (scene.pay(), scene.pay(**NOTHING)) == (scene.mined[0].hash, "executor_result")
        assert scene.error["data"]["advice"] == "none"
        return
    if end == "finalized":
        scene.finalize()
    else:
        for _ in range(2):
            scene.pay()
            scene.work(later=HOUR / 2)
    assert (scene.pay(), scene.pay()) == ("not_paid", scene.pool[1].hash)


def test_payment_that_was_reported_as_not_paid_is_never_sent_again(scene):
    scene.pay("A")
    scene.include(signed_elsewhere(scene, value=1))
    scene.finalize()
    assert (scene.pay("A"), scene.error["data"]["state"]) == ("not_paid", "replaced")
    scene.become("geth", mined=[], final=0)
    scene.work(2)
    assert (scene.pay("A"), scene.pool) == ("not_paid", {})


def test_cancelled_payment_is_not_sent_although_the_node_has_refused_its_cancellation(scene):
    scene.lies[SEND] = refusing("insufficient funds")
    assert (scene.pay(), scene.pay(**NOTHING)) == (UNSURE, UNSURE)
    scene.lies, scene.mines = {}, True
    assert scene.pay() == UNSURE
    scene.work()
    assert scene.mined == scene.signed[1:]


def test_new_key_with_a_stale_nonce_does_not_get_an_earlier_payments_hash(scene):
    scene.pay("A")
    for _ in range(2):
        assert (scene.pay("B", nonce=0), scene.error["data"]["advice"]) == ("executor_result", "check")
        scene.mine()


@pytest.mark.parametrize("reverts", [True, False])
def test_node_that_takes_a_final_outcome_back_neither_blocks_nor_doubles(scene, reverts):
    first = scene.pay()
    if not reverts:
        scene.order("cancel", first)
    scene.become("geth", mined=scene.signed[:1], pool={}, final=1, reverts=reverts)
    assert scene.shown(first)["is_final"]
    scene.become("geth", mined=[], final=0, mines=True)
    scene.work(2)
    assert scene.mined == scene.signed[1:]


def test_named_nonce_finds_its_payment_after_a_restore(scene):
    first = scene.pay("A", nonce=0)
    scene.mine()
    Payment.objects.all().delete()
    scene.lies["eth_blockNumber"] = lambda truth: BUSY
    assert scene.pay("A", nonce=0) == "not_ready"
    scene.lies = {}
    assert (scene.pay("A", nonce=0), scene.pay(nonce=0, to=OTHER)) == (first, "executor_result")


def test_repeated_cancellation_outbids_a_transaction_from_elsewhere(scene):
    first = scene.pay(maxFeePerGas=50 * GWEI)
    scene.submit(signed_elsewhere(scene, max_fee_per_gas=200 * GWEI, max_priority_fee_per_gas=30 * GWEI))
    assert [scene.order("cancel", first).get("err_type") for _ in range(2)] == [UNSURE, None]


def test_vertex_outbids_a_named_fee_above_its_ceiling_but_not_without_end(scene):
    first = scene.pay(gas=21_000, maxFeePerGas=2_500 * GWEI)
    assert [scene.order("speed-up", first).get("err_type") for _ in range(4)] == [None] * 3 + ["executor_result"]


def test_speed_up_with_too_little_gas_is_refused(scene):
    scene.lies["eth_estimateGas"] = lambda truth: hex(50_000) if FRIEND in str(truth.args) else truth()
    first = scene.pay()
    assert [scene.order("speed-up", first, gas=gas).get("err_type") for gas in (25_000, 50_000)] == [
        "executor_result",
        None,
    ]


def test_versions_are_deleted_together(scene):
    scene.order("cancel", scene.pay())
    for rows, left in ((Payment.objects.filter(original=None), 2), (Payment.objects.all(), 0)):
        rows.update(due_at=None, used_at=Now() - 999 * HOUR)
        delete_old_payments()
        assert Payment.objects.count() == left


def test_migration_links_the_replacements_of_an_earlier_release(scene):
    hashes = [scene.pay(), scene.pay(**FASTER), scene.pay(**NOTHING)]
    other = scene.pay(nonce=1)
    Payment.objects.update(original=None, sent_hash=None, named_fees=None)
    with connection.schema_editor() as editor:
        import_module("wallets.migrations.0002_versions").link_and_hash(apps, editor)
    assert [each["transaction_hash"] for each in scene.shown(hashes[1])["versions"]] == hashes
    assert (scene.pay(nonce=1), len(scene.shown(other)["versions"])) == (other, 1)
