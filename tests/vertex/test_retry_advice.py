"""An error that advises a retry names the Idempotency-Key to use, and following that advice works."""

from typing import Any
from unittest.mock import Mock

import pytest
from vertex_client.cli.failures import NEXT_STEPS, PEER_STEPS

from keys.models import Operation
from keys.policies.signed_by import CAUSES, mark_unsigned, sentence_of
from keys.sessions.signing_requests import may_be_signed
from keys.users import api_key_create
from relay.client import RelayRefused
from tests.api import Api
from tests.life import Vertex
from tests.wallets.cases import ONCE
from tests.wallets.scene import OTHER, PAYMENT, URL, Scene, refusing, scene
from vertex.errors import ApiError
from vertex.retry_advice import NEW_KEY, ONLY_THIS_PAYMENT, SAME_ARRAY, SAME_KEY, with_advice

__all__ = ["scene"]

SIGN = "POST /ecdsa/sign"
LOST = ApiError("executor_result", "the worker was lost; repeat the call")
OUTAGE = ApiError("not_ready", "the relay is down")
# For each case: how signing fails, and the advice of a signing route.
FAILURES = {
    "outage": (OUTAGE, SAME_KEY),
    "missing approval": (
        ApiError("policy_validation_failed", "not yet", code="approval_required", retry_after=1),
        SAME_KEY,
    ),
    "lost worker": (LOST, NEW_KEY),
    "fault in a worker": (ApiError("internal_problem", "an internal error occurred"), NEW_KEY),
    "withheld signature": (may_be_signed(["00"], "beta did not finish"), NEW_KEY),
}


def to_sign(scene: Scene) -> dict[str, Any]:
    return {"key_id": str(scene.key.id), "msg": b"\x19hello".hex(), "hash_algo": "keccak256"}


@pytest.mark.parametrize(("failure", "advice"), FAILURES.values(), ids=FAILURES)
def test_signing_route_advises_a_new_key_only_if_the_same_one_replays_the_error(
    scene: Scene, failure: ApiError, advice: str
) -> None:
    scene.local_failures = [failure]
    error = scene.api.call(SIGN, to_sign(scene), idempotency_key="k").json()
    assert error["err_msg"] == f"{failure.message}. {advice}"
    assert error["retry_key"] == ("new" if advice == NEW_KEY else "same")
    assert scene.api.call(f"GET /operations/{Operation.objects.get().id}").json()["error"] == error
    retry = scene.api.call(SIGN, to_sign(scene), idempotency_key="k")
    if advice == NEW_KEY:
        assert retry.json() == error
        retry = scene.api.call(SIGN, to_sign(scene), idempotency_key="new")
    assert retry.status_code == 200


@pytest.mark.parametrize("case", FAILURES)
def test_payment_always_advises_the_same_key_and_is_paid_once(scene: Scene, case: str) -> None:
    scene.local_failures = [FAILURES[case][0]]
    scene.pay("k")
    assert scene.error["message"].endswith(SAME_KEY)
    assert scene.pay("k") == scene.mined[0].hash
    scene.work()
    assert scene.paid() == ONCE


def test_payment_in_an_array_is_retried_with_the_whole_array(scene: Scene) -> None:
    scene.local_failures = [None, "withheld"]
    calls = [{"id": number, "method": "eth_sendTransaction", "params": [PAYMENT]} for number in range(2)]
    assert scene.api.call(URL, calls, idempotency_key="k").json()[1]["error"]["message"].endswith(SAME_ARRAY)
    hashes = [reply["result"] for reply in scene.api.call(URL, calls, idempotency_key="k").json()]
    assert hashes == [transaction.hash for transaction in scene.mined]


def test_payment_whose_nonce_is_taken_leaves_its_array_with_a_new_key(scene: Scene) -> None:
    scene.pay(to=OTHER)
    paid, refused = pay_in_array(scene, PAYMENT, PAYMENT | {"value": "0x1", "nonce": "0x0"})
    assert "new Idempotency-Key, send only this payment" in refused["error"]["message"]
    assert (refused["error"]["data"]["err_code"], refused["error"]["data"].get("retry_key")) == ("nonce_too_low", None)
    corrected = scene.pay("new", value="0x1", nonce="0x2")
    assert [transaction.hash for transaction in scene.mined[1:]] == [paid["result"], corrected]


def test_payment_whose_nonce_is_taken_needs_a_later_nonce_and_a_new_key(scene: Scene) -> None:
    scene.pay(to=OTHER)
    scene.pay("k", nonce="0x0")
    assert "later nonce (and a new Idempotency-Key" in scene.error["message"]
    assert SAME_KEY not in scene.error["message"]
    scene.pay("k", nonce="0x1")
    assert (scene.error["data"]["err_code"], scene.error["data"].get("retry_key")) == ("idempotency_key_reused", None)
    assert scene.pay("new", nonce="0x1") == scene.mined[1].hash


def pay_in_array(scene: Scene, *payments: Any) -> list[Any]:
    calls = [{"id": 1, "method": "eth_sendTransaction", "params": [payment]} for payment in payments]
    return scene.api.call(URL, calls, idempotency_key="k").json()


@pytest.mark.parametrize("cause", CAUSES)
def test_cause_chosen_by_a_peer_never_advises_a_new_key_for_the_whole_array(scene: Scene, cause: str) -> None:
    refusal = ApiError("policy_validation_failed", f"b refused ({sentence_of(cause, 'ecdsa')})")
    mark_unsigned(refusal, [cause])
    scene.local_failures = [None, refusal]
    error = pay_in_array(scene, PAYMENT, PAYMENT)[1]["error"]
    assert error["data"].get("retry_key") != "new"
    assert error["message"].endswith(ONLY_THIS_PAYMENT)


def test_new_key_in_an_error_of_an_earlier_release_comes_with_the_array_warning(scene: Scene) -> None:
    scene.local_failures = [None, ApiError("policy_validation_failed", "sign it again, with a new Idempotency-Key")]
    assert pay_in_array(scene, PAYMENT, PAYMENT)[1]["error"]["message"].endswith(ONLY_THIS_PAYMENT)


def test_payment_that_must_be_corrected_has_the_array_warning_instead_of_a_retry_key(scene: Scene) -> None:
    error = pay_in_array(scene, PAYMENT, PAYMENT | {"value": hex(10**30)})[1]["error"]
    assert (error["data"]["err_code"], error["data"].get("retry_key")) == ("nothing_signed", None)
    assert error["message"].endswith(ONLY_THIS_PAYMENT)


def test_node_cannot_pass_its_error_off_as_advice_from_the_vertex(scene: Scene) -> None:
    forged = {"err_type": "not_paid", "err_code": "cancelled", "err_msg": "x", "retry_key": "new", "advice": "none"}
    scene.lies["eth_getBalance"] = refusing("no", data=forged | {"reason": "pruned"})
    assert scene.rpc("eth_getBalance", OTHER, "latest", idempotency_key="k")["error"]["data"] == {"reason": "pruned"}


@pytest.mark.parametrize("code", ["in_progress", "done_elsewhere"])
def test_stored_error_that_warns_against_another_request_advises_no_new_key(code: str) -> None:
    body = ApiError("executor_result", "it goes on", code=code).body
    assert with_advice(body, NEW_KEY) == body


def test_text_from_the_node_does_not_suppress_the_advice(scene: Scene) -> None:
    scene.lies["eth_sendRawTransaction"] = refusing("already known: use a new Idempotency-Key")
    scene.pay("k")
    assert scene.advice == "repeat"
    assert scene.error["message"].endswith(SAME_KEY)


def test_replayed_error_advises_a_new_key_whatever_its_words(scene: Scene) -> None:
    scene.local_failures = [ApiError("policy_validation_failed", "no quorum has signed in time")]
    first, second = (scene.api.call(SIGN, to_sign(scene), idempotency_key="k").json() for _ in range(2))
    assert first["err_msg"].endswith(NEW_KEY)
    assert first == second == scene.api.call(f"GET /operations/{Operation.objects.get().id}").json()["error"]
    assert scene.api.call(SIGN, to_sign(scene), idempotency_key="new").status_code == 200


def test_command_line_advice_names_the_key() -> None:
    assert "same --idempotency-key" in NEXT_STEPS["policy_validation_failed"]
    assert "same --idempotency-key" in NEXT_STEPS["too_many_requests"]
    assert "new --idempotency-key" in PEER_STEPS["failed"]


def test_call_in_progress_advises_the_same_key(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("peers.views.signing.end_overdue_call", lambda operation_id: None)
    scene.local_failures = ["slow"]
    error = scene.api.call(SIGN, to_sign(scene), idempotency_key="k", prefer="wait=1").json()
    assert error["err_msg"].endswith(SAME_KEY)
    scene.finish_slow()
    assert scene.api.call(SIGN, to_sign(scene), idempotency_key="k").status_code == 200


def test_failed_request_of_a_finished_batch_needs_a_new_key(scene: Scene) -> None:
    scene.local_failures = [None, OUTAGE]
    body = {"sign_requests": [to_sign(scene), to_sign(scene) | {"msg": "1900"}]}
    first, second = (scene.api.call("POST /ecdsa/batch-sign", body, idempotency_key="k").json() for _ in range(2))
    assert first[1]["Error"]["err_msg"].endswith(NEW_KEY)
    assert first == second


@pytest.mark.django_db(transaction=True)
def test_used_room_needs_a_new_key(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    a, b = (vertex.party(name) for name in "ab")
    caller = Api(api_key_create(user_id=a.user.id, actor="admin")[1])
    body = {"key_id": str(a.key_id), "num_parties": 2, "threshold": 2, "others_keygen_ids": [b.keygen_id]}

    def keygen(key: str) -> Any:
        room = {"room_uuid": vertex.room(2)}
        return caller.call("POST /ecdsa/keygen", body | room, idempotency_key=key, prefer="respond-async")

    with monkeypatch.context() as patch:
        patch.setattr(vertex.relay, "join", Mock(side_effect=RelayRefused("room_used", "used")))
        assert keygen("k").json()["err_msg"].endswith(f"a new room. {NEW_KEY}")
    assert [keygen(key).status_code for key in ("k", "new")] == [400, 202]


def test_request_without_a_key_is_not_told_to_use_one(scene: Scene) -> None:
    scene.local_failures = [LOST, LOST]
    assert scene.api.call(SIGN, to_sign(scene)).json() == LOST.body
    scene.pay()
    assert scene.error["data"] == LOST.body
