"""The generations of a key (`Key`), and the choice of the share that stands for the key now."""

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import Case, Count, Exists, OuterRef, Q, QuerySet, When
from django.db.models.functions import Now

from keys.models import KeyShare
from keys.shares import queries

State = KeyShare.State
# The errors of a share that is a generation ahead or behind.
REPLACED, BEHIND = ("share_superseded", "share_erased"), "reshare_not_complete"
OTHER_GENERATION = (*REPLACED, BEHIND)
_LEFT = (*KeyShare.ENDED, State.PARKED)  # if a key's present share has such a state, this vertex is no holder
# The share with the highest rank stands for its key. Among equals, the newest one does.
_RANKS: dict[str, int] = {
    State.ACTIVE: 5,
    State.RETIRING: 5,
    State.QUARANTINED: 4,
    State.SUPERSEDED: 3,
    State.CREATED: 2,
    State.PARKED: 2,
    State.ERASED: 1,
    State.DISCARDED: 0,
}


def rank(share: KeyShare) -> int:
    """Return a number that is higher the closer a share's state is to signing."""
    return _RANKS[share.state]


def precedence(share: KeyShare) -> tuple[int, int, datetime]:
    """Return the value by which a key's present share sorts last."""
    return rank(share), share.generation, share.created_at


def present_share(key_id: UUID) -> KeyShare:
    """Return the share that stands for a `Key` now, with its identity and its user.

    It signs if its state is in `SIGNING`, and is about to if it `is_incoming`. In a state of `ENDED`, this vertex has
    left the key.
    """
    return max(queries.last_shares(key_id), key=precedence)


def other_lines(share: KeyShare) -> Q:
    """Return the condition for the shares that a key has under other identities, because this vertex joined it anew.

    Shares of a generation in which this share's party takes part belong to another holder.
    """
    same = Q(public_key=share.public_key or b"", scheme=share.scheme, user=share.user_id)
    return same & ~Q(identity=share.identity_id) & ~Q(parties__contains=[bytes(share.identity.public).hex()])


def share_standing_for(named: KeyShare) -> KeyShare:
    """Return the present share of a share's key, also if this vertex has left the key and joined it again."""
    share = present_share(named.identity_id)
    if share.state not in _LEFT:
        return share
    others = KeyShare.objects.filter(other_lines(share)).select_related("identity", "user").defer("sealed_share")
    return max([share, *present_shares(others)], key=precedence)


def later_keys(public_keys: Iterable[Any]) -> dict[UUID, UUID]:
    """Return the `Key` that stands for each one which this vertex has left and joined again for the same user.

    Search only these public keys, which a query can give. Make one query if this vertex has left none of them.
    """
    in_use = KeyShare.objects.filter(identity=OuterRef("identity")).exclude(state__in=_LEFT)
    ended = KeyShare.objects.filter(~Exists(in_use), public_key__in=public_keys, state__in=_LEFT)
    counted = KeyShare.objects.filter(public_key__in=set(ended.values_list("public_key", flat=True))).values(
        "public_key"
    )
    twice = (
        counted.annotate(keys=Count("identity", distinct=True)).filter(keys__gt=1).values_list("public_key", flat=True)
    )
    rows = KeyShare.objects.filter(public_key__in=list(twice)).defer("sealed_share", "parties")
    lines = {share.identity_id: share for share in sorted(rows, key=precedence)}.values()
    best = {_owned_key(share): share.identity_id for share in sorted(lines, key=precedence)}
    left = (share for share in lines if share.state in _LEFT)
    return {
        share.identity_id: best[_owned_key(share)] for share in left if best[_owned_key(share)] != share.identity_id
    }


def _owned_key(share: KeyShare) -> tuple[bytes, str, UUID]:
    return bytes(share.public_key or b""), share.scheme, share.user_id


def present_shares(shares: QuerySet[KeyShare]) -> QuerySet[KeyShare]:
    """Return those shares that stand for their keys. A key that this vertex has left and joined again has one."""
    rank = Case(*(When(state=state, then=value) for state, value in _RANKS.items()))
    precedes = Q(rank__gt=OuterRef("rank")) | Q(rank=OuterRef("rank"), created_at__gt=OuterRef("created_at"))
    better = KeyShare.objects.alias(rank=rank).filter(precedes)
    rejoined = better.filter(public_key=OuterRef("public_key"), scheme=OuterRef("scheme"), user=OuterRef("user"))
    in_line = better.filter(identity=OuterRef("identity"))
    is_present = Case(  # in this order, so that most rows need no search
        When(state__in=(State.ACTIVE, State.CREATED), then=True),
        When(Exists(in_line.filter(predecessor=OuterRef("id"))), then=False),  # one row instead of all generations
        When(Exists(in_line), then=False),
        When(state__in=KeyShare.ENDED, then=~Exists(rejoined)),
        default=True,
    )
    return shares.annotate(rank=rank).filter(is_present)


def generations_of(share: KeyShare) -> QuerySet[KeyShare]:
    """Return all shares of a share's key, and those from before this vertex last left it. The newest comes first."""
    found = Q(identity=share.identity_id)
    if share.public_key is not None:
        found |= Q(public_key=share.public_key, scheme=share.scheme, user=share.user_id, state__in=KeyShare.ENDED)
    return KeyShare.objects.filter(found).defer("sealed_share").order_by("-created_at")


def recent_share_ids(share: KeyShare, within: timedelta) -> list[UUID]:
    """Return the ids of the shares of a share's key, except those that were erased longer ago than this."""
    shares = KeyShare.objects.filter(Q(erased_at=None) | Q(erased_at__gt=Now() - within), identity=share.identity_id)
    return list(shares.values_list("id", flat=True))
