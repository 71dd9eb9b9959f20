"""The share that a Transit key's name means, and that key as Vault describes one."""

from base64 import b64encode
from contextlib import suppress
from typing import Any

from django.db.models import Q, QuerySet
from vertex_input.characters import is_printable, plain_spaces

from keys.models import ApiUser, KeyShare
from keys.selectors import share_of_user
from keys.shares.permissions import require
from keys.validation.key_ids import PublicKey, parse_public_key
from keys.validation.name_forms import has_name
from transactions.effects import Unreadable
from transactions.solana.addresses import address_of, parse_address
from vertex.errors import ApiError

SCHEME = "ed25519"
VERSION = 1  # a reshare keeps the public key, so a key never gets another version
_GONE = (KeyShare.State.ERASED, KeyShare.State.DISCARDED)


def key_named(user: ApiUser, text: str) -> KeyShare:
    """Return the current share of the user's Ed25519 key with this public key (base58 or hex) or name. Raise ApiError.

    Text that has the form of a public key is never taken as a name, so no key can be named as another's address.
    """
    public_key = _public_key_in(text) or _public_key_named(user, text)
    try:
        return share_of_user(user=user, key_id=public_key, scheme=SCHEME)
    except ApiError as error:
        if error.err_type == "key_id_not_exists":
            raise _unknown() from error
        raise


def described(share: KeyShare, name: str) -> dict[str, Any]:
    """Return the member `data` of Vault's answer about a key. Raise ApiError if the key was not generated yet."""
    require(share, "derive")
    public_key = b64encode(bytes(share.public_key or b"")).decode()
    return {
        "name": name,
        "type": SCHEME,
        "supports_signing": _can_sign(share),
        **dict.fromkeys(("supports_encryption", "supports_decryption", "supports_derivation"), False),
        **dict.fromkeys(("derived", "exportable", "deletion_allowed", "allow_plaintext_backup"), False),
        "min_decryption_version": VERSION,
        "min_encryption_version": 0,
        "latest_version": VERSION,
        "keys": {str(VERSION): {"name": SCHEME, "public_key": public_key, "creation_time": share.created_at}},
    }


def _public_key_in(text: str) -> PublicKey | None:
    with suppress(Unreadable):
        return PublicKey(parse_address(text))
    return parse_public_key(text)


def _public_key_named(user: ApiUser, name: str) -> PublicKey:
    """Return the public key that has this name in any generation, and still has a share here."""
    name = plain_spaces(name)
    if not name or not is_printable(name):
        raise _unknown()
    shares = KeyShare.objects.filter(user=user, scheme=SCHEME)
    # The exact form comes first, so that a program keeps its key if another key has another form of that name.
    found = _kept(shares, Q(name=name)) or _kept(shares, has_name(shares, name))
    if not found:
        raise _unknown()
    if len(found) > 1:
        examples = " and ".join(sorted(map(address_of, found)))
        text = f"several keys have this name, such as {examples}: use a key's address instead, or rename the others"
        raise ApiError("bad_request_params", text)
    return PublicKey(found[0])


def _kept(shares: QuerySet[KeyShare], named: Q) -> list[bytes]:
    kept = shares.filter(public_key__in=shares.filter(named).values("public_key")).exclude(state__in=_GONE)
    return [bytes(public_key or b"") for public_key in kept.values_list("public_key", flat=True).distinct()[:2]]


def _unknown() -> ApiError:
    return ApiError("key_id_not_exists", "this API user has no Ed25519 key with this public key or name")


def _can_sign(share: KeyShare) -> bool:
    try:
        require(share, "sign", or_soon=share.predecessor_id is not None)
    except ApiError:
        return False
    return True
