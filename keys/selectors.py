"""Queries for the rows that a caller may see."""

from functools import lru_cache
from typing import Any, TypeVar
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import Count, F, Model, OuterRef, Q, QuerySet, Subquery
from django.db.models.functions import Coalesce, Now

from keys import queries
from keys.accounts.tokens import TokenPrincipal
from keys.models import ApiKey, ApiUser, KeyShare, key_title
from mpc.identity import encode_keygen_id
from mpc.schemes import scheme_of
from vertex.errors import ApiError, get_or_refuse
from vertex.postgres.rows import attach

M = TypeVar("M", bound=Model | dict[str, Any])
R = TypeVar("R", bound=Model)
READERS = frozenset({"viewer", "operator", "approver", "auditor"})
UNKNOWN_KEY = "there is no such key"
_TIMES = ("created_at", "activated_at", "erased_at")
_UNCHANGED = ("user_id", "scheme", "state", "generation", "threshold", "policy_id", *_TIMES)


def key_of(*, user: ApiUser, key_id: UUID, scheme: str | None = None) -> KeyShare:
    """Return the user's key.

    An unknown key and another user's key raise the same error, so that ids can't be probed.
    """
    key = queries.key_of_user(key_id=key_id, user_id=user.id, scheme=scheme)
    if key is None:
        raise ApiError("key_id_not_exists", UNKNOWN_KEY)
    attach(key, user=user)
    return key


def key_seen_by(principal: TokenPrincipal, *, key_id: UUID) -> KeyShare:
    """Return the key with this id if the caller may read it. API users may read only their own keys.

    An unknown key and a key that the caller may not read raise the same ApiError.
    """
    keys = keys_seen_by(principal).select_related("identity")
    return get_or_refuse(keys, "key_id_not_exists", UNKNOWN_KEY, id=key_id)


def keys_seen_by(principal: TokenPrincipal) -> QuerySet[KeyShare]:
    """Return all keys that the caller may read."""
    return seen_by(principal, KeyShare.objects.all())


def seen_by(principal: TokenPrincipal, rows: QuerySet[R]) -> QuerySet[R]:
    """Return those rows that the caller may read.

    An API user may read its own rows (field `user`). The admin token and operators in any group may read all rows.
    """
    if principal.user is not None:
        return rows.filter(user_id=principal.user.id)
    return rows if principal.in_groups(READERS) else rows.none()


def with_metadata(keys: QuerySet[KeyShare]) -> QuerySet[KeyShare, dict[str, Any]]:
    """Return the public data of these keys as dicts, in one query."""
    newer = KeyShare.objects.filter(predecessor=OuterRef("pk")).order_by("created_at", "pk")
    rest = ("id", "name", "gid", "public_key", "parties", "predecessor_id")
    return keys.values(*_UNCHANGED, *rest, public=F("identity__public"), newer=ArraySubquery(newer.values("pk")))


def page_after(rows: QuerySet[Any, M], *, after: Any, limit: int) -> tuple[list[M], Any]:
    """Return a page of rows, oldest first, and the primary key after which the next page begins (None at the end)."""
    if after is not None:
        last = rows.filter(pk=after).values_list("created_at", flat=True).first()
        if last is None:
            raise ApiError("bad_request_params", "after: there is no such row")
        # An index can find the first row of the page only by a condition that is not a part of an OR.
        rows = rows.filter(Q(created_at__gt=last) | Q(pk__gt=after), created_at__gte=last)
    found = list(rows.order_by("created_at", "pk")[: limit + 1])
    if len(found) <= limit:
        return found, None
    last_one: Any = found[limit - 1]
    return found[:limit], last_one["id"] if isinstance(last_one, dict) else last_one.pk


def users_with_counts() -> QuerySet[ApiUser]:
    """Return users with `key_count` (all their shares) and `api_key_count` (the API keys that are valid now)."""
    usable = ApiKey.objects.filter(Q(expires_at=None) | Q(expires_at__gt=Now()), user=OuterRef("pk"), revoked_at=None)
    shares = KeyShare.objects.filter(user=OuterRef("pk"))
    return ApiUser.objects.select_related("owner").annotate(key_count=_count(shares), api_key_count=_count(usable))


def _count(rows: QuerySet[Any]) -> Coalesce:
    counted = rows.order_by().values("user").annotate(counted=Count("pk")).values("counted")
    return Coalesce(Subquery(counted), 0)


def fields_of(row: object, *names: str) -> dict[str, Any]:
    """Return these fields of a row as a dict."""
    return {name: getattr(row, name) for name in names}


def keygen_id(key: KeyShare) -> str:
    """Return this party's keygen id for a key: the public half of its identity, as text."""
    return encode_keygen_id(bytes(key.identity.public))


def key_metadata(key: dict[str, Any]) -> dict[str, Any]:
    """Return the public data of a key. `key` is a row of `with_metadata`."""
    return {name: key[name] for name in _UNCHANGED} | {
        "key_id": key["id"],
        "name": key["name"] or key_title(key["scheme"], key["created_at"]),
        "keygen_id": _as_text(bytes(key["public"])),
        "gid": _hex(key["gid"]),
        "public_key": public_key_hex(key["scheme"], key["public_key"]),
        "num_parties": len(key["parties"]) or None,
        "parties": [_as_text(bytes.fromhex(party)) for party in key["parties"]],
        "old_key_id": key["predecessor_id"],
        "new_key_ids": key["newer"],
    }


@lru_cache(maxsize=4096)
def _as_text(public: bytes) -> str:
    """Return an identity's public half as a keygen id. Cached, because lists name the same parties again and again."""
    return encode_keygen_id(public)


def public_key_hex(scheme: str, public_key: bytes | memoryview | None) -> str | None:
    """Return a public key in its scheme's usual form, in hex. For BIP340 that is only the x coordinate (32 bytes)."""
    return scheme_of(scheme).external_key(bytes(public_key)).hex() if public_key is not None else None


def _hex(value: bytes | memoryview | None) -> str | None:
    return bytes(value).hex() if value is not None else None
