"""Tests of receipts with which one dishonest old party tries to stop the others.

The vertex names that party as dishonest, or ignores its receipts.
"""

from typing import Any
from unittest.mock import patch

import pytest

from keys.receipts import receipts
from mpc import reshare as mpc_reshare
from mpc.wire import MAX_K, MAX_K_STEP, ReshareExtra, ReshareOpening, decode, encode
from reshare.evidence import acceptor_record, certificates
from reshare.protocol.hello import highest_k
from reshare.rule.types import Ballot
from reshare.services.receive_receipts import bundle_of, receive
from tests.decided import confirm, decide
from tests.life import Vertex
from tests.mpc.simulator import Lie, change, edit, key
from tests.reshare.attempts import OLD, Attempt, check_invariants, old_quorum, old_states, public, signed_receipt
from tests.reshare.requests import reshare

pytestmark = pytest.mark.check

LIAR = "c"
CARRYING: dict[str, Any] = {"digest": b"", "body": {"mode": "carrying", "accepted": None}}


@pytest.fixture(autouse=True)
def quorum(vertex: Vertex) -> None:
    old_quorum()


def lie(attempt: Attempt, kind: str, **changed: Any) -> None:
    bundle = receipts.Bundle([signed_receipt(attempt, LIAR, kind, **changed)], None)
    receive(rid=attempt.rid, bundle=bundle, actor="admin")


def finish(attempt: Attempt) -> None:
    """Let the two honest parties confirm and complete the attempt."""
    attempt.confirm("ab")
    attempt.advance("ab", times=4)
    assert old_states()[:2] == ["erased"] * 2
    assert [attempt.new_state(name) for name in "ab"] == ["active"] * 2
    assert attempt.row("a").state == "complete"
    check_invariants(attempt)


def test_promise_to_a_keygen_is_ignored() -> None:
    # Only a reshare attempt can have PROMISED receipts, so one for a key generation must be ignored.
    attempt = Attempt().run_until_stored()
    made = key(OLD, 2)[public("a")]
    receipts.store_statement(subject=made.sid, digest=made.digest, preimage=made.preimage)
    lie(attempt, "PROMISED", subject=made.sid, **CARRYING)
    finish(attempt)


def test_commit_certificate_has_only_confirmations_of_the_digest() -> None:
    attempt = Attempt().run_until_stored()
    lie(attempt, "CONFIRMED")
    lie(attempt, "CONFIRMED", digest=b"")
    attempt.confirm("ab")
    attempt.advance("a")
    certificate = acceptor_record.read(public("a"), attempt.hello.gid).certificate
    assert {receipt.digest for receipt in certificate} == {attempt.result("a").digest}
    attempt.advance("ab", times=3)
    assert attempt.row("a").state == "complete"


def test_many_contradictions_are_listed_once_for_each_pair_of_kinds() -> None:
    attempt = Attempt().run_until_stored()
    for number in range(receipts.MAX_PER_SIGNER):
        lie(attempt, "CONFIRMED", digest=bytes([number]) * 32)
    lie(attempt, "ABORTED", digest=b"")
    attempt.advance("ab")
    row = attempt.row("a")
    assert sorted(kinds for _, *kinds in row.conflicts) == [["ABORTED", "CONFIRMED"], ["CONFIRMED", "CONFIRMED"]]
    assert row.alarms == ["two_faces"]
    attempt.decide("agree", "ab")
    finish(attempt)


def test_proposal_with_an_impossible_number_is_not_answered() -> None:
    attempt = Attempt().run_until_stored()
    attempt.confirm("ab")
    attempt.advance("b")
    attempt.advance("a")
    lie(attempt, "PROMISED", k=MAX_K, **CARRYING)
    attempt.advance("a")
    record = acceptor_record.read(public("a"), attempt.hello.gid)
    assert record.promised == Ballot(attempt.hello.k, attempt.rid)
    assert decide("carry", attempt.row("a").id, "admin")
    attempt.advance("ab", times=3)
    record = acceptor_record.read(public("a"), attempt.hello.gid)
    assert record.promised == Ballot(attempt.hello.k + 1, attempt.rid), "its own proposal has the next number"
    assert attempt.row("a").state == "complete"
    check_invariants(attempt)


@pytest.mark.parametrize(("promised", "expected"), [(7, 7), (2**16 + 1, 2**16 + 1), (2**16 + 2, 1), (MAX_K, 1)])
def test_hello_ignores_an_impossible_number_of_a_liar(promised: int, expected: int) -> None:
    # A ballot number is ignored if it is more than MAX_K_STEP above the attempt's own number.
    attempt = Attempt().run_until_stored()
    lie(attempt, "PROMISED", k=promised, **CARRYING)
    assert highest_k(attempt.row("a")) == expected


def test_own_preimage_is_used_if_another_was_stored_first() -> None:
    # Two descriptions of this attempt are stored. A certificate with the wrong one would prove nothing.
    attempt = Attempt()
    receipts.store_statement(subject=attempt.rid, digest=bytes(32), preimage=b"another, that verifies as well")
    attempt.run_until_stored()
    assert bundle_of(attempt.rid).preimage == attempt.result("a").preimage
    attempt.confirm("ab")
    attempt.advance("ab", times=2)
    certificate = certificates.read(certificates.CertificateKind.COMMIT, public("a"), attempt.hello.gid)
    assert certificate is not None
    assert certificate.preimage == attempt.result("a").preimage


def test_party_that_missed_a_raised_number_needs_at_most_one_more_attempt(vertex: Vertex) -> None:
    a, b, liar = vertex.keygen("abc", 2)
    honest = mpc_reshare.make_hello

    def lying(me: Any, *more: Any) -> Any:
        hello = honest(me, *more)
        if me.public == liar.identity:
            extra = decode(ReshareExtra, hello.extra)
            extra.highest_k = MAX_K_STEP
            hello.extra = encode(extra)
        return hello

    spoiled = Lie(liar.identity, 2, edit(ReshareOpening, change("opening", "blind")), private=False)
    with patch.object(mpc_reshare, "make_hello", lying), spoiled.active():
        first = reshare(vertex, [a, liar], [], 2)
    rows = reshare(vertex, [a, b], [], 2)
    assert [row.k for row in (*first, *rows)] == [MAX_K_STEP + 1] * 4
    if bytes(rows[0].rid) < bytes(first[0].rid):  # the first attempt ranks higher, so party a aborts the second
        assert {row.state for row in rows} == {"aborted"}
        rows = reshare(vertex, [a, b], [], 2)
    assert {row.state for row in rows} == {"voting"}
    for row in rows:
        confirm(row)
    vertex.run()
    assert {row.state for row in rows if not row.refresh_from_db()} <= {"complete", "clean"}
