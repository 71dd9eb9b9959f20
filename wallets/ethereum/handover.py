"""What becomes of a key's accounts and unmined payments when its owner or its holders change."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any
from uuid import UUID

from audit.names import uuids_in
from audit.risks import Risk, caution
from keys.models import ApiUser, KeyShare
from mpc.identity import encode_keygen_id
from reshare.models import MovedKey
from transactions.ethereum import address_of
from vertex.errors import ApiError
from wallets.ethereum import accounts
from wallets.ethereum.payments.states import Status, how_holders_replace, unmined
from wallets.models import Account

_LISTED = 5  # payments that get a warning each


class RegisteredAccounts:
    """The accounts that a move passes on (`peers.plans.accounts.AccountBook`)."""

    def paths_of(self, shares: Collection[KeyShare]) -> dict[UUID, list[list[int]]]:
        of_keys = Account.objects.filter(
            user__in={share.user_id for share in shares}, public_key__in=[share.public_key for share in shares]
        )
        paths = defaultdict[tuple[UUID, bytes], list[list[int]]](list)
        for account in of_keys.exclude(path=[]).order_by("created_at", "id"):
            paths[account.user_id, bytes(account.public_key)].append(account.path)
        ecdsa = (share for share in shares if share.scheme == "ecdsa")
        return {share.id: paths[share.user_id, bytes(share.public_key or b"")] for share in ecdsa}

    def add(self, share_id: UUID, paths: Iterable[Sequence[int]]) -> None:
        share = KeyShare.objects.select_related("user").defer("sealed_share").get(id=share_id)
        if share.scheme == "ecdsa":
            accounts.register_all(share.user, share, paths)


def unmined_in_moves(statements: Mapping[str, Mapping[str, Any]]) -> dict[str, list[Risk]]:
    """Return the warnings about the unmined payments of the keys that this vertex leaves, by the id of each move."""
    if not (waiting := unmined()):
        return {}
    senders = Account.objects.filter(address__in={status.versions.first.sender for status in waiting})
    keys = {(user, address): bytes(key) for user, address, key in senders.values_list("user", "address", "public_key")}
    move_ids = list(map(UUID, uuids_in(statements)))
    moved = MovedKey.objects.filter(move__in=move_ids, refused="", share__public_key__in=set(keys.values()))
    columns = ("move", "share__user", "share__public_key", "share__identity__public", "facts__new__parties")
    left = defaultdict[str, list[Status]](list)
    for move_id, user_id, public_key, party, staying in moved.values_list(*columns):
        if encode_keygen_id(bytes(party)) not in staying:
            left[str(move_id)] += [
                status
                for status in waiting
                if (first := status.versions.first).user_id == user_id
                and keys.get((user_id, first.sender)) == bytes(public_key)
            ]
    return {move_id: _warnings(payments) for move_id, payments in left.items()}


def _warnings(payments: Sequence[Status]) -> list[Risk]:
    risks = [
        caution(
            f"Your payment with nonce {status.versions.first.nonce} of {status.versions.first.sender} isn't mined yet. "
            "After leaving you can't speed it up or cancel it, and it can hold up the new holders' payments.",
            "Wait for it, or cancel it first. To replace it later, a holder must "
            f"{how_holders_replace(status.versions)}.",
        )
        for status in payments[:_LISTED]
    ]
    if len(payments) > _LISTED:
        risks.append(caution(f"{len(payments)} of your payments aren't mined yet.", "See “Unmined payments”."))
    return risks


def on_owner_changed(share: KeyShare, former: ApiUser, owner: ApiUser, **_: Any) -> None:
    """Register the key's accounts for its new owner. Refuse while one has a payment that nobody could then replace."""
    if share.scheme != "ecdsa":
        return
    public_key = bytes(share.public_key or b"")
    paths = dict(Account.objects.filter(user=former, public_key=public_key).values_list("address", "path"))
    waiting = (status.versions.first for status in unmined({address_of(public_key), *paths}))
    if payment := next((first for first in waiting if first.user_id == former.id), None):
        text = f"the payment with nonce {payment.nonce} of {payment.sender} isn't mined yet"
        raise ApiError("reshare_conflict", f"{text}. Wait for it or cancel it, and try again")
    accounts.register_all(owner, share, filter(None, paths.values()))
