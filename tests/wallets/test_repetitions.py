"""Repetitions that approvals, an Idempotency-Key or a named nonce tie to an earlier request."""

from datetime import timedelta
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db.models.functions import Now

from audit.models import Decision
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
from tests.wallets.scene import FRIEND, OTHER, Scene, refusing, scene
from vertex.celery import app
from vertex.errors import ApiError
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.models import Payment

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
