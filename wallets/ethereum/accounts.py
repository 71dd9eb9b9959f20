"""The addresses with which a user signs: those of its ECDSA keys, and those at the paths that it has registered.

The table `Account` finds the public key of an address. The row of a key's own address is added when it is first needed,
so that creating, importing and receiving a key need not know about wallets.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from uuid import UUID

from django.db.models import Count, Min, Q, QuerySet

from keys.chains.ethereum import ethereum_address
from keys.models import ApiUser, KeyShare
from keys.selectors import share_of_user
from keys.shares.permissions import require
from keys.validation.key_ids import PublicKey
from transactions.ethereum import address_of
from vertex.errors import ApiError
from wallets.models import Account

State = KeyShare.State
Stored = bytes | memoryview | None
MAX_LISTED = 1_000  # keys in `addresses_of`, and as many registered paths; the others sign too
MAX_ADDED = 5_000  # rows that one call adds, which takes about a second
BATCH = 1_000
NEWEST = 20  # keys that are searched first, because an unknown address usually belongs to a new key
_GONE = (State.ERASED, State.DISCARDED)
# An account stays listed while a reshare replaces its share.
_CAN_SIGN = Q(state__in=KeyShare.SIGNING, exported_at=None) | Q(state=State.QUARANTINED, predecessor__isnull=False)


@dataclass(frozen=True, slots=True)
class Signer:
    """The share and the derivation path that sign for an address, which has its checksum."""

    share: KeyShare
    path: list[int]
    address: str


def addresses_of(user: ApiUser) -> list[str]:
    """Return the addresses of the user's keys that can sign, then its registered ones, each oldest first.

    A key is as old as its first share, so a reshare doesn't change the order.
    """
    keys = _shares_of(user).values("public_key").annotate(born=Min("created_at"), signing=Count("id", filter=_CAN_SIGN))
    oldest = keys.filter(signing__gt=0).order_by("born", "public_key")[:MAX_LISTED]
    own = _by_address(row["public_key"] for row in oldest)
    known = set(Account.objects.filter(user=user, address__in=own).values_list("address", flat=True))
    _add(user, {address: key for address, key in own.items() if address not in known})
    return list(dict.fromkeys([*own, *_registered_addresses(user)]))


def signer_of(user: ApiUser, address: str) -> Signer:
    """Return what signs for a checksummed address, usually in two queries.

    Raise ApiError `key_id_not_exists` if it is none of the user's accounts, and `bad_request_params` if several of the
    user's keys have its public key. The share may be in a state in which it can't sign.
    """
    signer = _recorded_signer(user, address)
    if signer is not None and (signer.share.state in KeyShare.SIGNING or signer.share.is_incoming):
        return signer
    is_complete = _add_own_accounts(user, wanted=address)
    if (signer := _recorded_signer(user, address)) is not None:
        return signer
    if not is_complete:
        remedy = "retry the request, or look up its key once with GET /keys/{key_id}/accounts"
        raise ApiError("key_id_not_exists", f"{address} was not found among the keys searched so far: {remedy}")
    raise ApiError(
        "key_id_not_exists",
        f"{address} is not one of this API user's accounts: use an address from eth_accounts, or register its "
        f"derivation path with POST /keys/{{key_id}}/accounts",
    )


def has_left(user_id: UUID, address: str) -> bool:
    """Return whether this vertex has left the key of a user's account, so that it can't sign for it any more."""
    key = Account.objects.filter(user=user_id, address=address).values("public_key")
    states = set(KeyShare.objects.filter(user=user_id, public_key__in=key).values_list("state", flat=True))
    return bool(states) and states <= set(KeyShare.ENDED)


def path_of(user: ApiUser, public_key: bytes, address: str) -> list[int] | None:
    """Return the path of a checksummed address below a key, or None if it is not registered. [] is the key itself."""
    if address == address_of(public_key):
        return []
    found = Account.objects.filter(user=user, address=address, public_key=public_key)
    path: list[int] | None = found.values_list("path", flat=True).first()
    return path


def register(share: KeyShare, path: Sequence[int]) -> Account:
    """Make the address at a path below an ECDSA key an account of the key's user. Idempotent. Raise ApiError."""
    require(share, "derive")
    public_key = bytes(share.public_key or b"")
    try:
        address = ethereum_address(public_key, bytes(share.chain_code or b""), path)
    except ValueError as error:
        raise ApiError("bad_request_params", f"derivation_path: {error}") from error
    _add(share.user, {address_of(public_key): public_key})
    account = _claim(share.user, address, public_key, list(path))
    if bytes(account.public_key) != public_key:
        other = bytes(account.public_key).hex()
        raise ApiError("bad_request_params", f"derivation_path: {address} is already an account of the key {other}")
    return account


def register_all(user: ApiUser, share: KeyShare, paths: Iterable[Sequence[int]]) -> None:
    """Make the addresses at these paths accounts of a user. Skip paths without an address, and addresses it has."""
    public_key = bytes(share.public_key or b"")
    _add(user, {address_of(public_key): public_key})
    found = {address: path for path in paths if (address := address_at(public_key, share.chain_code, path))}
    rows = [Account(user=user, address=each, public_key=public_key, path=list(found[each])) for each in sorted(found)]
    Account.objects.bulk_create(rows, ignore_conflicts=True, batch_size=BATCH)


def accounts_of(share: KeyShare) -> QuerySet[Account]:
    """Return the accounts of an ECDSA key that has a public key. The row of its own address is the oldest."""
    public_key = bytes(share.public_key or b"")
    _claim(share.user, address_of(public_key), public_key, [])
    return Account.objects.filter(user=share.user, public_key=public_key)


def address_at(public_key: Stored, chain_code: Stored, path: Sequence[int]) -> str | None:
    """Return the address at a path, or None if there is none.

    Compare it with a stored address before use, because a key can be imported again with another chain code.
    """
    try:
        return ethereum_address(bytes(public_key or b""), bytes(chain_code or b""), path)
    except ValueError:
        return None


def _shares_of(user: ApiUser) -> QuerySet[KeyShare]:
    return KeyShare.objects.filter(user=user, scheme="ecdsa", public_key__isnull=False)


def _by_address(public_keys: Iterable[Stored]) -> dict[str, bytes]:
    return {address_of(bytes(key)): bytes(key) for key in public_keys if key}


def _registered_addresses(user: ApiUser) -> list[str]:
    registered = Account.objects.filter(user=user).exclude(path=[])
    parents = list(registered.values_list("public_key", flat=True).distinct())
    shares = _shares_of(user).filter(_CAN_SIGN, public_key__in=parents)
    codes = {bytes(key or b""): code for key, code in shares.values_list("public_key", "chain_code")}
    return [
        account.address
        for account in registered.filter(public_key__in=codes).order_by("created_at", "id")[:MAX_LISTED]
        if address_at(account.public_key, codes[bytes(account.public_key)], account.path) == account.address
    ]


def _recorded_signer(user: ApiUser, address: str) -> Signer | None:
    try:
        return _signer(user, Account.objects.get(user=user, address=address))
    except Account.DoesNotExist:
        return None


def _signer(user: ApiUser, account: Account) -> Signer | None:
    try:
        share = share_of_user(user=user, key_id=PublicKey(bytes(account.public_key)), scheme="ecdsa")
    except ApiError as error:
        if error.err_type != "key_id_not_exists":
            raise
        return None
    is_derived = address_at(share.public_key, share.chain_code, account.path) == account.address
    return Signer(share, account.path, account.address) if is_derived else None


def _add_own_accounts(user: ApiUser, *, wanted: str) -> bool:
    """Add the missing rows of keys until one has the wanted address. Return whether all keys were searched in vain."""
    keys = _shares_of(user).exclude(state__in=_GONE).values_list("public_key", flat=True)
    if key := _by_address(keys.order_by("-created_at")[:NEWEST]).get(wanted):
        _claim(user, wanted, key, [])
        return False
    # EXCEPT is linear. An anti-join is quadratic while PostgreSQL's statistics don't know the added rows yet.
    known = Account.objects.filter(user=user, path=[]).values_list("public_key", flat=True)
    missing = list(keys.difference(known)[:MAX_ADDED])
    for start in range(0, len(missing), BATCH):
        batch = _by_address(missing[start : start + BATCH])
        _add(user, batch)
        if wanted in batch:
            _claim(user, wanted, batch[wanted], [])
            return False
    return len(missing) < MAX_ADDED


def _add(user: ApiUser, keys: Mapping[str, bytes]) -> None:
    # Sorted, because two concurrent inserts in different orders could deadlock.
    rows = [Account(user=user, address=address, public_key=keys[address]) for address in sorted(keys)]
    Account.objects.bulk_create(rows, ignore_conflicts=True)


def _claim(user: ApiUser, address: str, public_key: bytes, path: list[int]) -> Account:
    """Return the row of an address, which this adds if there is none.

    An imported key can be the child of another key. Their common address stays with the first while that can sign.
    """
    wanted = {"public_key": public_key, "path": path}
    account, _ = Account.objects.get_or_create(user=user, address=address, defaults=wanted)
    if bytes(account.public_key) != public_key:
        holder = _signer(user, account)
        if holder is None or holder.share.state in _GONE:
            Account.objects.filter(id=account.id, public_key=account.public_key).update(**wanted)
            account.refresh_from_db()
    return account
