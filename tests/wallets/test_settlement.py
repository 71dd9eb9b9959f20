"""A keyed payment has one identity, and is settled once: with one nonce, or with one refusal."""

from contextlib import contextmanager
from datetime import timedelta
from uuid import uuid4

import pytest
from django.db import IntegrityError, connection
from django.db.migrations.executor import MigrationExecutor
from django.db.models import F
from django.db.models.functions import Now

from tests.keys.policed import bind, decide_waiting_call, rule
from tests.wallets import concurrent
from tests.wallets.cases import (
    BY_PEER,
    DEAR,
    FILLED,
    NO_QUORUM,
    ONCE,
    REFUSED,
    SEND,
    limit,
    pay_slowly,
    pay_unanswered,
    peer_limits,
)
from tests.wallets.concurrent import PausedRequest
from tests.wallets.pool import ETHER, GWEI, SENDER
from tests.wallets.scene import BUSY, FRIEND, OTHER, PAYMENT, URL, refusing, scene
from vertex.errors import ApiError
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.models import Payment

pytestmark = pytest.mark.long
__all__ = ["scene"]
A, B, TOO_MUCH = PAYMENT, PAYMENT | {"to": OTHER}, PAYMENT | {"value": hex(200 * ETHER)}
MALFORMED, LOW_GAS, CHANGED = A | {"gas": "many"}, A | {"gas": hex(100)}, A | {"value": hex(ETHER + 1)}
READ, REUSED = {"id": "read", "method": "eth_chainId"}, "idempotency_key_reused"
FASTER = {"maxFeePerGas": hex(50 * GWEI), "maxPriorityFeePerGas": hex(5 * GWEI)}


def call(payment, call_id=1):
    return {"id": call_id, "method": "eth_sendTransaction", "params": [payment]}


def batch(scene, *payments, key="K", ids=None, reads=0):
    """Return each item's hash, or else its advice, error code or error type."""
    calls = [READ] * reads + list(map(call, payments, ids or [1] * len(payments)))
    replies = scene.api.call(URL, calls, idempotency_key=key).json()[reads:]
    errors = [reply.get("error", {}).get("data", {}) for reply in replies]
    named = [error.get("advice") or error.get("err_code") or error.get("err_type") for error in errors]
    return [reply.get("result", name) for reply, name in zip(replies, named, strict=True)]


def leave_open(scene, *payments, **more):
    scene.lies["eth_getBalance"] = lambda truth: BUSY
    outcomes = batch(scene, *payments, **more)
    scene.lies = {}
    return outcomes


def pass_time(**duration):
    Payment.objects.update(asked_at=F("asked_at") - timedelta(**duration))
    delete_old_payments()


@contextmanager
def last_release(migration="0006_refused_at"):
    """Yield the payments in the schema of an earlier migration, and then upgrade."""
    try:
        old = MigrationExecutor(connection).migrate([("wallets", migration)]).apps
        yield old.get_model("wallets", "Payment").objects
    finally:
        executor = MigrationExecutor(connection)
        executor.migrate(executor.loader.graph.leaf_nodes("wallets"))


def test_refused_item_of_a_batch_never_pays_under_its_key(scene, settings):
    scene.lies[SEND] = lambda truth: BUSY
    assert batch(scene, TOO_MUCH, B) == ["new_key", "repeat"]
    scene.lies, scene.funds = {}, 1_000 * ETHER
    Payment.objects.update(asked_at=Now() - timedelta(days=29))
    delete_old_payments()
    assert batch(scene, TOO_MUCH, B) == ["new_key", scene.mined[0].hash]
    assert (scene.pay("K", **TOO_MUCH), scene.advice, len(scene.signed)) == ("executor_result", "new_key", 1)
    scene.finalize()
    for left in (2, 0):  # the key lasts as long as its mined payment does
        scene.work(later=timedelta(seconds=settings.VERTEX_OPERATION_LIFE + 1))
        delete_old_payments()
        assert Payment.objects.count() == left


def test_batch_item_can_be_retried_after_a_passing_failure_or_an_approval(scene):
    scene.local_failures = [NO_QUORUM]
    limit(scene, approve_above=ETHER)
    large = B | {"value": hex(2 * ETHER)}
    assert batch(scene, A, large) == ["executor_result", "approval_required"]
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


@pytest.mark.parametrize(("first", "advice"), [(TOO_MUCH, "new_key"), (B, "conflict")], ids=["refused", "paid"])
def test_changed_payment_is_advised_a_new_key_only_if_the_first_can_never_pay(scene, first, advice):
    outcome = scene.pay("K", **first)
    assert (scene.pay("K"), scene.error["data"]["err_code"]) == ("bad_request_params", "idempotency_key_reused")
    assert scene.advice == advice
    scene.funds, signed = 1_000 * ETHER, len(scene.signed)
    assert scene.pay("K", **first) == outcome
    assert (batch(scene, first, A)[1], len(scene.signed)) == (advice, signed)


def test_payment_keeps_its_identity_at_any_position(scene):
    scene.api.call(URL, [call(A) | {"id": None}, call(B)], idempotency_key="K")
    assert batch(scene, A, B) == [scene.mined[1].hash, scene.mined[0].hash]
    assert [*batch(scene, B, A), scene.pay("K")] == [scene.mined[index].hash for index in (0, 1, 1)]
    assert len(scene.signed) == 2


def test_identical_items_stay_apart_when_one_is_corrected(scene):
    assert batch(scene, MALFORMED, A) == ["bad_request_params", scene.mined[0].hash]
    assert batch(scene, A, A) == [scene.mined[1].hash, scene.mined[0].hash]
    assert batch(scene, A) == [REUSED]


@pytest.mark.parametrize("reads", [0, 1, 2])
def test_key_accepts_no_twin_of_a_payment_that_needs_a_new_key(scene, reads):
    scene.local_failures = [BY_PEER]
    assert batch(scene, MALFORMED, A) == ["bad_request_params", "new_key"]
    assert (batch(scene, A, A, reads=reads), scene.signed) == (["new_key", "new_key"], [])


@pytest.mark.parametrize(
    ("refused", "first_ids", "reversed_ids", "is_matched"),
    [(LOW_GAS, [1, 1], [1, 1], True), (A, [1, 2], [2, 1], True), (LOW_GAS, [1, 2], [1, 2], False)],
    ids=["by fees", "by id", "renumbered"],
)
def test_reordered_twins_keep_their_outcomes(scene, refused, first_ids, reversed_ids, is_matched):
    scene.local_failures = [BY_PEER] if refused == A else []
    first = batch(scene, refused, A, ids=first_ids)
    assert first == ["new_key", scene.signed[0].hash]
    assert batch(scene, A, refused, ids=reversed_ids) == (first[::-1] if is_matched else [REUSED] * 2)
    assert batch(scene, refused, A, ids=[2, 3], reads=1) == [REUSED] * 2
    assert (batch(scene, refused, A, ids=first_ids), len(scene.signed)) == (first, 1)


def test_twins_with_new_ids_are_paid_but_never_advised_to_pay_again(scene):
    leave_open(scene, A, A, A, ids=[1, 2, 3])
    scene.local_failures = [BY_PEER]
    assert batch(scene, A, A, A, ids=[4, 5, 6]) == [REUSED, scene.signed[0].hash, scene.signed[1].hash]
    assert batch(scene, A, A, A, ids=[1, 2, 3]) == ["new_key", scene.signed[0].hash, scene.signed[1].hash]


def test_twin_that_names_its_nonce_does_not_stand_for_the_other(scene):
    batch(scene, A, MALFORMED)
    assert batch(scene, A | {"nonce": "0x0"}, A) == [scene.mined[0].hash, REUSED]
    assert batch(scene, A, A) == [signed.hash for signed in scene.mined]
    assert batch(scene, A | {"nonce": "0x0"}, A) == [scene.mined[0].hash, scene.mined[1].hash]


@pytest.mark.parametrize("order", [1, -1], ids=["speed-up last", "speed-up first"])
@pytest.mark.parametrize("ids", [[1, 1], [1, 2]])
@pytest.mark.parametrize("payment", [A, A | {"nonce": "0x0"}], ids=["without a nonce", "with a nonce"])
def test_speed_up_beside_its_payment_is_no_second_payment(scene, payment, ids, order):
    scene.mines = False
    batch(scene, payment)
    outcomes = batch(scene, *[payment, A | FASTER | {"nonce": "0x0"}][::order], ids=ids[::order])
    assert set(outcomes) <= {signed.hash for signed in scene.signed}
    assert [signed.transaction.nonce for signed in scene.signed] == [0, 0]
    assert Payment.objects.filter(idempotency_key="K").count() == 1


def test_key_in_use_keeps_its_mined_payments(scene, settings):
    limit(scene, approve_above=ETHER)
    for _ in range(4):
        assert batch(scene, A, B | {"value": hex(2 * ETHER)}) == [scene.mined[0].hash, "approval_required"]
        scene.finalize()
        scene.work(later=timedelta(seconds=0.6 * settings.VERTEX_OPERATION_LIFE))
        delete_old_payments()
    assert scene.paid() == ONCE


@pytest.mark.parametrize("is_final", [False, True])
def test_retry_after_the_node_was_removed_reports_the_payment(scene, settings, is_final):
    paid = scene.pay("K")
    if is_final:
        scene.finalize()
        scene.work()
    settings.VERTEX_ETHEREUM_NODES = {}
    if is_final:
        assert scene.pay("K") == paid
    else:
        assert (scene.pay("K"), scene.advice) == ("may_be_signed", "repeat")
        assert (scene.error["data"]["transaction_hash"], scene.error["data"]["nonce"]) == (paid, 0)


def test_refused_single_payment_is_checked_again_in_a_batch(scene):
    assert scene.pay("K", **TOO_MUCH) == "executor_result"
    scene.funds = 1_000 * ETHER
    assert batch(scene, TOO_MUCH, reads=1) == [scene.mined[0].hash]


@pytest.mark.parametrize("ids", [[1, 1], [1, 2]])
def test_refused_twin_does_not_block_the_original_batch(scene, ids):
    leave_open(scene, A, B, ids=ids)
    refusal = leave_open(scene, A, A, ids=ids)[1]
    assert batch(scene, A, B, ids=ids) == [scene.mined[0].hash, scene.mined[1].hash]
    assert batch(scene, A, A, ids=ids) == [scene.mined[0].hash, refusal]


def test_payment_that_its_key_will_never_pay_says_so(scene):
    batch(scene, B, MALFORMED)
    assert (scene.pay("K"), scene.advice) == ("bad_request_params", "conflict")
    assert batch(scene, B, A) == [scene.mined[0].hash, "conflict"]


def test_key_remembers_an_open_payment_for_as_long_as_it_is_used(scene):
    leave_open(scene, A)
    for _ in range(2):
        pass_time(days=29)
        assert batch(scene, CHANGED) != ["new_key"]
    assert (scene.pay("K"), scene.paid()) == (scene.mined[0].hash, ONCE)


def test_key_of_a_speed_up_is_remembered(scene):
    scene.mines = False
    scene.pay("K"), scene.pay("K2", nonce=0, **FASTER)
    pass_time(days=29)
    assert scene.pay("K2", **FASTER) == "bad_request_params"
    assert [signed.transaction.nonce for signed in scene.signed] == [0, 0]


@pytest.mark.parametrize("is_retried", [True, False])
def test_refused_payment_that_was_paid_without_its_key_gets_no_new_key(scene, is_retried):
    scene.funds = 0
    assert scene.pay("K", nonce=0) == "executor_result"
    scene.funds = 10 * ETHER
    paid = scene.pay(nonce=0)
    assert not is_retried or scene.pay("K", nonce=0) == paid
    assert (scene.pay("K", nonce=1), scene.advice == "new_key") == ("bad_request_params", False)
    assert (scene.pay("K", nonce=0), scene.paid()) == (paid, ONCE)


def test_timeout_while_operators_decide_is_no_refusal(scene):
    scene.local_failures = [ApiError(REFUSED, "no quorum signed in time", code="timed_out", decision_id=uuid4())]
    assert [*batch(scene, A), *batch(scene, A)] == ["timed_out", scene.mined[0].hash]


def test_operators_rejection_is_a_refusal(scene):
    limit(scene, approve_above=ETHER // 2)
    scene.pay("K")
    decide_waiting_call(approve=False)
    assert (scene.pay("K"), scene.advice) == (REFUSED, None)
    assert (scene.pay("K", value="0x5"), scene.advice) == ("bad_request_params", "new_key")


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


def abandon(scene, monkeypatch, **payment):
    """Ask for a transaction that the peers refuse, from the end of the response on."""
    scene.peer_rule = peer_limits
    pay_slowly(scene, monkeypatch, key="abandoned", **payment)
    scene.finish_slow()
    scene.work()


def test_rule_with_recipients_lets_an_abandoned_nonce_be_cancelled(scene, monkeypatch):
    bind(scene.key, rule("ethereum", chain_ids=[1], recipients=[FRIEND, OTHER]))
    abandon(scene, monkeypatch, value=hex(6 * ETHER))
    scene.pay(to=OTHER)
    scene.work(3)
    assert scene.paid() == FILLED


def test_abandoned_payment_reserves_no_funds(scene, monkeypatch):
    scene.funds = 10 * ETHER
    abandon(scene, monkeypatch, value=hex(19 * ETHER // 2))
    scene.pay(to=OTHER)
    scene.work(3)
    assert scene.paid() == FILLED


@pytest.mark.parametrize("change", [{"to": SENDER, "value": "0x0"}, {"value": "0x5"}], ids=["cancelled", "replaced"])
def test_nonce_is_cancelled_if_the_peers_refuse_the_version_that_supersedes_a_payment(scene, monkeypatch, change):
    scene.lies[SEND] = lambda truth: BUSY
    scene.pay("K")
    scene.lies = {}
    abandon(scene, monkeypatch, nonce="0x0", maxFeePerGas=hex(DEAR), maxPriorityFeePerGas=hex(DEAR // 4), **change)
    scene.pay(to=OTHER)
    scene.work(3)
    assert scene.paid() == FILLED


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
    fail("approval", eth_getBalance=lambda truth: BUSY)
    fail("unsent", eth_sendRawTransaction=lambda truth: BUSY)
    fail("withheld", "withheld")
    pay_unanswered(scene, monkeypatch, key="signing", to=to["signing"])
    with last_release() as rows:
        rows.filter(idempotency_key__startswith="refused").update(refused_at=Now())
        rows.filter(idempotency_key__endswith="approval").update(decisions={"": []})
        rows.filter(idempotency_key="second").update(idempotency_key="paid twice", position=1)
        rows.filter(idempotency_key="batch").update(idempotency_key="refused in a batch", position=1)
    scene.finish_slow()
    advice = {}
    for name in names * 2:
        pay(name, "refused in a batch" if name == "batch" else name)
        advice[name] = scene.advice
    recipients = [recipient for _, recipient, _ in scene.paid()]
    unusual = {"paid twice": 2, "refused": 0, "refused in a batch": 0}
    assert {name: recipients.count(to[name]) for name in names} == dict.fromkeys(names, 1) | unusual
    final = dict.fromkeys(names[6:9], "new_key") | dict.fromkeys(names[-2:], "check")
    assert advice == dict.fromkeys(names) | final


def test_refusal_that_only_the_dropped_column_records_stays_final(scene):
    scene.lies["eth_getBalance"] = lambda truth: BUSY
    scene.pay("refused"), scene.pay("open")
    scene.lies = {}
    with last_release("0008_old_keys"), connection.cursor() as cursor:
        cursor.execute("UPDATE wallets_payment SET refused_at = now() WHERE idempotency_key LIKE '%refused'")
    assert (scene.pay("refused"), scene.advice, scene.signed) == ("executor_result", "check", [])
    assert scene.pay("open") == scene.mined[0].hash


@pytest.mark.parametrize("key", ["K", None])
def test_nonce_that_the_last_release_may_have_named_is_kept(scene, monkeypatch, key):
    pay_unanswered(scene, monkeypatch, key=key)
    with last_release() as rows:
        assert not rows.get().is_released
    scene.finish_slow(NO_QUORUM)
    scene.local_failures = [NO_QUORUM]
    scene.work()
    scene.local_failures = []
    faster = scene.pay(nonce=0, **FASTER)
    assert (scene.pay(key), scene.paid()) == (faster, ONCE)
