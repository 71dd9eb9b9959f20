"""What becomes of a key's accounts and unmined payments when its owner or its holders change."""

from typing import Any

from keys.models import ApiUser, KeyShare
from transactions.ethereum import address_of
from vertex.errors import ApiError
from wallets.ethereum import accounts
from wallets.ethereum.payments.states import unmined
from wallets.models import Account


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
