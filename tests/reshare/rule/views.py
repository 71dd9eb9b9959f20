"""One attempt with its receipts, and views of it, for the tests of the commit rule."""

from dataclasses import replace
from typing import Any

from reshare.rule.table import enabled
from reshare.rule.types import (
    Acceptor,
    Attempt,
    Ballot,
    DeletionState,
    Holder,
    HolderStatus,
    Kind,
    Mode,
    New,
    Old,
    Order,
    OrderKind,
    Receipt,
)
from reshare.rule.view import View

A, B, C, D = (bytes([65 + index]) * 32 for index in range(4))
RID, OTHER = b"r" * 32, b"s" * 32
DIGEST = b"d" * 32
# A reshare from the 2-of-3 quorum {A, B, C} to the 2-of-3 quorum {A, B, D}. Two deletions (d = 2) complete it.
ATTEMPT = Attempt(RID, 1, b"g" * 32, DIGEST, (A, B, C), 2, (A, B, D), 2, 2)


def receipts_of(
    kind: Kind, *parties: bytes, rid: bytes = RID, k: int = 1, digest: bytes | None = DIGEST
) -> set[Receipt]:
    signed = digest if kind in (Kind.STORED, Kind.CONFIRMED, Kind.DELETED) else None
    return {Receipt(kind, party, rid, k, signed) for party in parties}


def carry_promise(party: bytes, k: int, reported: Ballot | None = None, rid: bytes = RID) -> Receipt:
    return Receipt(Kind.PROMISED, party, rid, k, None, Mode.CARRYING, reported)


PROVED, LOST = Holder(HolderStatus.PROVED), Holder(HolderStatus.LOST)
STORED = receipts_of(Kind.STORED, A, B, D)
COMMITTED = STORED | receipts_of(Kind.CONFIRMED, A, B)
ABORTED = STORED | receipts_of(Kind.ABORTED, A, B)
COMPLETE = COMMITTED | receipts_of(Kind.DELETED, A, B)
CONFIRMED = Acceptor(promised=ATTEMPT.ballot, issued=frozenset(receipts_of(Kind.CONFIRMED, A)))
ACCEPTED = Acceptor(promised=ATTEMPT.ballot, accepted=ATTEMPT.ballot)
HIGHER = Acceptor(promised=Ballot(2, OTHER))
RESTORED = Acceptor(restored=True)
SECOND = ATTEMPT._replace(rid=OTHER, k=2)
SUPERSEDING = frozenset(r for kind in (Kind.CONFIRMED, Kind.DELETED) for r in receipts_of(kind, B, C, rid=OTHER, k=2))
QUARANTINED: dict[str, Any] = {"new": {RID: New.QUARANTINED}, "new_keys": frozenset({RID})}
GONE: dict[str, Any] = {"old": Old.ERASED, "old_key": False}
PARKED: dict[str, Any] = {"new": {RID: New.PARKED}, "new_keys": frozenset({RID})}


def view(me: bytes = A, receipts: set[Receipt] | frozenset[Receipt] = frozenset(), **changes: Any) -> View:
    """Return the view of an old party that stays in the quorum and has its share.

    Its database rows are up to date, and all old and new holders have proved their shares.
    """
    known: dict[str, Any] = {
        "attempts": (ATTEMPT,),
        "old": Old.RETIRING if me in ATTEMPT.old else None,
        "old_key": me in ATTEMPT.old,
        "old_reads_back": me in ATTEMPT.old and changes.get("old_key", True),
        "deletions": {RID: DeletionState.PENDING},
        "holders": dict.fromkeys((RID, OTHER), [PROVED] * 3),
        "proved_old": dict.fromkeys((RID, OTHER), frozenset(ATTEMPT.old)),
    }
    return View(me, ATTEMPT.gid, receipts=frozenset(receipts), **{**known, **changes})


def orders(*kinds: OrderKind) -> frozenset[Order]:
    whole = (OrderKind.AGREE, OrderKind.DELETE)
    return frozenset(Order(kind, b"" if kind in whole else RID) for kind in kinds)


def names(seen: View) -> list[str]:
    return [move.transition.name for move in enabled(seen)]


def with_journal(seen: View) -> View:
    """Return a copy of the view `seen` in which the journal has the party's own votes, STORED and FAILED."""
    kinds = (Kind.STORED, Kind.FAILED, Kind.CONFIRMED, Kind.ABORTED)
    own = frozenset(receipt for receipt in seen.receipts if receipt.party == seen.me and receipt.kind in kinds)
    return replace(seen, acceptor=seen.acceptor._replace(issued=seen.acceptor.issued | own))
