"""Tests of how receipts and decisions become a holder's vote."""

from datetime import UTC, datetime, timedelta

import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from keys.receipts.signed import Receipt
from reshare.history.selectors import Participant, ReshareAccount
from reshare.history.timeline import timeline_of
from reshare.models import Reshare
from reshare.proofs import outcomes
from reshare.proofs.conduct import Conduct, OldShare, Vote, conduct_of

PARTY, RID, NOW = b"p" * 32, b"r" * 32, datetime(2027, 1, 1, tzinfo=UTC)
VERTEX = ec.generate_private_key(ec.SECP256R1())
NO = outcomes.DecisionRecord("1", "deletion", False, None, "operator:ann", NOW, None)
YES = outcomes.DecisionRecord("1", "deletion", True, "operator:bob", "operator:ann", NOW, None)
POLICY = outcomes.DecisionRecord("1", "deletion", True, None, "system", NOW, None)
MOVE = outcomes.DecisionRecord("2", "move", True, None, "admin", NOW, None)


def receipt(kind, records=None, **body):
    if records is not None:
        body["outcome"] = outcomes.issue(VERTEX, party=PARTY, rid=RID, records=records)
    return Receipt(1, kind, RID, b"", 1, b"", PARTY, body)


# The receipts, and then the vote, who decided on it, and the cause of an erasure.
CASES = {
    "silent": ([], ("none", None, "unknown")),
    "erased, but the vote never arrived": ([receipt("DELETED", [YES])], ("none", None, "unknown")),
    "confirmed": ([receipt("CONFIRMED", [YES], automatic=False)], ("confirmed", "two operators", "confirmed")),
    "by policy": ([receipt("CONFIRMED", [POLICY], automatic=False)], ("confirmed", "its policy", "confirmed")),
    "followed": ([receipt("CONFIRMED", [], automatic=True)], ("followed", None, "followed")),
    "followed in a paused move": ([receipt("CONFIRMED", [MOVE], automatic=True)], ("followed", None, "followed")),
    "rejected too late": ([receipt("CONFIRMED", [NO], automatic=True)], ("rejected", "one operator", "outvoted")),
    "outvoted": ([receipt("ABORTED", [NO]), receipt("DELETED", [NO])], ("rejected", "one operator", "outvoted")),
    "ordered later": ([receipt("DELETED", [YES]), receipt("ABORTED", [NO])], ("rejected", "one operator", "ordered")),
    "timed out": ([receipt("ABORTED", [MOVE])], ("aborted", None, "outvoted")),
    "both votes": ([receipt("ABORTED", [NO]), receipt("CONFIRMED", [YES])], ("disputed", None, "unknown")),
    "denied afterwards": ([receipt("CONFIRMED", [YES]), receipt("DELETED", [NO])], ("disputed", None, "unknown")),
    "damaged confirmation": ([receipt("CONFIRMED", outcome=[b"", b""])], ("followed", None, "followed")),
    "0.4.0 followed": ([receipt("CONFIRMED", [])], ("followed", None, "followed")),
    "0.4.0 moved": ([receipt("CONFIRMED", [MOVE])], ("confirmed", "the admin token", "confirmed")),
    "0.2.0": ([receipt("CONFIRMED")], ("confirmed", None, "confirmed")),
    "damaged outcome": ([receipt("ABORTED", outcome=[b"", b""])], ("aborted", None, "outvoted")),
}


@pytest.mark.parametrize(("receipts", "expected"), CASES.values(), ids=CASES)
def test_vote_follows_from_receipts(receipts, expected):
    conduct = conduct_of(PARTY, receipts)
    assert (conduct.vote, conduct.decided_by, conduct.erasure_cause) == expected


def test_vote_that_may_be_forged_is_no_confirmation():
    forged = [receipt("CONFIRMED", [YES]), receipt("DELETED", [YES])]
    assert conduct_of(PARTY, forged, unsigned=forged) == Conduct(Vote.DISPUTED, {}, OldShare.DISPUTED)


@pytest.mark.parametrize(("record", "vote"), [(YES, "confirmed"), (NO, "rejected"), (MOVE, "none")])
def test_own_decision_shows_before_a_worker_has_signed_it(record, vote):
    assert conduct_of(PARTY, [], records=[record]).vote == vote


def test_signed_decision_outlasts_the_deletion_of_its_proposal():
    left = outcomes.DecisionRecord("1", "deletion", True, None, "operator:ann", NOW, None)
    assert conduct_of(PARTY, [receipt("CONFIRMED", [YES])], records=[left]).decided_by == "two operators"


def test_receipts_that_arrive_together_show_no_erasure_before_the_confirmations():
    times = (NOW + timedelta(milliseconds=number) for number in range(4))
    erased = Conduct(Vote.CONFIRMED, {}, OldShare.ERASED), OldShare.ERASED
    parties = [Participant(x, False, False, {"CONFIRMED": next(times), "DELETED": next(times)}, *erased) for x in "ab"]
    steps = [entry.step for entry in timeline_of(ReshareAccount(Reshare(), parties))]
    assert steps == ["confirmed", "confirmed", "erased", "erased"]
