"""A keyed payment has one identity, and is settled once: with one nonce, or with one refusal."""

from datetime import timedelta

import pytest
from django.db import IntegrityError, connection
from django.db.migrations.executor import MigrationExecutor
from django.db.models.functions import Now

from tests.keys.policed import decide_waiting_call
from tests.wallets import concurrent
from tests.wallets.cases import BY_PEER, FILLED, NO_QUORUM, ONCE, REFUSED, SEND, limit, pay_slowly, pay_unanswered
from tests.wallets.concurrent import PausedRequest
from tests.wallets.pool import ETHER, GWEI
from tests.wallets.scene import BUSY, OTHER, PAYMENT, URL, refusing, scene
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.models import Payment

pytestmark = pytest.mark.long
__all__ = ["scene"]
A, B, TOO_MUCH = PAYMENT, PAYMENT | {"to": OTHER}, PAYMENT | {"value": hex(200 * ETHER)}
MALFORMED = PAYMENT | {"gas": "many"}
FASTER = {"maxFeePerGas": hex(50 * GWEI), "maxPriorityFeePerGas": hex(5 * GWEI)}


def call(payment):
    return {"id": 1, "method": "eth_sendTransaction", "params": [payment]}


def batch(scene, *payments, key="K"):
    """Return each item's hash, or else its advice, error code or error type."""
    replies = scene.api.call(URL, list(map(call, payments)), idempotency_key=key).json()
    errors = [reply.get("error", {}).get("data", {}) for reply in replies]
    named = [error.get("advice") or error.get("err_code") or error.get("err_type") for error in errors]
    return [reply.get("result", name) for reply, name in zip(replies, named, strict=True)]


def test_refused_item_of_a_batch_never_pays_under_its_key(scene, settings):
    scene.lies[SEND] = lambda truth: BUSY
    assert batch(scene, TOO_MUCH, B) == ["new_key", "repeat"]
    scene.lies, scene.funds = {}, 1_000 * ETHER
    Payment.objects.update(asked_at=Now() - timedelta(days=29))
    delete_old_payments()
    assert batch(scene, TOO_MUCH, B) == ["new_key", scene.mined[0].hash]
    assert (scene.pay("K", **TOO_MUCH), scene.advice, len(scene.signed)) == ("executor_result", "new_key", 1)
    Payment.objects.update(asked_at=Now() - timedelta(seconds=settings.VERTEX_OPERATION_LIFE + 1))
    delete_old_payments()
    assert not Payment.objects.filter(is_refusal_final=True).exists()


def test_batch_item_can_be_retried_after_a_passing_failure_or_an_approval(scene):
    scene.local_failures = [NO_QUORUM]
    limit(scene, approve_above=ETHER)
    large = B | {"value": hex(2 * ETHER)}
    assert batch(scene, A, large) == ["executor_result", REFUSED]
    decide_waiting_call(approve=True)
    assert batch(scene, A, large) == [signed.hash for signed in scene.mined]


def test_refused_single_payment_reopens_with_the_same_key(scene):
    scene.pay("K", **TOO_MUCH)
    assert (scene.advice, "new Idempotency-Key" in scene.error["message"]) == (None, False)
    scene.funds = 1_000 * ETHER
    assert scene.pay("K", **TOO_MUCH) == scene.mined[0].hash


def test_refusal_keeps_the_reason_of_a_revert(scene):
    scene.lies["eth_estimateGas"] = refusing("execution reverted")
    scene.pay("K")
    assert scene.error["data"]["data"] == "0x08c379a0"


@pytest.mark.parametrize(("first", "advice"), [(TOO_MUCH, "new_key"), (B, None)], ids=["refused", "paid"])
def test_changed_payment_is_advised_a_new_key_only_if_the_first_can_never_pay(scene, first, advice):
    outcome = scene.pay("K", **first)
    assert (scene.pay("K"), scene.error["data"]["err_code"]) == ("bad_request_params", "idempotency_key_reused")
    assert scene.advice == advice
    scene.funds, signed = 1_000 * ETHER, len(scene.signed)
    assert scene.pay("K", **first) == outcome
    assert (batch(scene, first, A)[1], len(scene.signed)) == (advice or "idempotency_key_reused", signed)


def test_payment_keeps_its_identity_at_any_position(scene):
    scene.api.call(URL, [call(A) | {"id": None}, call(B)], idempotency_key="K")
    assert batch(scene, A, B) == [scene.mined[1].hash, scene.mined[0].hash]
    assert [*batch(scene, B, A), scene.pay("K")] == [scene.mined[index].hash for index in (0, 1, 1)]
    assert len(scene.signed) == 2


def test_identical_items_stay_apart_when_one_is_corrected(scene):
    scene.local_failures = [BY_PEER]
    assert batch(scene, MALFORMED, A) == ["bad_request_params", "new_key"]
    assert batch(scene, A, A) == [scene.mined[0].hash, "new_key"]
    assert batch(scene, A) == ["idempotency_key_reused"]


@pytest.mark.parametrize("key", ["K", None])
def test_nonce_that_a_response_has_named_is_kept(scene, monkeypatch, key):
    pay_slowly(scene, monkeypatch, key=key)
    scene.finish_slow(NO_QUORUM)
    scene.local_failures = [NO_QUORUM]
    scene.work()
    faster = scene.pay(nonce=0, **FASTER)
    assert (scene.pay(key), scene.paid()) == (faster, ONCE)


def test_nonce_that_can_be_given_back_is_not_listed(scene, monkeypatch):
    pay_unanswered(scene, monkeypatch)
    pay_slowly(scene, monkeypatch, to=OTHER)
    assert [payment["nonce"] for payment in scene.api.call("GET /wallets/payments").json()["results"]] == [1]


@pytest.mark.parametrize("is_slow", [False, True], ids=["refused at once", "refused after each check"])
def test_abandoned_nonce_is_cancelled_for_a_later_payment(scene, monkeypatch, is_slow):
    pay_slowly(scene, monkeypatch, key="K")
    scene.finish_slow(BY_PEER)
    scene.local_failures = [BY_PEER]
    scene.work()
    Payment.objects.update(due_at=Now() + timedelta(minutes=5))
    scene.pay(to=OTHER)
    assert Payment.objects.get(due_at__lte=Now()).nonce == 0
    monkeypatch.setattr("wallets.signing.Asker.left_to_sign", 0.0)
    scene.local_failures = ["slow"] if is_slow else [BY_PEER, BY_PEER]
    scene.work(2)
    scene.finalize()
    assert (scene.paid(), scene.pay("K")) == (FILLED, "not_paid")


def test_retry_after_a_refusal_pays_while_earlier_requests_still_run(scene, monkeypatch):
    concurrent.install(scene, monkeypatch)
    stalled = PausedRequest(scene.api.token, call(A), "K")
    stalled.advance(3)
    scene.lies["eth_estimateGas"] = refusing("execution reverted")
    assert scene.pay("K") == "executor_result"
    scene.lies = {}
    stalled.advance()
    assert "execution reverted" in stalled.response["error"]["message"]
    overlapping = [PausedRequest(scene.api.token, call(A), "K") for _ in range(2)]
    for pauses in (3, 100):
        for request in overlapping:
            request.advance(pauses)
    assert ([request.response["result"] for request in overlapping], scene.paid()) == ([scene.mined[0].hash] * 2, ONCE)


def test_database_rejects_a_second_settlement(scene):
    scene.mines = False
    scene.order("speed-up", batch(scene, A, TOO_MUCH)[0])
    paid, refused = (Payment.objects.filter(idempotency_key="K", is_refusal_final=final) for final in (False, True))
    changes = [
        (paid, {"nonce": 1}),
        (paid, {"message": b"other"}),
        (paid, {"signed": None}),
        (paid, {"settled_refusal": {}}),
        (paid, {"idempotency_key": None}),
        (refused, {"is_refusal_final": False}),
        (refused, {"settled_refusal": {}}),
        (refused, {"nonce": 1, "message": b"other"}),
    ]
    for rows, change in changes:
        with pytest.raises(IntegrityError):
            rows.update(**change)
    first = paid.values("user_id", "chain", "sender", "fingerprint").get()
    for row in {"idempotency_key": "K"}, {"original": paid.get().id, "nonce": 1, "message": b"other"}:
        with pytest.raises(IntegrityError):
            Payment.objects.create(**first, **row)


def test_payments_of_the_last_release_pay_at_most_once_after_the_upgrade(scene, monkeypatch):
    names = ["paid", "unsent", "withheld", "signing", "open", "approval", "refused", "refused, then moved"]
    names += ["refused in a batch", "batch", "paid twice", "nonce given back", "nonce given back, then approval"]
    to = {name: f"0x{number + 100:040}" for number, name in enumerate(names)}

    def pay(name, key=None, **more):
        return scene.pay(key or name, to=to[name], **more)

    def fail(name, *failures, **lies):
        scene.local_failures, scene.lies = list(failures), lies
        pay(name)
        scene.lies = {}

    pay("paid")
    pay("paid twice"), pay("paid twice", "second")
    for name in names[6:9]:
        fail(name, eth_getBalance=lambda truth: "0x0")
    pay("refused, then moved", "new key"), pay("batch")
    fail("open", eth_getBalance=lambda truth: BUSY)
    for name in names[-2:]:
        fail(name, NO_QUORUM)
        scene.pay(to=to[name], nonce=len(scene.mined))  # the speed-up from a wallet
    fail("approval", NO_QUORUM)
    fail("unsent", eth_sendRawTransaction=lambda truth: BUSY)
    fail("withheld", "withheld")
    pay_unanswered(scene, monkeypatch, key="signing", to=to["signing"])
    try:
        old = MigrationExecutor(connection).migrate([("wallets", "0006_refused_at")]).apps
        rows = old.get_model("wallets", "Payment").objects
        rows.filter(idempotency_key__startswith="refused").update(refused_at=Now())
        rows.filter(idempotency_key__endswith="approval").update(decisions={"": []})
        rows.filter(idempotency_key="second").update(idempotency_key="paid twice", position=1)
        rows.filter(idempotency_key="batch").update(idempotency_key="refused in a batch", position=1)
    finally:
        executor = MigrationExecutor(connection)
        executor.migrate(executor.loader.graph.leaf_nodes("wallets"))
    scene.finish_slow()
    advice = {}
    for name in names * 2:
        pay(name, "refused in a batch" if name == "batch" else name)
        advice[name] = scene.advice
    recipients = [recipient for _, recipient, _ in scene.paid()]
    unusual = {"paid twice": 2, "refused in a batch": 0}
    assert {name: recipients.count(to[name]) for name in names} == dict.fromkeys(names, 1) | unusual
    final = dict.fromkeys(names[7:9], "new_key") | dict.fromkeys(names[-2:], "check")
    assert advice == dict.fromkeys(names) | final
