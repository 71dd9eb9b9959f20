"""The rows behind the list of reshares, merged from four tables. One row stands for each change.

A move stands for its plan and its reshares, and any other plan for its attempts. A reshare or a key's first share is
listed only without these: it was made in a room, or its old plan has been deleted.

The list has no table of its own, so it can't filter by state.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import Case, OuterRef, Q, QuerySet, Subquery, When
from django.db.models.lookups import IsNull

from keys.models import KeyShare, ProtocolSession
from peers.models import Plan, PlannedKey
from reshare.models import Move, MovedKey, Reshare

Change = Move | Plan | Reshare | KeyShare
Position = tuple[datetime, UUID]
KINDS = {
    "move": "reshare requests",
    "refresh": "refreshes and single reshares",
    "key": "new keys",
    "kit": "recovery kits",
}


@dataclass(frozen=True, slots=True)
class Wanted:
    """The result of a search: the ids of keys (`Key`) whose changes are wanted, and those of single changes."""

    keys: Collection[UUID]
    ids: Collection[UUID]


def position_of(row: Change) -> Position:
    """Return the value by which changes are sorted."""
    return row.created_at, row.id


def newest_changes(number: int, *, before: Position | None, kind: str, wanted: Wanted | None) -> list[Change]:
    """Return the newest changes before a position. `kind` is one of `KINDS`, or empty for all."""
    found: list[Change] = []
    for rows in (rows for its_kind, rows in _sources(wanted) if kind in ("", its_kind)):
        period = Q()
        if before is not None:
            period &= Q(created_at__lte=before[0]) & ~Q(created_at=before[0], id__gte=before[1])
        if len(found) == number:  # without this limit, a query would skip the attempts of all older plans
            period &= Q(created_at__gte=found[-1].created_at)
        found += rows.filter(period).order_by("-created_at", "-id")[:number]
        found = sorted(found, key=position_of, reverse=True)[:number]
    return found


def _sources(wanted: Wanted | None) -> Iterator[tuple[str, QuerySet[Any]]]:
    """Yield the kind and the rows of each source. Plans come before the rows for which they stand."""
    moves, plans = Move.objects.all(), Plan.objects.only("created_at")
    reshares, shares = Reshare.objects.filter(moved=None), KeyShare.objects.filter(generation=1)
    if wanted is not None:
        moved = MovedKey.objects.filter(share__identity__in=wanted.keys).values_list("move", flat=True)
        planned = PlannedKey.objects.filter(share__identity__in=wanted.keys).values_list("plan", flat=True)
        ids = {*wanted.ids, *moved, *planned}
        moves, plans = moves.filter(id__in=ids), plans.filter(id__in=ids)
        reshares = reshares.filter(Q(identity__in=wanted.keys) | Q(id__in=wanted.ids))
        shares = shares.filter(identity__in=wanted.keys)
    yield "move", moves
    for kind in ("refresh", "key", "kit"):
        yield kind, plans.filter(kind=kind)
    yield "refresh", _unplanned_reshares(reshares)
    yield "key", _unplanned_keys(shares)


def _unplanned_reshares(reshares: QuerySet[Reshare]) -> QuerySet[Reshare]:
    # A plan remembers only its last room. But the sessions of all its attempts name an actor, and no others do.
    plans = PlannedKey.objects.filter(
        share=OuterRef("old_share"), plan__kind="refresh", plan__created_at__lte=OuterRef("created_at")
    )
    rows = reshares.filter(Q(session__params__actor__isnull=True) | _none_of(plans))
    # If a move went on without this vertex, its reshares arrive later as receipts.
    skipped = PlannedKey.objects.filter(share=OuterRef("old_share"), plan__stop__cause__code="went_on")
    rows = rows.filter(Q(session__isnull=False) | _none_of(skipped))
    rows = rows.filter(_is_first(reshares, "rid")).select_related("identity", "session", "old_share", "new_share")
    return rows.defer("old_share__sealed_share", "new_share__sealed_share", "identity__sealed_secret", "hellos")


def _unplanned_keys(shares: QuerySet[KeyShare]) -> QuerySet[KeyShare]:
    tried = ProtocolSession.objects.filter(share=OuterRef("pk"), kind__in=("keygen", "import"))
    rows = shares.filter(Q(gid__isnull=False) | ~_none_of(tried)).filter(_is_first(shares, "gid"))
    rows = rows.filter(_none_of(PlannedKey.objects.filter(share=OuterRef("pk"), plan__kind="key")))
    return rows.defer("sealed_share")


def _is_first(rows: QuerySet[Any], column: str) -> Q:
    """Return the condition for one row of a change in which this vertex has several parties."""
    return _none_of(rows.filter(Q((column, OuterRef(column))), id__lt=OuterRef("id")))


def _none_of(rows: QuerySet[Any]) -> Q:
    """Return the condition that a subquery has no row.

    For NOT EXISTS, PostgreSQL may read the subquery's whole table. For a bare IS NULL it expects so few rows that it
    sorts the whole list.
    """
    return Q(Case(When(IsNull(Subquery(rows.values("pk")[:1]), True), then=True), default=False))
