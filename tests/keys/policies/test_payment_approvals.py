"""Tests of what an operator's approval binds, with and without the field `payment`."""

from pathlib import Path
from typing import Any
from unittest.mock import Mock
from uuid import UUID

import pytest

from audit import services as audit
from audit.models import Decision
from keys.models import KeyShare
from keys.policies.check import Denied
from keys.safeguards.stopping import check_running
from peers import delivery
from peers.letters.kinds import Decided, Settled
from peers.models import Peer
from tests.keys.policed import Fields, decide_waiting_call, passes, rule
from tests.keys.policies.called import attach, denial, policy_for
from tests.keys.policies.daily_limits import in_one_batch, use
from tests.keys.policies.messages import COIN, FEE, THIEF, USDC, sent, tokens
from tests.keys.policies.test_repetitions import sibling
from tests.keys.safeguards.test_host_changes import lost_in_a_restore
from tests.peers.made import new_peer
from transactions.ethereum.unsigned import MAX_SIZE
from vertex.errors import ApiError

pytestmark = pytest.mark.check

TERMS: Fields = {"id": UUID(int=1), "max_fee": str(FEE)}
ASSETS = [COIN | {"approve_above": "0"}, COIN | {"chain": 10, "approve_above": "0"}]
RULES: dict[str, Fields] = {
    "transfers": {"assets": ASSETS, "calls": [{"chain": 1, "contract": USDC, "selector": "0xa9059cbb"}]},
    "operator_approval": {},
}


@pytest.fixture(params=RULES)
def held(request: pytest.FixtureRequest, wallet: KeyShare, settings: Any) -> KeyShare:
    """Return a key whose payments need an approval, and that the peer `b` may ask."""
    settings.VERTEX_TWO_PERSON = False
    attach(wallet, policy_for("b", rules=(rule(request.param, **RULES[request.param]),)))
    return wallet


def payment(nonce: int = 2**64 - 1, **changed: Any) -> Fields:
    return sent(**{"value": 5, "nonce": nonce} | changed) | {"payment": TERMS}


def decide(key: KeyShare, fields: Fields, *, approve: bool = True) -> Decision:
    assert not passes(key, **fields)
    return decide_waiting_call(approve)


def test_approval_without_payment_binds_the_bytes(held: KeyShare) -> None:
    decide(held, sent(value=5))
    others = [sent(value=5, nonce=1), sent(value=5, fee=FEE - 1), payment(0)]
    assert [passes(held, **each) for each in [*others, sent(value=5)]] == [False, False, False, True]


def test_approval_of_a_payment_passes_one_nonce_with_any_prices(held: KeyShare) -> None:
    assert not passes(held, **payment(3, fee=1))
    decision = decide(held, payment())
    assert [passes(held, **each) for each in (payment(7, fee=9), payment(7, type=0), payment(7, type=1))] == [True] * 3
    assert passes(sibling(held), **payment(7, fee=8)), "under the id that a reshare gave the key"
    assert list(Decision.objects.values_list("id", "state")) == [(decision.id, "used")]
    assert [passes(held, **payment(nonce)) for nonce in (8, 7)] == [False, True]


def test_vertex_stops_if_a_restore_revives_the_used_approval_of_a_payment(
    held: KeyShare, settings: Any, tmp_path: Path
) -> None:
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")
    decide(held, payment())
    with lost_in_a_restore():
        assert passes(held, **payment(7))
    assert Decision.objects.get().state == Decision.State.TAKEN
    with pytest.raises(ApiError, match="this vertex is stopped"):
        check_running()


@pytest.mark.parametrize("is_used", [False, True])
def test_approval_of_a_payment_passes_no_other_terms(held: KeyShare, is_used: bool) -> None:
    decide(held, tokens(1, value=5) | {"payment": TERMS, "derivation_path": [1]})
    approved = tokens(1, value=5, nonce=7) | {"payment": TERMS, "derivation_path": [1]}
    assert not is_used or passes(held, **approved)
    others: dict[str, Fields] = {
        "id": {"payment": TERMS | {"id": UUID(int=2)}},
        "max_fee": {"payment": TERMS | {"max_fee": str(FEE + 1)}},
        "no payment": {"payment": None},
        "path": {"derivation_path": [2]},
        "value": tokens(1, value=6, nonce=7),
        "data": tokens(2, value=5, nonce=7),
        "recipient": tokens(1, token=THIEF, value=5, nonce=7),
        "chain": tokens(1, value=5, nonce=7, chain_id=10),
        "fee above max_fee": tokens(1, value=5, nonce=7, fee=FEE + 1),
        "caller": {"peer": "b"},
    }
    assert [name for name, changed in others.items() if denial(held, **approved | changed) is None] == []
    assert passes(held, **approved)


def test_batch_passes_one_nonce_of_an_approved_payment(held: KeyShare) -> None:
    decide(held, payment())
    with pytest.raises(Denied):
        use(held, payment(7), payment(8))
    assert in_one_batch(held, [payment(7), payment(8), payment(7, fee=1)]) == [True, False, True]
    decide(held, payment())
    assert in_one_batch(held, [payment(7), payment(9), payment(8), payment(7)]) == [True, True, False, True]


def test_rejection_holds_for_every_nonce_and_price(held: KeyShare) -> None:
    decision = decide(held, payment(), approve=False)
    refusal = denial(held, **payment(7, fee=1))
    assert refusal is not None
    assert (refusal.decision_id, "rejected" in refusal.reason) == (decision.id, True)


def test_withdrawal_voids_only_unused_approvals_of_the_callers_payments(held: KeyShare) -> None:
    used = decide(held, payment(value=1))
    assert passes(held, **payment(7, value=1))
    rejected = decide(held, payment(value=2), approve=False)
    decisions = [used, rejected, decide(held, sent(value=5)), decide(held, payment())]
    ids = [each.id for each in decisions]
    assert [audit.withdraw(ids, asked_by=actor) for actor in ("peer:b", used.asked_by)] == [0, 1]
    assert [Decision.objects.get(id=each).state for each in ids] == ["used", "rejected", "taken", "void"]
    assert not passes(held, **payment(7))


def test_receipt_for_a_decision_withdraws_no_approval(held: KeyShare) -> None:
    decision, peer = decide(held, payment()), Peer.objects.first() or new_peer("b")
    Decision.objects.update(asked_by=peer.actor)
    initiator = Mock(peer=peer, content=Decided([decision.id]))
    delivery._handle(initiator)
    for content, state in ((initiator.answer.call_args.args[0], "taken"), (Settled([decision.id]), "void")):
        delivery._handle(Mock(peer=peer, content=content))
        assert Decision.objects.get().state == state


def test_largest_transaction_can_be_approved(held: KeyShare) -> None:
    data = bytes.fromhex("a9059cbb") + bytes(MAX_SIZE - 100)
    decide(held, payment(to=USDC, data=data))
    assert passes(held, **payment(7, to=USDC, data=data))
