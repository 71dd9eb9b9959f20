"""Tests of the facts that follow from receipts: counts, ballots, proposals that may succeed, and contradictions."""

import pytest

from keys.receipts.receipts import KINDS
from reshare.rule import facts
from reshare.rule.types import Ballot, Kind, Receipt
from tests.reshare.rule.views import ATTEMPT, OTHER, RID, A, B, C, D, carry_promise, receipts_of

COUNTS = [
    ("stored by all", "stored", receipts_of(Kind.STORED, A, B, D), True),
    ("stored by t'", "stored", receipts_of(Kind.STORED, A, B), False),
    ("stored by an old party", "stored", receipts_of(Kind.STORED, A, B, C), False),
    (
        "stored over another digest",
        "stored",
        receipts_of(Kind.STORED, A, B) | receipts_of(Kind.STORED, D, digest=OTHER),
        False,
    ),
    ("one failed", "failed", receipts_of(Kind.FAILED, D), True),
    ("a stranger failed", "failed", receipts_of(Kind.FAILED, C), False),
    ("failed and not stored", "doomed", receipts_of(Kind.FAILED, D) | receipts_of(Kind.STORED, A, B), True),
    ("failed but also stored", "doomed", receipts_of(Kind.FAILED, D) | receipts_of(Kind.STORED, D), False),
    ("one of two failed also stored", "doomed", receipts_of(Kind.FAILED, B, D) | receipts_of(Kind.STORED, D), True),
    ("not stored yet", "doomed", receipts_of(Kind.STORED, A, B), False),
    ("failed as a leaver", "doomed", receipts_of(Kind.FAILED, C), False),
    ("failed in another attempt", "doomed", receipts_of(Kind.FAILED, D, rid=OTHER), False),
    ("d confirmed", "committed", receipts_of(Kind.CONFIRMED, A, C), True),
    ("d - 1 confirmed", "committed", receipts_of(Kind.CONFIRMED, A), False),
    ("confirmed by a joiner", "committed", receipts_of(Kind.CONFIRMED, A, D), False),
    ("confirmed over another digest", "committed", receipts_of(Kind.CONFIRMED, A, C, digest=OTHER), False),
    ("confirmed another attempt", "committed", receipts_of(Kind.CONFIRMED, A, C, rid=OTHER), False),
    ("n - d + 1 aborted", "aborted", receipts_of(Kind.ABORTED, A, B), True),
    ("n - d aborted", "aborted", receipts_of(Kind.ABORTED, A), False),
    ("all aborted", "unanimous", receipts_of(Kind.ABORTED, A, B, C), True),
    ("all but one aborted", "unanimous", receipts_of(Kind.ABORTED, A, B), False),
    ("one deleted", "deleting", receipts_of(Kind.DELETED, A, k=4), True),
    ("d deleted", "completed", receipts_of(Kind.DELETED, A, C), True),
    ("d - 1 deleted", "completed", receipts_of(Kind.DELETED, A), False),
    ("d deleted for two ballots", "completed", receipts_of(Kind.DELETED, A) | receipts_of(Kind.DELETED, C, k=2), False),
    ("d deleted for a carried ballot", "completed", receipts_of(Kind.DELETED, A, C, k=3), True),
]


@pytest.mark.parametrize(("fact", "receipts", "holds"), [case[1:] for case in COUNTS], ids=[c[0] for c in COUNTS])
def test_fact_needs_enough_receipts_of_the_right_parties(fact: str, receipts: set[Receipt], holds: bool) -> None:
    assert getattr(facts.read([ATTEMPT], receipts), fact) == (frozenset({RID}) if holds else frozenset())


@pytest.mark.parametrize(("voters", "kept"), [((A,), False), ((A, D), False), ((A, C), True)])
def test_old_quorum_is_kept_by_t_votes_even_if_fewer_abort(voters: tuple[bytes, ...], kept: bool) -> None:
    found = facts.read([ATTEMPT._replace(d=3, new_t=3)], receipts_of(Kind.ABORTED, *voters))
    assert (RID in found.aborted, RID in found.kept) == (True, kept)


def test_rule_knows_all_kinds_of_receipts() -> None:
    assert set(Kind) == KINDS


def test_receipts_with_a_digest_count_only_once_the_digest_is_known() -> None:
    early = ATTEMPT._replace(digest=None)
    receipts = (
        receipts_of(Kind.CONFIRMED, A, C, digest=None)
        | receipts_of(Kind.STORED, A, B, D)
        | receipts_of(Kind.ABORTED, A, B)
    )
    found = facts.read([early], receipts)
    assert (found.committed, found.stored, found.aborted) == (frozenset(), frozenset(), {RID})


def test_tolerated_liars_and_needed_promises_follow_the_smallest_d() -> None:
    higher = ATTEMPT._replace(rid=OTHER, k=2, d=3)
    assert (higher.f, higher.p) == (1, 3)
    assert (facts.tolerated_liars([higher]), facts.promises_needed([higher]), facts.reports_needed([higher])) == (
        1,
        3,
        2,
    )
    assert facts.promises_needed([higher, ATTEMPT]) == 2


FIRST, SECOND, THIRD = Ballot(1, RID), Ballot(2, OTHER), Ballot(3, RID)
CARRIES = [
    ("nobody accepted", [carry_promise(A, 4), carry_promise(B, 4)], True),
    ("too few", [carry_promise(A, 4)], False),
    ("one party twice", [carry_promise(A, 4), carry_promise(A, 4, FIRST)], False),
    ("this one reported", [carry_promise(A, 4, FIRST), carry_promise(B, 4)], True),
    ("another reported", [carry_promise(A, 4, SECOND), carry_promise(B, 4)], False),
    ("another, lower", [carry_promise(A, 4, SECOND), carry_promise(B, 4, THIRD)], True),
    ("another, higher", [carry_promise(A, 4, SECOND), carry_promise(B, 4, FIRST)], False),
]


@pytest.mark.parametrize(("promises", "may_carry"), [case[1:] for case in CARRIES], ids=[case[0] for case in CARRIES])
def test_proposal_may_be_carried_only_if_its_attempt_counts_highest(promises: list[Receipt], may_carry: bool) -> None:
    found = facts.read([ATTEMPT], promises)
    assert (found.carriable, found.proposed) == ({Ballot(4, RID)} if may_carry else set(), {Ballot(4, RID)})
    assert found.highest == max(each.ballot for each in [*promises, ATTEMPT])


def test_single_report_does_not_count_if_a_liar_is_tolerated() -> None:
    promises = [carry_promise(A, 4, SECOND), carry_promise(B, 4), carry_promise(C, 4)]
    assert facts.highest_reported(promises, 2) is None
    assert facts.highest_reported([*promises[:2], carry_promise(C, 4, Ballot(5, OTHER))], 2) == SECOND


def deletion(k: int, *parties: bytes) -> set[Receipt]:
    return receipts_of(Kind.DELETED, *parties, k=k)


CONFLICTS = [
    ("both votes", receipts_of(Kind.CONFIRMED, A) | receipts_of(Kind.ABORTED, A), {A}),
    ("both votes of two attempts", receipts_of(Kind.CONFIRMED, A) | receipts_of(Kind.ABORTED, A, rid=OTHER), set()),
    ("votes of two parties", receipts_of(Kind.CONFIRMED, A) | receipts_of(Kind.ABORTED, B), set()),
    ("stored and failed", receipts_of(Kind.STORED, D) | receipts_of(Kind.FAILED, D), {D}),
    ("two digests", receipts_of(Kind.STORED, D) | receipts_of(Kind.STORED, D, digest=OTHER), {D}),
    ("two deletions, one digest", deletion(1, A) | deletion(3, A), set()),
    ("two promises of one ballot", {carry_promise(A, 3), carry_promise(A, 3, FIRST)}, {A}),
    ("deletion below a promise", deletion(1, A) | {carry_promise(A, 3)}, {A}),
    ("below a promise that reports it", deletion(1, A) | {carry_promise(A, 3, FIRST)}, set()),
    ("below a promise that reports a later one", deletion(1, A) | {carry_promise(A, 3, Ballot(2, RID))}, set()),
    ("below a promise that reports an earlier one", deletion(2, A) | {carry_promise(A, 3, FIRST)}, {A}),
    ("answers a completion", deletion(1, A, B, C) | {carry_promise(A, 3)}, set()),
    ("completes it itself", deletion(1, A, B) | {carry_promise(A, 3)}, {A}),
    ("deletion above a promise", deletion(4, A) | {carry_promise(A, 3)}, set()),
]


@pytest.mark.parametrize(("receipts", "culprits"), [c[1:] for c in CONFLICTS], ids=[c[0] for c in CONFLICTS])
def test_party_that_signs_contradicting_receipts_is_found(receipts: set[Receipt], culprits: set[bytes]) -> None:
    assert {conflict.party for conflict in facts.conflicts([ATTEMPT], receipts)} == culprits
    assert facts.read([ATTEMPT], receipts).conflicted == bool(culprits)
