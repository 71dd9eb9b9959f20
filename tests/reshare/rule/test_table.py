"""Tests of the transition table: the transitions that a party may make, and the order of their steps."""

from dataclasses import replace
from typing import Any

import pytest

from mpc.wire import MAX_K, MAX_K_STEP
from reshare.rule.steps import Database, Erase, Journal, Prove, Seal, Send, Verify
from reshare.rule.table import NEEDS_PROOFS, TABLE, EnabledTransition, enabled, enabled_by_proofs
from reshare.rule.types import (
    Acceptor,
    Ballot,
    Deadline,
    DeletionState,
    Holder,
    HolderStatus,
    Kind,
    New,
    Old,
    Order,
    OrderKind,
    Receipt,
    RoomRead,
    Run,
)
from reshare.rule.view import View
from tests.reshare.rule.test_facts import ATTEMPT, DIGEST, OTHER, RID, A, B, C, D, carry_promise, receipts_of

PROVED, UNCHECKED = Holder(HolderStatus.PROVED), Holder(HolderStatus.NOT_CHECKED)
SILENT, LOST = Holder(HolderStatus.SILENT), Holder(HolderStatus.LOST)
UNPAIRED = Holder(HolderStatus.UNPAIRED)
WAIVED_SILENT, WAIVED_LOST = SILENT._replace(is_waived=True), LOST._replace(is_waived=True)
STORED = receipts_of(Kind.STORED, A, B, D)
COMMITTED = STORED | receipts_of(Kind.CONFIRMED, A, B)
ABORTED = STORED | receipts_of(Kind.ABORTED, A, B)
COMPLETE = COMMITTED | receipts_of(Kind.DELETED, A, B)
CONFIRMED = Acceptor(promised=ATTEMPT.ballot, issued=frozenset(receipts_of(Kind.CONFIRMED, A)))
ACCEPTED = Acceptor(promised=ATTEMPT.ballot, accepted=ATTEMPT.ballot)
HIGHER = Acceptor(promised=Ballot(2, OTHER))
RESTORED = Acceptor(restored=True)
# A party that proposes the first attempt again, while the others have completed the second one.
CARRIER = Acceptor(promised=Ballot(3, RID), accepted=ATTEMPT.ballot)
SECOND = ATTEMPT._replace(rid=OTHER, k=2)
SUPERSEDING = frozenset(r for kind in (Kind.CONFIRMED, Kind.DELETED) for r in receipts_of(kind, B, C, rid=OTHER, k=2))
SECOND_COMPLETED: dict[str, Any] = {
    "attempts": (ATTEMPT, SECOND),
    "old": Old.ERASED,
    "old_key": False,
    "deletions": {RID: DeletionState.ERASED, OTHER: DeletionState.ERASED},
}


def view(me: bytes = A, receipts: set[Receipt] | frozenset[Receipt] = frozenset(), **changes: Any) -> View:
    """Return the view of an old party that stays in the quorum and has its share. Its database rows are up to date."""
    known: dict[str, Any] = {
        "attempts": (ATTEMPT,),
        "old": Old.RETIRING if me in ATTEMPT.old else None,
        "old_key": me in ATTEMPT.old,
        "old_reads_back": me in ATTEMPT.old and changes.get("old_key", True),
        "deletions": {RID: DeletionState.PENDING},
        "holders": dict.fromkeys((RID, OTHER), [PROVED] * 3),
    }
    return View(me, ATTEMPT.gid, receipts=frozenset(receipts), **{**known, **changes})


def orders(*kinds: OrderKind) -> frozenset[Order]:
    whole = (OrderKind.AGREE, OrderKind.DELETE)
    return frozenset(Order(kind, b"" if kind in whole else RID) for kind in kinds)


def names(seen: View) -> list[str]:
    return [move.transition.name for move in enabled(seen)]


def move(seen: View, name: str) -> EnabledTransition:
    return next(found for found in enabled(seen) if found.transition.name == name)


QUARANTINED: dict[str, Any] = {"new": {RID: New.QUARANTINED}, "new_keys": frozenset({RID})}
GONE: dict[str, Any] = {"old": Old.ERASED, "old_key": False}
PARKED: dict[str, Any] = {"new": {RID: New.PARKED}, "new_keys": frozenset({RID})}
ABORTS: dict[str, dict[str, Any]] = {
    "abort": {"receipts": STORED, "orders": orders(OrderKind.ABORT)},
    "abort failed": {"receipts": receipts_of(Kind.FAILED, D)},
    "abort late": {"receipts": STORED, "overdue": frozenset({(Deadline.VOTE_BY, RID)})},
}
OVERRIDE, OVERRIDDEN = orders(OrderKind.OVERRIDE), {"old_reads_back": False, "old_losses": frozenset({A, B})}
ORDERED_DISCARD = {"me": D, "receipts": ABORTED, "orders": orders(OrderKind.DROP), **PARKED}
UNANIMOUS = {"me": D, "receipts": ABORTED | receipts_of(Kind.ABORTED, C), **PARKED}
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
        "does not confirm while a holder lacks a pair state",
        view(receipts=STORED, orders=orders(OrderKind.CONFIRM), holders={RID: [PROVED, PROVED, UNPAIRED]}),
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
    *(
        (f"{name} {condition}", view(**given, **changes), set() if waits else {name})
        for name, given in ABORTS.items()
        for condition, changes, waits in (
            ("with one spare share lost", {"old_losses": frozenset({C})}, False),
            ("waits without a read-back", {"old_reads_back": False}, True),
            ("waits if the quorum is short", {"old_losses": frozenset({B, C})}, True),
        )
    ),
    *(
        (f"{name} by override", view(**given | OVERRIDDEN | {"orders": OVERRIDE | given.get("orders", set())}), {name})
        for name, given in ABORTS.items()
    ),
    (
        "does not abort after it has given up its share",
        view(**ABORTS["abort"], acceptor=Acceptor(deleted=True), old=Old.SUPERSEDED),
        {"erase"},
    ),
    ("aborts late with one holder silent", view(**ABORTS["abort late"], silent={RID: frozenset({B})}), {"abort late"}),
    (
        "does not abort late if a silent holder's share is needed",
        view(**ABORTS["abort late"], silent={RID: frozenset({B})}, old_losses=frozenset({C})),
        set(),
    ),
    (
        "aborts by order although a silent holder's share is needed",
        view(**ABORTS["abort"], silent={RID: frozenset({B})}, old_losses=frozenset({C})),
        {"abort"},
    ),
    (
        "keeps a parked share despite all votes if the quorum is short",
        view(D, receipts=ABORTED | receipts_of(Kind.ABORTED, C), old_losses=frozenset({B, C}), **PARKED),
        set(),
    ),
    (
        "keeps a parked share despite an order if the quorum is short",
        view(D, receipts=ABORTED, orders=orders(OrderKind.DROP), old_losses=frozenset({B, C}), **PARKED),
        set(),
    ),
    (
        "keeps a parked share despite an order if a needed voter has lost its old share since",
        view(**ORDERED_DISCARD, old_losses=frozenset({A})),
        set(),
    ),
    (
        "drops a parked share by order if only a holder that has not voted is lost",
        view(**ORDERED_DISCARD, old_losses=frozenset({C})),
        {"discard parked"},
    ),
    (
        "keeps a parked share despite an order if fewer than t have aborted",
        view(
            D,
            STORED | receipts_of(Kind.ABORTED, A),
            attempts=(ATTEMPT._replace(d=3),),
            orders=orders(OrderKind.DROP),
            **PARKED,
        ),
        set(),
    ),
    (
        "drops a parked share by override",
        view(D, receipts=ABORTED, **OVERRIDDEN, orders=OVERRIDE | orders(OrderKind.DROP), **PARKED),
        {"discard parked"},
    ),
    *(
        (f"{name} with the room's reading {read}", view(**given, rooms={RID: read}), {name} if goes_ahead else set())
        for name, given, read, goes_ahead in (
            ("abort", ABORTS["abort"], RoomRead.DUE, False),
            ("abort", ABORTS["abort"], RoomRead.FAILED, True),
            ("abort late", ABORTS["abort late"], RoomRead.FAILED, False),
            ("discard parked", ORDERED_DISCARD, RoomRead.DUE, False),
            ("discard parked", ORDERED_DISCARD, RoomRead.FAILED, True),
            ("discard unanimous", UNANIMOUS, RoomRead.FAILED, False),
        )
    ),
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
        {"resume"},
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
_MINE = (Kind.STORED, Kind.CONFIRMED, Kind.ABORTED, Kind.DELETED, Kind.FAILED)


def with_journal(seen: View) -> View:
    """Return a copy of the view `seen` in which the journal has the party's own receipts."""
    own = frozenset(r for r in seen.receipts if r.party == seen.me and r.kind in _MINE and r.kind != Kind.DELETED)
    record = seen.acceptor._replace(issued=seen.acceptor.issued | own)
    return View(**{name: getattr(seen, name) for name in View.__slots__} | {"acceptor": record})


@pytest.mark.parametrize(("seen", "expected"), [case[1:] for case in CASES], ids=[case[0] for case in CASES])
def test_only_the_expected_transitions_are_enabled(seen: View, expected: set[str]) -> None:
    found = set(names(seen if "adopt" in expected else with_journal(seen)))
    assert found - {"reissue"} == expected


# The holders of a new 2-of-3 quorum, and whether they permit the vote and the accept.
EVIDENCE = {
    "all proved": ([PROVED, PROVED, PROVED], True, True),
    "unchecked holders": ([PROVED, UNCHECKED, UNCHECKED], False, False),
    "one silent": ([PROVED, PROVED, SILENT], False, True),
    "one lost": ([PROVED, PROVED, LOST], False, True),
    "two silent": ([PROVED, SILENT, SILENT], False, False),
    "two silent, one waived": ([PROVED, WAIVED_SILENT, SILENT], False, True),
    "two silent and waived": ([PROVED, WAIVED_SILENT, WAIVED_SILENT], True, True),
    "one lost and waived": ([PROVED, PROVED, WAIVED_LOST], True, True),
    "two lost and waived": ([PROVED, WAIVED_LOST, WAIVED_LOST], False, False),
    "no evidence": ([], False, False),
}


@pytest.mark.parametrize(("holders", "votes", "accepts"), EVIDENCE.values(), ids=EVIDENCE)
def test_votes_and_accepts_wait_for_the_new_holders(holders: list[Holder], votes: bool, accepts: bool) -> None:
    waiting = {
        "confirm": {"receipts": STORED, "orders": orders(OrderKind.CONFIRM)},
        "accept confirmed": {"receipts": COMMITTED, "acceptor": CONFIRMED},
        "accept following": {"me": C, "receipts": COMMITTED | receipts_of(Kind.DELETED, A)},
        "accept gone": {"me": C, "receipts": COMMITTED, "acceptor": Acceptor(deleted=True), **GONE},
        "accept ordered": {"me": C, "receipts": COMMITTED, "orders": orders(OrderKind.ERASE)},
    }
    assert waiting.keys() == NEEDS_PROOFS
    for name, known in waiting.items():
        seen = view(holders={RID: holders}, **known)
        assert (name in names(seen)) is (votes if name == "confirm" else accepts), name
        assert name in [found.transition.name for found in enabled_by_proofs(seen)]


@pytest.mark.parametrize(("seen", "expected"), [case[1:] for case in CASES], ids=[case[0] for case in CASES])
def test_lost_holders_delay_no_other_transition(seen: View, expected: set[str]) -> None:
    seen = replace(seen if "adopt" in expected else with_journal(seen), holders={RID: [LOST] * 3})
    assert set(names(seen)) - {"reissue"} == expected - NEEDS_PROOFS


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


def test_names_of_transitions_are_unique() -> None:
    assert len({transition.name for transition in TABLE}) == len(TABLE)
