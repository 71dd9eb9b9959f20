"""A request without an Idempotency-Key or nonce never pays while an identical one may still be retried."""

from tests.wallets import concurrent
from tests.wallets.cases import HOUR, ONCE, TWICE
from tests.wallets.concurrent import PausedRequest
from tests.wallets.scene import PAYMENT, scene

__all__ = ["scene"]
CALL = {"id": 1, "method": "eth_sendTransaction", "params": [PAYMENT]}


def test_retry_after_a_lost_response_is_refused_with_the_hash(scene):
    first = scene.pay()
    scene.pay(maxFeePerGas=hex(10**11))
    assert scene.paid() == ONCE
    assert (scene.error["data"]["err_code"], scene.error["data"]["transaction_hash"]) == ("duplicate_payment", first)
    assert first in scene.error["message"]
    assert (scene.pay("second invoice"), scene.paid()) == (scene.mined[1].hash, TWICE)


def test_identical_payment_waits_for_finality_and_for_an_hour_without_retries(scene):
    scene.pay()
    scene.work(3, later=HOUR)
    assert scene.pay() == "executor_result"
    scene.finalize()
    scene.work(2)
    assert (scene.pay(), scene.paid()) == ("executor_result", ONCE)
    scene.work(later=HOUR)
    assert (scene.pay(), scene.paid()) == (scene.mined[1].hash, TWICE)


def test_only_one_of_two_overlapping_requests_gets_the_hash(scene, monkeypatch):
    concurrent.install(scene, monkeypatch)
    first, second = (PausedRequest(scene.api.token, CALL, None) for _ in range(2))
    first.advance(2)
    second.advance()
    first.advance()
    assert (second.response["result"], scene.paid()) == (scene.mined[0].hash, ONCE)
    assert first.response["error"]["data"]["transaction_hash"] == scene.mined[0].hash
