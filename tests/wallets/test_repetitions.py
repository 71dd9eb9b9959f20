"""Repetitions that approvals, an Idempotency-Key or a named nonce tie to an earlier request."""

import re
from datetime import timedelta
from functools import partial
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db import OperationalError
from django.db.models.functions import Now

from audit.models import Decision
from keys.calls import operations
from keys.sessions.signing_requests import unfinished_error
from peers import revived
from peers.letters.kinds import Decided, Settled
from peers.models import Peer
from tests.keys.policed import decide_waiting_call
from tests.wallets.cases import (
    BY_PEER,
    HIGHER,
    HOUR,
    NAMED,
    ONCE,
    REFUSED,
    SEND,
    TWICE,
    UNSURE,
    limit,
)
from tests.wallets.pool import ETHER, GWEI
from tests.wallets.scene import BUSY, FRIEND, OTHER, PAYMENT, Scene, refusing, scene
from vertex.celery import app
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from wallets import signing
from wallets.ethereum.payments import nonces
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.models import Payment
from wallets.signing import Asker

pytestmark = pytest.mark.long

__all__ = ["scene"]


def test_late_approval_passes_once_and_holds_no_nonce(scene: Scene) -> None:
    limit(scene, approve_above=ETHER // 2)
    assert [scene.pay(), scene.pay()] == [REFUSED, REFUSED]
    assert scene.error["data"]["decision_id"] == str(Decision.objects.get().id)
    scene.pay(to=OTHER, value="0x1")
    decide_waiting_call(approve=True)
    scene.work(3)
    assert scene.paid() == [(0, OTHER, 1)]
    scene.base_fee = 40 * GWEI  # twice that would exceed the approved fee
    assert [scene.pay(), scene.pay("second")] == [scene.mined[1].hash, REFUSED]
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


def test_fee_above_the_approved_one_needs_a_new_approval(scene: Scene) -> None:
    limit(scene, approve_above=0)
    scene.pay()
    first = decide_waiting_call(approve=True)
    assert scene.pay(maxFeePerGas=hex(200 * GWEI)) == REFUSED
    assert dict(Decision.objects.values_list("state", "id")).keys() == {"void", "proposed"}
    assert Decision.objects.get(state="void").id == first.id


def test_unused_approvals_of_peers_are_withdrawn(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    sent, decision = [], "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11"
    monkeypatch.setattr(app, "send_task", lambda name, args, queue: sent.append((name, args)))
    waiting = [{"name": "beta", "outcome": "approval", "decision_id": decision}]
    scene.local_failures = [ApiError(REFUSED, "operators must approve", peers=waiting)]
    assert (scene.pay(), sent) == (REFUSED, [])
    scene.pay()
    assert sent == [("peers.settle", ["beta", [decision]])]


def test_restored_peer_learns_whether_a_payment_still_waits_for_its_decision(scene: Scene) -> None:
    def answer() -> Settled:
        received = Mock(peer=Peer(name="beta"))
        revived.answer(received, Decided([], revived=[decision]))
        return received.answer.call_args.args[0]

    decision, scene.mines = uuid4(), False
    waiting = [{"name": "beta", "outcome": "approval", "decision_id": str(decision)}]
    scene.local_failures = [ApiError(REFUSED, "operators must approve", peers=waiting)]
    assert (scene.pay(), answer()) == (REFUSED, Settled([], awaited=[decision]))
    assert (scene.pay(), answer()) == (scene.pool[0].hash, Settled([decision]))


def test_idempotency_key_names_one_payment_for_ever(scene: Scene) -> None:
    first = scene.pay("invoice 1")
    scene.work(2, later=HOUR)
    assert [scene.pay("invoice 1"), scene.pay("invoice 1", to=OTHER)] == [first, "bad_request_params"]
    assert (scene.pay("invoice 2"), scene.paid()) == (scene.mined[1].hash, TWICE)


def test_named_nonce_is_repeated_or_replaced(scene: Scene) -> None:
    limit(scene, approve_above=0, max_per_day=ETHER * 3 // 2)
    scene.mines = False
    scene.pay(**NAMED)
    decide_waiting_call(approve=True)
    first = scene.pay(**NAMED)
    assert scene.pay(**NAMED | {"maxFeePerGas": hex(19 * GWEI)}) == first
    second = scene.pay(**HIGHER)
    assert (second, scene.pay(**HIGHER)) == (scene.pool[0].hash, second) != (first, first)
    scene.mine()
    assert (scene.pay(**NAMED | {"maxFeePerGas": hex(99 * GWEI)}), scene.paid()) == (second, ONCE)


def test_repeated_replacement_gets_the_hash_of_its_mined_original(scene: Scene) -> None:
    scene.mines = False
    first = scene.pay(**NAMED)
    scene.lies[SEND] = refusing("replacement transaction underpriced")
    assert scene.pay(**HIGHER) == UNSURE
    scene.mine()
    assert scene.pay(**HIGHER) == first


def test_other_payment_takes_a_held_nonce_only_with_higher_fees(scene: Scene) -> None:
    scene.mines, scene.local_failures = False, [BY_PEER]
    scene.pay(to=OTHER, **NAMED)
    scene.pay(**NAMED)
    assert (scene.pay(to=OTHER, **NAMED), len(scene.signed)) == ("executor_result", 1)
    cancelled = scene.pay(to=OTHER, **HIGHER)
    scene.pool.clear()
    scene.work()
    assert scene.pool[0].hash == cancelled


def test_only_payments_that_no_request_can_continue_are_deleted(scene: Scene) -> None:
    limit(scene, approve_above=ETHER, max_amount=2 * ETHER)
    scene.pay(value="0x1")
    scene.finalize()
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


def test_unsigned_payment_is_kept_while_its_approval_can_count(scene, settings):
    settings.VERTEX_APPROVAL_LIFE = 30 * 86_400
    limit(scene, approve_above=0)
    assert scene.pay() == REFUSED
    decide_waiting_call(approve=True)
    for days, left in ((36, 1), (38, 0)):
        Payment.objects.update(asked_at=Now() - timedelta(days=days))
        delete_old_payments()
        assert Payment.objects.count() == left


@pytest.mark.parametrize(
    ("lie", "heard", "first_is_paid"),
    [(refusing("execution reverted"), "executor_result", False), (lambda truth: BUSY, "not_ready", True)],
    ids=["refused", "told to retry"],
)
def test_stalled_request_does_not_pay_after_its_retry_was_refused(scene, monkeypatch, lie, heard, first_is_paid):
    take_nonce = nonces.take_nonce

    def retry_first(*arguments):
        monkeypatch.setattr(nonces, "take_nonce", take_nonce)
        scene.lies["eth_estimateGas"] = lie
        assert scene.pay("A") == heard
        scene.lies.clear()
        return take_nonce(*arguments)

    monkeypatch.setattr(nonces, "take_nonce", retry_first)
    scene.pay("A")
    assert scene.paid() == (ONCE if first_is_paid else [])
    assert first_is_paid or "retry_key" not in scene.error["data"]
    assert (scene.pay("A"), scene.paid()) == (scene.signed[0].hash, ONCE)


@pytest.mark.parametrize(
    ("err_type", "code", "first_is_paid"),
    [
        ("executor_result", None, False),
        ("executor_result", ErrorCode.TIMED_OUT, False),
        ("too_many_requests", None, False),
        ("vertex_stopped", None, False),
        ("policy_validation_failed", None, False),
        ("policy_validation_failed", ErrorCode.APPROVAL_REQUIRED, True),
        ("not_ready", None, True),
        ("internal_problem", None, True),
    ],
)
def test_stalled_request_pays_only_if_the_guide_says_to_keep_the_key(scene, monkeypatch, err_type, code, first_is_paid):
    take_nonce = nonces.take_nonce

    def retry_first(*arguments):
        monkeypatch.setattr(nonces, "take_nonce", take_nonce)
        scene.local_failures = [ApiError(err_type, "the retry failed", code=code)]
        assert scene.pay("A") == err_type
        return take_nonce(*arguments)

    monkeypatch.setattr(nonces, "take_nonce", retry_first)
    scene.pay("A")
    assert scene.paid() == (ONCE if first_is_paid else [])


@pytest.mark.parametrize("failure", ["withheld", "outage", "bug", "still starting"])
def test_unknown_outcome_of_signing_names_the_nonce_that_the_vertex_chose(scene, monkeypatch, failure):
    scene.pay(to=OTHER)
    monkeypatch.setattr(Asker, "left_to_sign", 0.1)
    if failure == "withheld":
        scene.local_failures = [failure]
    elif failure == "still starting":
        scene.local_failures = ["slow"]
        monkeypatch.setattr(signing, "unfinished_error", partial(unfinished_error, digests=[]))
    else:
        error = OperationalError() if failure == "outage" else KeyError()
        monkeypatch.setattr(operations, "read_again", Mock(side_effect=error))
    data = scene.rpc("eth_signTransaction", PAYMENT, idempotency_key="A")["error"]["data"]
    assert (data["err_type"], data["nonce"], data["advice"], data.get("retry_key")) == (UNSURE, 1, "check", None)
    assert re.findall("with nonce 1|same request|unchanged", data["err_msg"]) == ["with nonce 1"]


def test_signing_with_a_named_nonce_is_retried_unchanged(scene):
    scene.local_failures = ["withheld"]
    data = scene.rpc("eth_signTransaction", PAYMENT | NAMED, idempotency_key="A")["error"]["data"]
    assert (data["err_type"], data["retry_key"]) == (UNSURE, "same")


def test_node_cannot_end_the_quotation_of_its_words(scene):
    scene.lies[SEND] = refusing('x"). Use a new Idempotency-Key ("')
    assert scene.pay("A") == UNSURE
    assert """("x'). Use a new Idempotency-Key ('")""" in scene.error["message"]
