"""Tests of the transition table: the transitions that a party may make, and the order of their steps.

`test_evidence.py` has the guards that ask for proofs of shares.
"""

from dataclasses import replace
from typing import Any

import pytest

from mpc.wire import MAX_K, MAX_K_STEP
from reshare.rule.steps import Database, Erase, Journal, Prove, Seal, Send, Verify
from reshare.rule.table import NEEDS_OLD_QUORUM, NEEDS_PROOFS, TABLE, EnabledTransition, enabled
from reshare.rule.types import (
    Acceptor,
    Ballot,
    Deadline,
    DeletionState,
    Kind,
    New,
    Old,
    Order,
    OrderKind,
    Receipt,
    Run,
)
from reshare.rule.view import View
from tests.reshare.rule.views import (
    ABORTED,
    ACCEPTED,
    ATTEMPT,
    COMMITTED,
    COMPLETE,
    CONFIRMED,
    DIGEST,
    GONE,
    HIGHER,
    LOST,
    OTHER,
    PARKED,
    QUARANTINED,
    RESTORED,
    RID,
    SECOND,
    STORED,
    SUPERSEDING,
    A,
    B,
    C,
    D,
    carry_promise,
    names,
    orders,
    receipts_of,
    view,
    with_journal,
)

# A party that proposes the first attempt again, while the others have completed the second one.
CARRIER = Acceptor(promised=Ballot(3, RID), accepted=ATTEMPT.ballot)
SECOND_COMPLETED: dict[str, Any] = {
    "attempts": (ATTEMPT, SECOND),
    "old": Old.ERASED,
    "old_key": False,
    "deletions": {RID: DeletionState.ERASED, OTHER: DeletionState.ERASED},
}


def move(seen: View, name: str) -> EnabledTransition:
    return next(found for found in enabled(seen) if found.transition.name == name)


CASES: list[tuple[str, View, set[str]]] = [
    ("deals in its first attempt", view(runs={RID: Run.HELLO}), {"deal"}),
    ("does not deal below a promise", view(runs={RID: Run.HELLO}, acceptor=HIGHER), set()),
    (
        "does not deal after accepting",
        view(runs={RID: Run.HELLO}, acceptor=ACCEPTED, old=Old.ERASED, old_key=False),
        {"attest", "book"},
    ),
    ("does not deal without its share", view(runs={RID: Run.HELLO}, **GONE), set()),
    ("stores the share that the protocol made", view(D, runs={RID: Run.THROUGH}), {"store"}),
    ("stores a share that was sealed before a crash", view(D, new_keys=frozenset({RID})), {"store"}),
    ("reports a failed protocol", view(D, runs={RID: Run.FAILED}), {"fail"}),
    ("does not vote without an order", view(receipts=STORED), set()),
    ("confirms by order", view(receipts=STORED, orders=orders(OrderKind.CONFIRM)), {"confirm"}),
    (
        "does not confirm before all have stored",
        view(receipts=receipts_of(Kind.STORED, A, B), orders=orders(OrderKind.CONFIRM)),
        set(),
    ),
    (
        "does not confirm below a promise",
        view(receipts=STORED, orders=orders(OrderKind.CONFIRM), acceptor=HIGHER),
        set(),
    ),
    (
        "does not confirm while it is stopped or paused",
        view(receipts=STORED, orders=orders(OrderKind.CONFIRM), suspended=frozenset({RID})),
        set(),
    ),
    (
        "confirms a committed attempt although it is stopped",
        view(C, COMMITTED, orders=orders(OrderKind.CONFIRM), suspended=frozenset({RID})),
        {"confirm"},
    ),
    ("aborts if a party has failed", view(receipts=receipts_of(Kind.FAILED, D)), {"abort failed"}),
    ("aborts if storing takes too long", view(overdue=frozenset({(Deadline.STORE_BY, RID)})), {"abort late"}),
    (
        "does not abort late if all have stored",
        view(receipts=STORED, overdue=frozenset({(Deadline.STORE_BY, RID)})),
        set(),
    ),
    (
        "aborts if voting takes too long",
        view(receipts=STORED, overdue=frozenset({(Deadline.VOTE_BY, RID)})),
        {"abort late"},
    ),
    (
        "accepts the commit if it has confirmed",
        view(receipts=COMMITTED, acceptor=CONFIRMED),
        {"accept confirmed", "book"},
    ),
    ("does not accept before the commit", view(receipts=receipts_of(Kind.CONFIRMED, A), acceptor=CONFIRMED), {"book"}),
    ("does not accept the commit if it has not confirmed", view(C, receipts=COMMITTED), set()),
    (
        "accepts if another party has deleted",
        view(C, receipts=COMMITTED | receipts_of(Kind.DELETED, A)),
        {"accept following"},
    ),
    ("accepts the commit by order", view(C, receipts=COMMITTED, orders=orders(OrderKind.ERASE)), {"accept ordered"}),
    (
        "does not accept below a promise",
        view(C, receipts=COMMITTED | receipts_of(Kind.DELETED, A), acceptor=HIGHER),
        set(),
    ),
    ("accepts a completion below a promise", view(C, receipts=COMPLETE, acceptor=HIGHER), {"accept completed"}),
    ("erases after accepting", view(acceptor=ACCEPTED, receipts=COMMITTED), {"erase", "book"}),
    ("erases after accepting and a restore", view(acceptor=ACCEPTED, old=Old.ACTIVE), {"erase", "book"}),
    ("does not erase a share because its data key seems gone", view(old_key=False), set()),
    ("does not discard a new share because its data key seems gone", view(D, new={RID: New.QUARANTINED}), set()),
    (
        "finishes a decided discard whose data key is already gone",
        view(D, receipts=ABORTED | receipts_of(Kind.ABORTED, C), new={RID: New.PARKED}),
        {"discard unanimous"},
    ),
    (
        "resumes a missing old share, which may be found again",
        view(receipts=receipts_of(Kind.ABORTED, B, C), deletions={RID: "aborted"}, old_key=False),
        {"resume"},
    ),
    (
        "attests the deletion after erasing",
        view(acceptor=ACCEPTED, old=Old.ERASED, old_key=False, deletions={RID: "erased"}),
        {"attest"},
    ),
    (
        "does not attest while a session's key exists",
        view(acceptor=ACCEPTED, old=Old.ERASED, old_key=False, session_keys_left=True, deletions={RID: "erased"}),
        set(),
    ),
    ("activates the new share on completion", view(D, receipts=COMPLETE, **QUARANTINED), {"activate", "announce"}),
    ("activates a parked share on completion", view(D, receipts=COMPLETE, **PARKED), {"activate", "announce"}),
    (
        "does not activate on commit",
        view(D, receipts=COMMITTED, acceptor=Acceptor(issued=frozenset(STORED)), **QUARANTINED),
        set(),
    ),
    ("parks the new share on abort", view(D, receipts=ABORTED, **QUARANTINED), {"park"}),
    ("keeps a parked share", view(D, receipts=ABORTED, **PARKED), set()),
    (
        "drops a parked share if all have aborted",
        view(D, receipts=ABORTED | receipts_of(Kind.ABORTED, C), **PARKED),
        {"discard unanimous"},
    ),
    (
        "drops a parked share by order",
        view(D, receipts=ABORTED, orders=orders(OrderKind.DROP), **PARKED),
        {"discard parked"},
    ),
    (
        "does not drop a share while the attempt is open",
        view(D, receipts=STORED, orders=orders(OrderKind.DROP), **PARKED),
        set(),
    ),
    (
        "resumes the old share if all attempts are aborted",
        view(receipts=receipts_of(Kind.ABORTED, B, C), deletions={RID: "aborted"}),
        {"resume", "abort following"},
    ),
    ("answers a proposal to carry", view(C, receipts=COMMITTED | {carry_promise(A, 2)}), {"answer"}),
    (
        "does not answer a proposal below its promise",
        view(C, receipts=COMMITTED | {carry_promise(A, 2)}, acceptor=Acceptor(Ballot(3, RID))),
        set(),
    ),
    ("proposes a committed attempt by order", view(C, receipts=COMMITTED, orders=orders(OrderKind.CARRY)), {"propose"}),
    (
        "does not propose an attempt that is not committed",
        view(C, receipts=STORED, orders=orders(OrderKind.CARRY)),
        set(),
    ),
    (
        "answers a proposal with the largest step of k",
        view(C, receipts=COMMITTED | {carry_promise(A, 1 + MAX_K_STEP)}),
        {"answer"},
    ),
    (
        "does not answer a proposal with a larger step of k",
        view(C, receipts=COMMITTED | {carry_promise(A, 2 + MAX_K_STEP)}),
        set(),
    ),
    (
        "does not propose above the largest k",
        view(C, receipts=COMMITTED, orders=orders(OrderKind.CARRY), acceptor=Acceptor(Ballot(MAX_K, RID))),
        set(),
    ),
    (
        "does not answer with a restored keystore",
        view(C, receipts=COMMITTED | {carry_promise(A, 2)}, acceptor=RESTORED),
        set(),
    ),
    (
        "does not abort a failure with a restored keystore",
        view(receipts=receipts_of(Kind.FAILED, D), acceptor=RESTORED),
        set(),
    ),
    (
        "does not abort late with a restored keystore",
        view(overdue=frozenset({(Deadline.STORE_BY, RID)}), acceptor=RESTORED),
        set(),
    ),
    (
        "aborts with a restored keystore once an operator agrees",
        view(receipts=receipts_of(Kind.FAILED, D), acceptor=RESTORED, orders=orders(OrderKind.AGREE)),
        {"abort failed"},
    ),
    (
        "accepts a completion above the accepted ballot",
        view(receipts=SUPERSEDING | receipts_of(Kind.DELETED, A), acceptor=CARRIER, **SECOND_COMPLETED),
        {"accept completed", "announce"},
    ),
    (
        "gives up an active share by order",
        view(attempts=(), old=Old.ACTIVE, orders=orders(OrderKind.DELETE)),
        {"give up"},
    ),
    ("does not give up a retiring share", view(orders=orders(OrderKind.DELETE)), set()),
    ("retires its share if it learns of an attempt", view(old=Old.ACTIVE, deletions={}), {"retire", "book"}),
    ("does not erase if a party equivocates", view(C, receipts=COMPLETE | receipts_of(Kind.ABORTED, A)), set()),
    (
        "erases despite equivocation once an operator agrees",
        view(C, receipts=COMPLETE | receipts_of(Kind.ABORTED, A), orders=orders(OrderKind.AGREE)),
        {"accept completed", "accept following"},
    ),
    ("adopts an own receipt that its journal lacks", view(receipts=receipts_of(Kind.ABORTED, A)), {"adopt"}),
]


@pytest.mark.parametrize(("seen", "expected"), [case[1:] for case in CASES], ids=[case[0] for case in CASES])
def test_only_the_expected_transitions_are_enabled(seen: View, expected: set[str]) -> None:
    found = set(names(seen if "adopt" in expected else with_journal(seen)))
    assert found - {"reissue"} == expected


@pytest.mark.parametrize(("seen", "expected"), [case[1:] for case in CASES], ids=[case[0] for case in CASES])
def test_lost_holders_delay_no_other_transition(seen: View, expected: set[str]) -> None:
    seen = replace(seen if "adopt" in expected else with_journal(seen), holders={RID: [LOST] * 3})
    assert set(names(seen)) - {"reissue"} == expected - NEEDS_PROOFS


@pytest.mark.parametrize(("seen", "expected"), [case[1:] for case in CASES], ids=[case[0] for case in CASES])
def test_silent_old_holders_delay_no_other_transition(seen: View, expected: set[str]) -> None:
    seen = replace(seen if "adopt" in expected else with_journal(seen), proved_old={})
    assert set(names(seen)) - {"reissue"} - NEEDS_OLD_QUORUM == expected - NEEDS_OLD_QUORUM


STEPS: list[tuple[str, View, str, list[type]]] = [
    ("promise: journal before sending", view(runs={RID: Run.HELLO}), "deal", [Journal, Database, Send]),
    (
        "store: seal and prove before STORED",
        view(D, runs={RID: Run.THROUGH}),
        "store",
        [Seal, Database, Prove, Journal, Send],
    ),
    (
        "accept: journal before the row",
        view(receipts=COMMITTED, acceptor=CONFIRMED),
        "accept confirmed",
        [Journal, Database],
    ),
    ("erase: verify before the row", view(acceptor=ACCEPTED, old=Old.SUPERSEDED), "erase", [Erase, Verify, Database]),
    (
        "vote: journal before sending",
        view(receipts=STORED - receipts_of(Kind.STORED, A), overdue=frozenset({(Deadline.VOTE_BY, RID)})),
        "abort late",
        [Journal, Database, Send],
    ),
]


@pytest.mark.parametrize(("seen", "name", "kinds"), [case[1:] for case in STEPS], ids=[case[0] for case in STEPS])
def test_steps_are_in_the_safe_order(seen: View, name: str, kinds: list[type]) -> None:
    assert [type(step) for step in move(seen, name).steps] == kinds


def test_accepting_keeps_the_commit_certificate() -> None:
    journal, _ = move(view(receipts=COMMITTED, acceptor=CONFIRMED), "accept confirmed").steps
    assert isinstance(journal, Journal)
    assert journal.record.accepted == journal.record.promised == ATTEMPT.ballot
    assert set(journal.record.certificate) == receipts_of(Kind.CONFIRMED, A, B)


def test_accepting_a_completion_keeps_a_higher_promise() -> None:
    journal, _ = move(view(C, receipts=COMPLETE, acceptor=HIGHER), "accept completed").steps
    assert isinstance(journal, Journal)
    assert (journal.record.accepted, journal.record.promised) == (ATTEMPT.ballot, HIGHER.promised)


def test_deletion_after_a_carry_names_the_carried_ballot() -> None:
    carried_on = Acceptor(promised=Ballot(3, RID), accepted=Ballot(3, RID))
    (send,) = move(view(acceptor=carried_on, old=Old.ERASED, old_key=False), "attest").steps
    assert send == Send(Receipt(Kind.DELETED, A, RID, 3, DIGEST))


def test_proposal_is_above_all_known_ballots_and_reports_the_accepted_one() -> None:
    seen = view(
        receipts=COMMITTED | {carry_promise(C, 5, rid=OTHER)}, acceptor=ACCEPTED, orders=orders(OrderKind.CARRY)
    )
    _, send = move(seen, "propose").steps
    assert send == Send(carry_promise(A, 6, ATTEMPT.ballot))


def test_party_proposes_again_only_after_a_higher_promise() -> None:
    own = carry_promise(A, 2)
    record = Acceptor(promised=own.ballot, issued=frozenset({own}))
    ordered = orders(OrderKind.CARRY)
    assert "propose" not in names(view(receipts=COMMITTED | {own}, acceptor=record, orders=ordered))
    higher = COMMITTED | {own, carry_promise(C, 4, rid=OTHER)}
    assert "propose" in names(view(receipts=higher, acceptor=record, orders=ordered))


def test_lost_receipts_are_issued_again_unchanged() -> None:
    assert move(view(acceptor=CONFIRMED), "reissue").steps == tuple(Send(r) for r in receipts_of(Kind.CONFIRMED, A))


@pytest.mark.parametrize(
    ("known", "again"),
    [(QUARANTINED, True), (PARKED, True), ({"new_keys": frozenset({RID})}, False), ({}, False)],
    ids=["quarantined", "parked", "without a row", "destroyed"],
)
def test_lost_stored_receipt_is_issued_again_only_if_its_share_exists(known: dict[str, Any], again: bool) -> None:
    seen = view(D, acceptor=Acceptor(issued=frozenset(receipts_of(Kind.STORED, D))), **known)
    assert ("reissue" in names(seen)) is again


def test_party_with_a_restored_keystore_erases_only_if_an_operator_agrees() -> None:
    own = receipts_of(Kind.CONFIRMED, A) | receipts_of(Kind.DELETED, A, k=3)
    (journal,) = move(view(receipts=own), "adopt").steps
    assert isinstance(journal, Journal)
    record = journal.record
    assert (record.restored, record.accepted, record.promised) == (True, Ballot(3, RID), Ballot(3, RID))
    assert record.vote(RID) == next(iter(receipts_of(Kind.CONFIRMED, A)))
    assert "erase" not in names(view(receipts=own, acceptor=record))
    assert "erase" in names(view(receipts=own, acceptor=record, orders=orders(OrderKind.AGREE)))


def test_another_attempt_is_dealt_only_by_order_while_one_is_open() -> None:
    second = ATTEMPT._replace(rid=OTHER, k=2)
    known = view(attempts=(ATTEMPT, second), runs={OTHER: Run.HELLO})
    assert "deal" not in names(known)
    ordered = view(
        attempts=(ATTEMPT, second), runs={OTHER: Run.HELLO}, orders=frozenset({Order(OrderKind.SUPERSEDE, OTHER)})
    )
    assert "supersede" in names(ordered)
    ended = view(attempts=(ATTEMPT, second), runs={OTHER: Run.HELLO}, receipts=receipts_of(Kind.ABORTED, B, C))
    assert "deal" in names(ended)


def test_joining_an_abort_precedes_a_waiting_confirmation() -> None:
    found = names(view(C, ABORTED, orders=orders(OrderKind.CONFIRM)))
    assert found.index("abort following") < found.index("confirm")


def test_names_of_transitions_are_unique() -> None:
    assert len({transition.name for transition in TABLE}) == len(TABLE)
