"""The reshares and moves that a proof for auditors covers."""

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.db.models import Q, QuerySet, Subquery

from audit.searching import cleaned
from audit.spans import span_of
from keys.models import ApiUser, KeyShare
from reshare.models import Move, MovedKey, Reshare
from vertex.errors import ApiError


@dataclass(frozen=True)
class Scope:
    """The rows of a proof. `keys` are reported even if they had no reshare. `user` is None for operators.

    A scope without a move or a key has a `period`: its start and the time after it, each None if it is open.
    """

    text: str
    attempts: QuerySet[Reshare]
    moved: QuerySet[MovedKey]
    keys: tuple[UUID, ...]
    user: ApiUser | None
    period: tuple[datetime | None, datetime | None] | None = None


def scope_of(
    *,
    user: ApiUser | None = None,
    move: Move | None = None,
    share: KeyShare | None = None,
    start: str = "",
    end: str = "",
) -> Scope:
    """Return the rows that meet all these conditions. Raise ApiError `bad_request_params` for an invalid period.

    The caller must check that the reader may see `move` and `share`. A period includes both its ends.
    """
    attempts, moved, words = Reshare.objects.all(), MovedKey.objects.all(), []
    if move is not None:
        moved = moved.filter(move=move)
        # An absent leaver learns of the reshare from receipts, which name no move.
        absent = Q(old_share__in=moved.exclude(facts__gid="").values("share"), role=Reshare.Role.DEPARTING, run="")
        attempts = attempts.filter(Q(moved__in=moved) | absent)
        words.append(f"the move {move.id}")
    if share is not None:
        key_ids = _with_earlier_stays(share)
        attempts, moved = attempts.filter(identity__in=key_ids), moved.filter(share__identity__in=key_ids)
        words.append(f"the key {share.title}")
    words = words or ["all keys" if user is None else f"the keys of the API user {user.name}"]
    if user is not None:
        attempts, moved = attempts.filter(user=user), moved.filter(Q(share__user=user) | Q(share=None, move__user=user))
    first, after = _span("from", start)[0], _span("until", end)[1]
    if first and after and first >= after:
        raise ApiError("bad_request_params", "from: it must not be later than `until`. Swap the two values")
    if first:
        unfinished = Q(state__in=(*Reshare.OPEN, Reshare.State.COMPLETE))
        attempts = attempts.filter(Q(created_at__gte=first) | Q(clean_at__gte=first) | unfinished)
        moved = moved.filter(move__created_at__gte=first)
        words.append(f"from {cleaned(start)}")
    if after:
        moved = moved.filter(move__created_at__lt=after)
        attempts = attempts.filter(Q(created_at__lt=after) | Q(moved__in=moved))
        words.append(f"until {cleaned(end)}")
    keys = (share.identity_id,) if share and len(words) == 1 else ()
    period = (first, after) if move is None and share is None else None
    return Scope(", ".join(words), attempts, moved, keys, user, period)


def _with_earlier_stays(share: KeyShare) -> list[UUID]:
    """Return the id of a share's key. If this vertex had left it and joined again, add the ids that it had before."""
    rows = Reshare.objects.filter(public_key=share.public_key)
    joined = rows.filter(identity=share.identity_id, role=Reshare.Role.JOINING).values("created_at")[:1]
    left = rows.filter(role=Reshare.Role.DEPARTING, completed_at__lt=Subquery(joined))
    return [share.identity_id, *left.values_list("identity", flat=True)]


def _span(name: str, typed: str) -> tuple[datetime | None, datetime | None]:
    try:
        return span_of(cleaned(typed)) if cleaned(typed) else (None, None)
    except ValueError as error:
        text = (
            f"{name}: this is not a valid time. Use a format such as 2026-01-31 or 2026-01-31 14:05Z. In a URL, "
            "encode + as %2B"
        )
        raise ApiError("bad_request_params", text) from error
