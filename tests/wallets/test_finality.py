"""An outcome is final when the node says so. Time decides only on a chain whose node reports no finalized block."""

import pytest

from node.server_checks import nodes_without_finality
from tests.wallets.cases import HOUR, ONCE, SEND, UNSURE
from tests.wallets.scene import BUSY, OTHER, SILENCE, refusing, scene, signed_elsewhere
from wallets.ethereum.payments.states import STUCK_AFTER
from wallets.models import Payment

pytestmark = pytest.mark.long
__all__ = ["scene"]
BLOCK = "eth_getBlockByNumber"
NO_BLOCK = [refusing("finalized block not found"), lambda truth: None]
NO_ANSWER = [lambda truth: BUSY, lambda truth: SILENCE, lambda truth: {"number": "soon"}]


def unsent(scene, key):
    scene.lies[SEND] = lambda truth: BUSY
    assert scene.pay(key) == UNSURE
    del scene.lies[SEND]
    return scene.error["data"]["payment_id"]


def is_watched():
    return Payment.objects.filter(nonce=0, due_at__isnull=False).exists()


@pytest.mark.parametrize(("node", "key"), [("geth", "A"), ("nitro", None)])
def test_cancellation_that_is_undone_after_hours_causes_no_second_payment(scene, node, key):
    scene.become(node)
    scene.order("cancel", unsent(scene, key))
    scene.work(3, later=6 * HOUR)
    assert (scene.pay(key), scene.advice) == ("not_ready", "repeat")
    scene.mined[:] = scene.signed[:1]
    assert (scene.pay(key), scene.paid()) == (scene.signed[0].hash, ONCE)


@pytest.mark.parametrize(
    ("first", "later", "answer"),
    [
        (lambda truth: truth(), NO_BLOCK + NO_ANSWER, "not_ready"),
        (NO_ANSWER[0], NO_ANSWER, "not_ready"),
        (NO_BLOCK[0], NO_BLOCK[:1], "not_paid"),
        (NO_BLOCK[1], NO_BLOCK[1:], "not_paid"),
    ],
    ids=["a restarted node", "a failing node", "always an error", "always null"],
)
def test_hour_counts_only_if_the_node_has_never_had_a_finalized_block(scene, first, later, answer):
    scene.order("cancel", unsent(scene, "A"))
    scene.lies[BLOCK] = first
    assert scene.pay("A") == "not_ready"
    for scene.lies[BLOCK] in later:
        scene.work(later=HOUR)
        assert scene.pay("A") == answer


def test_doctor_names_a_node_that_has_lost_its_finalized_blocks(scene):
    scene.pay()
    for scene.has_finality, faults in ((False, 0), (True, 0), (False, 1)):
        scene.work()
        assert len(list(nodes_without_finality())) == faults


def test_payment_is_watched_and_sent_again_until_it_is_final(scene):
    scene.become("nitro")
    scene.pay()
    scene.work(3, later=6 * HOUR)
    scene.mined.clear()
    scene.work(2)
    assert scene.paid() == ONCE
    scene.finalize()
    scene.pay(to=OTHER)
    scene.work(later=HOUR)
    assert (Payment.objects.get(nonce=0).is_final, is_watched()) == (True, False)


def test_missing_receipt_does_not_erase_an_outcome_that_the_block_still_shows(scene):
    sent = scene.pay()
    scene.work()
    scene.lies["eth_getTransactionReceipt"] = lambda truth: None
    scene.finalize()
    scene.work(2, later=HOUR)
    assert (scene.shown(sent)["state"], is_watched()) == ("paid", True)


def test_chain_that_never_finalizes_is_not_watched_for_ever(scene):
    sent = scene.pay()
    scene.work(2, later=31 * 24 * HOUR)
    assert (is_watched(), scene.shown(sent)["is_final"]) == (False, False)


def test_replacement_from_elsewhere_becomes_final_without_the_state_of_its_block(scene):
    scene.become("nitro")
    unsent(scene, "A")
    scene.include(signed_elsewhere(scene, value=1))
    scene.work()
    scene.pay(to=OTHER)
    scene.finalize()
    assert (scene.pay("A"), scene.error["data"]["state"]) == ("not_paid", "replaced")


def test_caller_must_check_an_outcome_that_the_node_cannot_show(scene):
    scene.become("nitro")
    scene.order("cancel", payment := unsent(scene, "A"))
    scene.work()
    scene.mined[:] = [signed_elsewhere(scene), signed_elsewhere(scene, nonce=1)]
    scene.lies[BLOCK] = lambda truth: {"transactions": []} if truth.args[1][1] else truth()  # it is in another block
    assert (scene.pay("A"), scene.advice, scene.shown(payment)["state"]) == (UNSURE, "repeat", "unknown")
    scene.work(later=STUCK_AFTER)
    assert (scene.pay("A"), scene.advice) == (UNSURE, "check")
    scene.work(later=HOUR)
    assert is_watched()
    scene.finalize()
    scene.work()
    assert (is_watched(), scene.shown(payment)["is_final"]) == (False, False)
