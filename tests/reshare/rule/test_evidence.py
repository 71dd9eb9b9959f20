"""Tests of the guards before a party gives up a generation: each needs proofs that the other one exists.

Each transition has a view in which it is enabled. A case changes one thing, and says which transitions still are.
"""

from typing import Any

import pytest

from reshare.rule.table import NEEDS_OLD_QUORUM, NEEDS_PROOFS, enabled, enabled_by_old_quorum, enabled_by_proofs
from reshare.rule.types import Acceptor, Deadline, Holder, HolderStatus, Kind, Mode, New, Order, OrderKind, Receipt, Run
from reshare.rule.view import View
from tests.reshare.rule.views import (
    ABORTED,
    ACCEPTED,
    ATTEMPT,
    COMMITTED,
    COMPLETE,
    CONFIRMED,
    GONE,
    HIGHER,
    LOST,
    OTHER,
    PARKED,
    PROVED,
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
    orders,
    receipts_of,
    view,
    with_journal,
)

Given = dict[str, Any]
UNANIMOUS = ABORTED | receipts_of(Kind.ABORTED, C)
ENABLING: dict[str, Given] = {
    "confirm": {"receipts": STORED, "orders": orders(OrderKind.CONFIRM)},
    "confirm gone": {"receipts": STORED, "acceptor": Acceptor(deleted=True), **GONE},
    "accept confirmed": {"me": A, "receipts": COMMITTED, "acceptor": CONFIRMED},
    "accept following": {"receipts": COMMITTED | receipts_of(Kind.DELETED, A)},
    "accept gone": {"receipts": COMMITTED, "acceptor": Acceptor(deleted=True), **GONE},
    "accept ordered": {"receipts": COMMITTED, "orders": orders(OrderKind.ERASE)},
    "accept completed": {"receipts": COMPLETE},
    "abort": {"receipts": STORED, "orders": orders(OrderKind.ABORT)},
    "abort failed": {"receipts": STORED, "runs": {RID: Run.FAILED}},
    "abort late": {"receipts": STORED, "overdue": frozenset({(Deadline.VOTE_BY, RID)})},
    "abort following": {"receipts": ABORTED},
    "discard parked": {"me": D, "receipts": ABORTED, "orders": orders(OrderKind.DROP), **PARKED},
    "discard unanimous": {"me": D, "receipts": UNANIMOUS, **PARKED},
    "discard superseded": {"me": D, "receipts": STORED | SUPERSEDING, "attempts": (ATTEMPT, SECOND), **QUARANTINED},
    "discard failed": {"me": D, "receipts": receipts_of(Kind.FAILED, D), **QUARANTINED},
}
CONFIRMS = {"confirm", "confirm gone"}
ACCEPTS = {"accept confirmed", "accept following", "accept gone", "accept ordered"}
ABORTS = {"abort", "abort failed", "abort late", "abort following"}
DISCARDS = {"discard parked", "discard unanimous"}


def seen_for(name: str, changes: Given) -> View:
    """Return the view that enables this transition, with changes. The party is C, unless the transition needs another.

    `orders` and `more_receipts` are added, and any other change replaces its field.
    """
    given = {"me": C, **ENABLING[name], **changes}
    given["receipts"] = given["receipts"] | given.pop("more_receipts", set())
    given["orders"] = ENABLING[name].get("orders", frozenset()) | changes.get("orders", frozenset())
    return with_journal(view(**given))


def still_enabled(among: set[str], changes: Given) -> set[str]:
    return {
        name
        for name in among
        if any(move.transition.name == name and move.attempt.rid == RID for move in enabled(seen_for(name, changes)))
    }


def test_each_view_enables_its_transition() -> None:
    assert still_enabled(set(ENABLING), {}) == set(ENABLING)


# Giving up the old shares

SILENT, UNCHECKED = Holder(HolderStatus.SILENT), Holder(HolderStatus.NOT_CHECKED)
UNPAIRED = Holder(HolderStatus.UNPAIRED)
WAIVED_SILENT, WAIVED_LOST = SILENT._replace(is_waived=True), LOST._replace(is_waived=True)
# The new threshold, the three new holders, and whether they permit the vote and the accept. The old threshold is 2.
NEW_HOLDERS = {
    "all proved": (2, [PROVED, PROVED, PROVED], True, True),
    "unchecked holders": (2, [PROVED, UNCHECKED, UNCHECKED], False, False),
    "one silent": (2, [PROVED, PROVED, SILENT], False, True),
    "one lost": (2, [PROVED, PROVED, LOST], False, True),
    "two silent": (2, [PROVED, SILENT, SILENT], False, False),
    "two silent, one waived": (2, [PROVED, WAIVED_SILENT, SILENT], False, True),
    "two silent and waived": (2, [PROVED, WAIVED_SILENT, WAIVED_SILENT], True, True),
    "one lost and waived": (2, [PROVED, PROVED, WAIVED_LOST], True, True),
    "two lost and waived": (2, [PROVED, WAIVED_LOST, WAIVED_LOST], False, False),
    "two lack a pair state": (2, [PROVED, UNPAIRED, UNPAIRED], False, True),
    "a missing pair state is waived": (2, [PROVED, PROVED, UNPAIRED._replace(is_waived=True)], True, True),
    "no evidence": (2, [], False, False),
    "t' above t, all proved": (3, [PROVED, PROVED, PROVED], True, True),
    "t' above t, only t proved": (3, [PROVED, PROVED, WAIVED_LOST], False, False),
}


@pytest.mark.parametrize(("new_t", "holders", "votes", "accepts"), NEW_HOLDERS.values(), ids=NEW_HOLDERS)
def test_votes_and_accepts_wait_for_the_new_holders(
    new_t: int, holders: list[Holder], votes: bool, accepts: bool
) -> None:
    changes = {"attempts": (ATTEMPT._replace(new_t=new_t),), "holders": {RID: holders}}
    assert still_enabled({"confirm"}, changes) == ({"confirm"} if votes else set())
    assert still_enabled(ACCEPTS, changes) == (ACCEPTS if accepts else set())


def test_new_threshold_counts_if_it_is_below_the_old_one() -> None:
    changes = {"attempts": (ATTEMPT._replace(t=3, d=1),), "holders": {RID: [PROVED, PROVED, WAIVED_LOST]}}
    assert still_enabled(NEEDS_PROOFS, changes) == NEEDS_PROOFS


@pytest.mark.parametrize("holders", [{}, {OTHER: [PROVED] * 3}], ids=["none", "of another attempt"])
def test_transitions_that_need_proofs_of_the_new_shares_are_listed(holders: dict[bytes, list[Holder]]) -> None:
    waiting = set(ENABLING) - still_enabled(set(ENABLING), {"holders": holders})
    assert waiting == NEEDS_PROOFS == {"confirm", *ACCEPTS}
    for name in waiting:
        assert name in [move.transition.name for move in enabled_by_proofs(seen_for(name, {"holders": holders}))]


# Giving up the new shares


def proved(*parties: bytes) -> Given:
    return {"proved_old": {RID: frozenset(parties)}}


OVERRIDE = {"orders": orders(OrderKind.OVERRIDE)}
# A change, and the votes to abort and the discards that go ahead. "abort following" is about an aborted attempt.
OLD_HOLDERS: dict[str, tuple[Given, set[str]]] = {
    "t proofs": (proved(A, C), ABORTS | DISCARDS),
    "t proofs, although t' is higher": (proved(A, C) | {"attempts": (ATTEMPT._replace(new_t=3),)}, ABORTS | DISCARDS),
    "t - 1 proofs": (proved(C), {"abort following"}),
    "t - 1 proofs and one of a joining party": (proved(C, D), {"abort following"}),
    "no proofs": ({"proved_old": {}}, {"abort following"}),
    "proofs for another attempt": ({"proved_old": {OTHER: frozenset({A, B, C})}}, {"abort following"}),
    "no read-back": (proved(A, B) | {"old_reads_back": False}, DISCARDS),
    "own share deleted": (proved(A, B) | {"acceptor": Acceptor(deleted=True)}, DISCARDS),
    "another attempt accepted": (proved(A, B) | {"acceptor": Acceptor(SECOND.ballot, SECOND.ballot)}, DISCARDS),
    "an override": (proved() | {"old_reads_back": False} | OVERRIDE, ABORTS | DISCARDS),
    "an override of another attempt": (
        proved() | {"old_reads_back": False, "orders": frozenset({Order(OrderKind.OVERRIDE, OTHER)})},
        set(),
    ),
}


@pytest.mark.parametrize(("changes", "expected"), OLD_HOLDERS.values(), ids=OLD_HOLDERS)
def test_aborts_and_discards_wait_for_the_old_holders(changes: Given, expected: set[str]) -> None:
    assert still_enabled(ABORTS | DISCARDS, changes) == expected


def test_old_threshold_counts_if_it_is_above_the_new_one() -> None:
    changes = {"attempts": (ATTEMPT._replace(t=3, d=1),)}
    assert still_enabled({"abort", "discard unanimous"}, changes | proved(A, C)) == set()
    assert still_enabled({"abort", "discard unanimous"}, changes | proved(A, B, C)) == {"abort", "discard unanimous"}


def test_transitions_that_need_proofs_of_the_old_shares_are_listed() -> None:
    unproved = {"proved_old": {}, "old_reads_back": False}
    waiting = set(ENABLING) - still_enabled(set(ENABLING), unproved)
    assert waiting == NEEDS_OLD_QUORUM == ABORTS | DISCARDS
    for name in waiting:
        assert name in [move.transition.name for move in enabled_by_old_quorum(seen_for(name, unproved))]


UNDEALT = {"receipts": set(), "runs": {RID: Run.FAILED}, "named_dealer": frozenset({RID})}
DEALT = Acceptor(ATTEMPT.ballot, issued=frozenset({Receipt(Kind.PROMISED, C, RID, 1, None, Mode.DEALING)}))
BOTH_ATTEMPTS = {"attempts": (ATTEMPT, SECOND)}
# A change, and whether it shows that the attempt can't commit.
EXCEPTIONS: dict[str, tuple[Given, bool]] = {
    "aborted": ({"receipts": ABORTED}, True),
    "one vote short of aborted": ({"receipts": receipts_of(Kind.ABORTED, A)}, False),
    "another attempt is aborted": (
        {"receipts": receipts_of(Kind.ABORTED, A, B, rid=OTHER, k=2), **BOTH_ATTEMPTS},
        False,
    ),
    "a new party has failed": ({"receipts": receipts_of(Kind.FAILED, D)}, True),
    "it has also stored": ({"receipts": STORED | receipts_of(Kind.FAILED, D)}, False),
    "it has failed in another attempt": (
        {"receipts": receipts_of(Kind.FAILED, D, rid=OTHER, k=2), **BOTH_ATTEMPTS},
        False,
    ),
    "nobody has stored yet": ({"receipts": set()}, False),
    "this dealer failed before dealing": (UNDEALT, True),
    "it has not failed": (UNDEALT | {"runs": {RID: Run.HELLO}}, False),
    "it has dealt": (UNDEALT | {"acceptor": DEALT}, False),
    "it is no dealer": (UNDEALT | {"named_dealer": frozenset({OTHER})}, False),
    "its journal was restored": (UNDEALT | {"acceptor": RESTORED, "orders": orders(OrderKind.AGREE)}, False),
}


@pytest.mark.parametrize(("changes", "cannot_commit"), EXCEPTIONS.values(), ids=EXCEPTIONS)
def test_read_back_suffices_to_abort_only_if_the_attempt_cannot_commit(changes: Given, cannot_commit: bool) -> None:
    votes = {"abort", "abort late"}
    assert still_enabled(votes, changes) == votes
    assert still_enabled(votes, changes | proved(C)) == (votes if cannot_commit else set())
    assert still_enabled(votes, changes | proved() | {"old_reads_back": False}) == set()


def test_discard_needs_t_votes_or_an_override_even_with_proofs() -> None:
    one_vote = {"attempts": (ATTEMPT._replace(d=3),), "receipts": STORED | receipts_of(Kind.ABORTED, A)}
    assert still_enabled(DISCARDS, one_vote) == set()
    assert still_enabled(DISCARDS, one_vote | OVERRIDE) == {"discard parked"}


# The other conditions of the same transitions

ALL_ACCEPTS = {*ACCEPTS, "accept completed"}
EQUIVOCATION = {"more_receipts": receipts_of(Kind.STORED, B) | receipts_of(Kind.STORED, B, digest=OTHER)}
# A change, and the transitions that it forbids despite all proofs and an override.
FORBIDDING: dict[str, tuple[Given, set[str]]] = {
    "no old holder": ({"me": D, "old_reads_back": True}, CONFIRMS | ABORTS | ALL_ACCEPTS),
    "has voted": ({"more_receipts": receipts_of(Kind.CONFIRMED, C)}, CONFIRMS | ABORTS),
    "has accepted this ballot": ({"acceptor": ACCEPTED}, ABORTS | ALL_ACCEPTS),
    "has promised a higher ballot": ({"acceptor": HIGHER._replace(deleted=True)}, CONFIRMS | ACCEPTS),
    "nothing is signed": ({"receipts": set()}, CONFIRMS | ALL_ACCEPTS | {"discard superseded", "discard failed"}),
    "not aborted": ({"receipts": STORED | receipts_of(Kind.ABORTED, A)}, DISCARDS | {"abort following"}),
    "not unanimous": ({"receipts": ABORTED}, {"discard unanimous"}),
    "complete": ({"more_receipts": receipts_of(Kind.DELETED, A, B)}, DISCARDS | {"discard superseded"}),
    "not parked": (QUARANTINED, DISCARDS),
    "already discarded": (
        {"new": {RID: New.DISCARDED}, "new_keys": frozenset()},
        DISCARDS | {"discard superseded", "discard failed"},
    ),
    "has signed STORED": ({"more_receipts": STORED}, {"discard failed"}),
    "has not given up its share": ({"acceptor": Acceptor()}, {"confirm gone", "accept gone"}),
    "has not erased its share yet": ({"old_key": True}, {"confirm gone"}),
    "has voted to abort": (
        {"me": C, "acceptor": Acceptor(issued=frozenset(receipts_of(Kind.ABORTED, C)))},
        {"accept confirmed"},
    ),
    "restored": ({"acceptor": RESTORED}, ABORTS - {"abort"}),
    "a party equivocates": (
        EQUIVOCATION,
        ALL_ACCEPTS - {"accept ordered"} | {"confirm gone", "discard unanimous", "discard superseded"},
    ),
}


@pytest.mark.parametrize(("changes", "forbidden"), FORBIDDING.values(), ids=FORBIDDING)
def test_neither_proofs_nor_an_override_replace_another_condition(changes: Given, forbidden: set[str]) -> None:
    assert still_enabled(forbidden, changes | OVERRIDE) == set()


def test_party_that_has_accepted_needs_proofs_and_the_digest_for_a_carried_ballot() -> None:
    carried = {"acceptor": ACCEPTED, "more_receipts": {carry_promise(A, 2), carry_promise(B, 2)}}
    assert still_enabled({"accept gone"}, carried) == {"accept gone"}
    assert still_enabled({"accept gone"}, carried | {"holders": {}}) == set()
    assert still_enabled({"accept gone"}, carried | {"attempts": (ATTEMPT._replace(digest=None),)}) == set()


def test_override_permits_an_abort_after_accepting_another_attempt() -> None:
    assert still_enabled(ABORTS, {"acceptor": Acceptor(SECOND.ballot, SECOND.ballot)} | OVERRIDE) == ABORTS


@pytest.mark.parametrize("left", [{"new": {}}, {"new_keys": frozenset()}], ids=["data key", "row"])
def test_any_remains_of_a_failed_share_are_discarded(left: Given) -> None:
    assert still_enabled({"discard failed"}, left) == {"discard failed"}
