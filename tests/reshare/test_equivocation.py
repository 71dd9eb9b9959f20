"""Tests of equivocation: a party signs receipts that contradict each other (docs/internals/lifecycle.md, step 8).

Such a party is named, and no share is destroyed automatically until an operator agrees. A vertex with a restored
keystore stops signing until then.
"""

from typing import Any

import pytest

from audit.models import Event
from keys.models import KeyShare, Receipt
from keys.receipts import receipts
from keys.shares.erasure import share_key_exists
from keys.shares.permissions import require
from reshare.evidence import acceptor_record
from reshare.models import SharingOrder
from reshare.orders import decisions
from reshare.rule.types import Acceptor
from reshare.services.receive_receipts import bundle_of, receive
from tests.decided import decide
from tests.life import Vertex
from tests.reshare.attempts import (
    OLD,
    Attempt,
    check_invariants,
    old_quorum,
    old_share,
    old_states,
    public,
    signed_receipt,
)
from vertex.errors import ApiError

pytestmark = pytest.mark.check


@pytest.fixture(autouse=True)
def key(vertex: Vertex) -> None:
    old_quorum()


def lie(attempt: Attempt, party: str, kind: str, **changed: Any) -> bytes:
    """Sign a receipt as this party without a record in its journal. Send it to the vertex, and return it."""
    encoded = signed_receipt(attempt, party, kind, **changed)
    receive(rid=attempt.rid, bundle=receipts.Bundle([encoded], None), actor="admin")
    return encoded


def agree(attempt: Attempt, name: str) -> bool:
    return decide("agree", attempt.row(name).id, "admin")


def test_nothing_is_erased_after_equivocation_until_an_operator_agrees() -> None:
    attempt = Attempt().run_until_stored()
    both = [lie(attempt, "c", "CONFIRMED"), lie(attempt, "c", "ABORTED", digest=b"")]
    attempt.confirm("ab")
    attempt.advance("ab", times=3)
    assert old_states() == ["retiring"] * 3, "committed, but nobody accepts"
    assert attempt.row("a").alarms == ["two_faces"]
    [[named, *kinds]] = attempt.row("a").conflicts
    assert (named, sorted(kinds)) == (decisions.equivocating_parties(attempt.row("b"))[0], ["ABORTED", "CONFIRMED"])
    event = Event.objects.filter(action="receipts.conflict").latest("seq")
    [[proved, *proof]] = event.data["conflicts"]
    assert proved == named
    assert sorted(each[0] for each in proof) == ["ABORTED", "CONFIRMED"]
    assert set(both) <= set(bundle_of(attempt.rid).receipts), "the evidence must be passed on"

    assert agree(attempt, "a")
    attempt.advance("a")
    assert old_states()[0] == "erased"
    attempt.advance("b")
    assert old_states() == ["erased", "retiring", "retiring"], "each vertex asks its own operator"
    assert agree(attempt, "b")
    attempt.advance("ab", times=2)
    assert attempt.row("a").state == "complete"
    assert [attempt.new_state(name) for name in "ab"] == ["active"] * 2


def test_agreement_covers_only_the_parties_that_it_named() -> None:
    attempt = Attempt().run_until_stored()
    for digest in (attempt.result("a").digest, bytes(32)):
        lie(attempt, "c", "CONFIRMED", digest=digest)
    attempt.advance("a")
    assert agree(attempt, "a")
    for digest in (attempt.result("a").digest, bytes(32)):
        lie(attempt, "b", "CONFIRMED", digest=digest)
    attempt.confirm("a")
    attempt.advance("a", times=2)
    assert old_states()[0] == "retiring", "another party equivocates, so the operator must agree again"
    assert agree(attempt, "a")
    attempt.advance("a")
    assert old_states()[0] == "erased"


def test_deletion_below_a_promise_is_equivocation() -> None:
    # c has signed PROMISED for the second attempt, so it must not sign DELETED for the first.
    first = Attempt("abd").run_until_stored()
    first.decide("supersede", "abc")
    second = Attempt("abd", number=1).run_until_promised()
    lie(first, "c", "DELETED")
    first.advance("ab", times=2)
    assert {row.conflicts[0][0] for row in (first.row("a"), second.row("a"))} == set(
        decisions.equivocating_parties(first.row("a"))
    )
    second.end_protocol()
    second.advance()
    second.confirm("ab")
    second.advance("ab")
    assert [second.new_state(name) for name in "ab"] == ["quarantined"] * 2
    assert all(share_key_exists(old_share(name)) for name in OLD)
    check_invariants(first, second)


def restore_keystore(attempt: Attempt, name: str) -> None:
    """Empty the party's acceptor record but keep its receipts, as if an older keystore had been restored."""
    gid = attempt.hello.gid
    known = acceptor_record.read(public(name), gid)
    acceptor_record.replace(public(name), gid, expected=known, record=Acceptor())


def signing_error(share: KeyShare) -> str | None:
    try:
        require(share, "sign")
    except ApiError as error:
        return error.err_type
    return None


def test_share_with_a_restored_keystore_is_suspended_until_an_operator_agrees() -> None:
    attempt = Attempt().run_until_stored()
    attempt.confirm("a")
    attempt.advance("a")
    restore_keystore(attempt, "a")
    attempt.advance("a")
    record = acceptor_record.read(public("a"), attempt.hello.gid)
    assert record.restored
    assert record.promised == attempt.snapshot("a").view.attempts[0].ballot
    assert {receipt.kind for receipt in record.issued} == {"PROMISED", "STORED", "CONFIRMED"}
    assert (old_share("a").suspended, signing_error(old_share("a"))) == (KeyShare.RESTORED, "reshare_conflict")
    assert attempt.row("a").alarms == ["restored"]
    attempt.confirm("b")
    attempt.advance("ab", times=2)
    assert old_states()[:2] == ["retiring", "erased"], "a suspended party must not erase"

    assert agree(attempt, "a")
    attempt.advance("a")
    assert old_states()[0] == "erased"
    attempt.settle()
    assert [attempt.new_state(name) for name in "abc"] == ["active"] * 3
    assert not KeyShare.objects.exclude(suspended="").exists()
    lifted = Event.objects.filter(action="share.suspension_lifted").values_list("subject", flat=True)
    assert str(attempt.row("a").new_share_id) in lifted


def test_second_restore_needs_a_second_agreement() -> None:
    attempt = Attempt().run_until_stored()
    for _ in range(2):
        restore_keystore(attempt, "a")
        attempt.advance("a")
        assert signing_error(old_share("a")) == "reshare_conflict"
        assert attempt.row("a").new_share.suspended == KeyShare.RESTORED
        assert agree(attempt, "a")
        attempt.advance("a")
        assert signing_error(old_share("a")) is None
        assert attempt.row("a").new_share.suspended == ""
    agreed = [bytes(order.gid) for order in SharingOrder.objects.all()]
    assert sorted(agreed) == sorted([attempt.hello.gid, bytes(attempt.row("a").new_gid)])


def test_share_suspended_for_another_reason_stays_suspended() -> None:
    attempt = Attempt().run_until_stored()
    KeyShare.objects.filter(id=old_share("a").id).update(suspended="something else")
    restore_keystore(attempt, "a")
    attempt.advance("a")
    agree(attempt, "a")
    attempt.advance("a")
    assert old_share("a").suspended == "something else"


def test_restore_is_not_noticed_without_the_partys_receipts() -> None:
    attempt = Attempt().run_until_stored()
    Receipt.objects.filter(party=public("a")).delete()
    attempt.advance("a")
    assert not acceptor_record.read(public("a"), attempt.hello.gid).restored
