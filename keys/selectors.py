"""Queries for the rows that a caller may see."""

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any, TypeVar, cast
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import Count, F, Model, OuterRef, Q, QuerySet, Subquery
from django.db.models.functions import Coalesce, Now

from keys import queries
from keys.accounts.tokens import TokenPrincipal
from keys.models import ApiKey, ApiUser, KeyShare, key_title
from keys.shares.generations import precedence, rank
from keys.validation.key_ids import KeyId, PublicKey
from mpc.identity import encode_keygen_id
from mpc.schemes import scheme_of
from vertex.errors import ApiError, get_or_refuse
from vertex.postgres.rows import attach

M = TypeVar("M", bound=Model | dict[str, Any])
R = TypeVar("R", bound=Model)
T = TypeVar("T")
State = KeyShare.State
READERS = frozenset({"viewer", "operator", "approver", "auditor"})
UNKNOWN_KEY = "there is no such key"
_MAX_LISTED = 20  # ids in the message of an error
_TIMES = ("created_at", "activated_at", "erased_at")
_UNCHANGED = ("user_id", "scheme", "state", "generation", "threshold", "policy_id", *_TIMES)


def share_of_user(*, user: ApiUser, key_id: KeyId, scheme: str | None = None) -> KeyShare:
    """Return the user's key, in one query. For a public key, return the share that `_share_meant` chooses.

    An unknown key and another user's key raise the same error, so that ids can't be probed.
    """
    share: KeyShare | None
    if isinstance(key_id, PublicKey):
        share = _share_meant(queries.shares_with([key_id], user_id=user.id, scheme=scheme)[0])
    else:
        share = queries.key_of_user(key_id=key_id, user_id=user.id, scheme=scheme)
    if share is None:
        raise ApiError("key_id_not_exists", UNKNOWN_KEY)
    attach(share, user=user)
    return share


def share_seen_by(principal: TokenPrincipal, *, key_id: KeyId, sole: bool = False) -> KeyShare:
    """Return the key with this id if the caller may read it. API users may read only their own keys.

    An unknown key and a key that the caller may not read raise the same ApiError. `with_share_ids` describes ``sole``.
    """
    keys = keys_seen_by(principal).select_related("identity")
    return get_or_refuse(keys, "key_id_not_exists", UNKNOWN_KEY, id=share_id_of(principal, key_id, sole=sole))


def share_id_of(principal: TokenPrincipal, key_id: KeyId, *, scheme: str | None = None, sole: bool = False) -> UUID:
    """Return the UUID of the share that a request names. `with_share_ids` describes the arguments and errors."""
    return cast("UUID", with_share_ids(principal, key_id, scheme=scheme, sole=sole))


def with_share_ids(
    principal: TokenPrincipal, fields: T, *, scheme: str | None = None, sole: bool = False, sole_key: bool = False
) -> T:
    """Return a request's validated fields with a share's UUID in the place of each public key, at any depth.

    Only keys that the caller may read are considered. UUIDs are not checked and cost no query. Raise ApiError if a
    public key is unknown or ambiguous. ``sole``: whether a key with several generations is ambiguous, which it is for a
    call that destroys or confirms one of them. ``sole_key``: whether a key that this vertex leaves and joins again is
    ambiguous, which it is for a change of policies, because the old and the new party each have their own.

    If the call takes an Idempotency-Key, call this only once the call is known to be new. A repeated call must get the
    first answer, whatever the public key means by then.
    """
    wanted = list(dict.fromkeys(_public_keys_in(fields)))
    if not wanted:
        return fields
    if principal.user is None and not principal.in_groups(READERS):
        raise ApiError("key_id_not_exists", UNKNOWN_KEY)
    found = queries.shares_with(wanted, user_id=principal.user.id if principal.user else None, scheme=scheme)
    meant = [_share_meant(shares, sole=sole, sole_key=sole_key).id for shares in found]
    return cast("T", _replaced(fields, dict(zip(wanted, meant, strict=True))))


def _share_meant(shares: Sequence[KeyShare], *, sole: bool = False, sole_key: bool = False) -> KeyShare:
    """Return the share that a public key means: the one that stands for the key now.

    ``shares`` is a result of `queries.shares_with`. Shares with the same identity are generations of one key.
    """
    if not shares:
        raise ApiError("key_id_not_exists", UNKNOWN_KEY)
    ranked = sorted(shares, key=precedence)
    if ranked[-1].state not in (State.ERASED, State.DISCARDED):
        keys = list({(share.user_id, share.identity_id): share for share in ranked}.values())
        if len(keys) > 1 and (sole or sole_key or not _outranks(ranked[-1], keys)):
            raise _ambiguous("several keys have this public key", keys)
        if sole and len(shares) > 1:
            raise _ambiguous("the key with this public key has several generations", ranked)
    return ranked[-1]


def _outranks(best: KeyShare, keys: Sequence[KeyShare]) -> bool:
    """Return whether all other keys are the same user's and further from signing, as when a vertex joins again."""
    return all(key.user_id == best.user_id and (key == best or rank(key) < rank(best)) for key in keys)


def _ambiguous(reason: str, shares: Sequence[KeyShare]) -> ApiError:
    listed = ", ".join(f"{share.id} (generation {share.generation}, {share.state})" for share in shares[:_MAX_LISTED])
    more = f", and {len(shares) - _MAX_LISTED} more" if len(shares) > _MAX_LISTED else ""
    return ApiError("bad_request_params", f"key_id: {reason}. Send one of their ids: {listed}{more}")


def _public_keys_in(value: Any) -> Iterator[PublicKey]:
    if isinstance(value, PublicKey):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _public_keys_in(item)


def _replaced(value: Any, ids: Mapping[PublicKey, UUID]) -> Any:
    if isinstance(value, dict):
        return {name: _replaced(item, ids) for name, item in value.items()}
    if isinstance(value, list):
        return [_replaced(item, ids) for item in value]
    return ids[value] if isinstance(value, PublicKey) else value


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


def with_metadata(shares: QuerySet[KeyShare]) -> QuerySet[KeyShare, dict[str, Any]]:
    """Return the public data of these keys as dicts, in one query."""
    newer = KeyShare.objects.filter(predecessor=OuterRef("pk")).order_by("created_at", "pk")
    rest = ("id", "name", "gid", "public_key", "parties", "predecessor_id")
    return shares.values(*_UNCHANGED, *rest, public=F("identity__public"), newer=ArraySubquery(newer.values("pk")))


def page_after(rows: QuerySet[Any, M], *, after: Any, limit: int) -> tuple[list[M], Any]:
    """Return a page of rows, oldest first, and the primary key after which the next page begins (None at the end)."""
    if after is not None:
        last = rows.filter(pk=after).values_list("created_at", flat=True).first()
        if last is None:
            raise ApiError("bad_request_params", "after: there is no such item")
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


def keygen_id(share: KeyShare) -> str:
    """Return this party's keygen id for a key: the public half of its identity, as text."""
    return encode_keygen_id(bytes(share.identity.public))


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
