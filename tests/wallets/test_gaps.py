"""Nonces that payments give back, and the gaps that these leave."""

from contextlib import suppress
from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.db.models.functions import Now

from keys.models import Operation
from peers.signing.calls import SigningCall
from tests.wallets.cases import (
    BY_PEER,
    COUNT,
    FILLED,
    NAMED,
    NO_QUORUM,
    ONCE,
    REFUSED,
    SEND,
    TWICE,
    pay_slowly,
    pay_unanswered,
)
from tests.wallets.concurrent import Killed
from tests.wallets.pool import ETHER, GWEI
from tests.wallets.scene import OTHER, Scene, refusing, scene
from vertex.errors import ApiError
from wallets.models import Payment
from wallets.signing import PATIENCE

pytestmark = pytest.mark.long

__all__ = ["scene"]


def test_too_high_count_makes_no_gaps_to_fill_and_blocks_nothing(scene: Scene) -> None:
    scene.lies[COUNT] = lambda truth: "0x2"
    scene.pay(to=OTHER)
    scene.lies = {}
    scene.work(3)
    assert len(scene.signed) == 1
    assert [scene.pay("A"), scene.pay("B")] == [each.hash for each in scene.mined[:2]]
    assert scene.paid() == [*TWICE, (2, OTHER, ETHER)]


def test_filler_never_displaces_a_payment_whose_hash_was_returned(scene: Scene) -> None:
    scene.mines, scene.local_failures = False, ["withheld", None, BY_PEER, BY_PEER]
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
    pay_unanswered(scene, monkeypatch)
    scene.pay(to=OTHER)
    scene.finish_slow(BY_PEER)
    scene.lies[COUNT] = lambda truth: "0x1"
    scene.work(2)
    scene.lies = {}
    scene.work()
    assert scene.paid() == FILLED


def test_refused_payment_gives_its_nonce_back(scene: Scene) -> None:
    scene.local_failures = [BY_PEER]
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


@pytest.mark.parametrize("fault", [Killed, ZeroDivisionError])
def test_call_that_never_began_gives_its_nonce_back(scene: Scene, monkeypatch, fault) -> None:
    with monkeypatch.context() as patch, suppress(Killed):
        patch.setattr(SigningCall, "start", Mock(side_effect=fault))
        assert scene.pay(to=OTHER) == "internal_problem"
    Operation.objects.update(created_at=Now() - timedelta(seconds=PATIENCE))
    scene.work()
    scene.pay()
    assert scene.paid() == ONCE


@pytest.mark.parametrize("next_payment", [False, True])
def test_gap_is_filled_unless_a_payment_takes_it(scene: Scene, monkeypatch, next_payment: bool) -> None:
    pay_unanswered(scene, monkeypatch)
    scene.pay(to=OTHER)
    scene.finish_slow(BY_PEER)
    scene.work()
    if next_payment:
        scene.pay()
    scene.work(3)
    assert scene.paid() == ([*ONCE, FILLED[1]] if next_payment else FILLED)


def test_gap_between_named_nonces_is_left_to_the_caller(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    pay_unanswered(scene, monkeypatch, **NAMED)
    scene.pay(**NAMED | {"nonce": "0x1"})
    scene.finish_slow(BY_PEER)
    scene.work(3)
    assert (scene.paid(), len(scene.signed)) == ([], 1)


@pytest.mark.parametrize(("error", "paid"), [(BY_PEER, FILLED), (NO_QUORUM, [*ONCE, FILLED[1]])], ids=["no", "down"])
def test_released_payment_is_displaced_only_after_a_refusal(scene: Scene, error: ApiError, paid: list) -> None:
    scene.local_failures = ["withheld", None, error, error]
    scene.pay()
    scene.pay(to=OTHER)
    scene.work(4)
    assert scene.paid() == paid
    scene.finalize()
    assert (scene.pay(), scene.paid()) == ("not_paid" if paid == FILLED else scene.mined[0].hash, paid)
