"""The search for keys by their own addresses, which the database can't compute.

`listen` stores the addresses of new shares, whichever release or restore has made them. A search computes the rest.
"""

from datetime import timedelta
from typing import Any

from django.conf import settings
from django.db.models import QuerySet
from django.db.models.functions import Coalesce, Now

from keys.models import KeyAddress, KeyShare
from keys.shares.wallet_facts import wallet_facts

BATCH = 200  # shares whose addresses one sweep stores
COMPUTED = 500  # maximum number of shares whose addresses one search computes
SETTLED = timedelta(minutes=5)  # after this time, no open transaction can add an earlier share


def store_addresses() -> bool:
    """Store the addresses of the next shares. Return whether more may be left."""
    shares: list[Any] = []
    for part in _not_stored():
        shares += part.filter(changed__lt=Now() - SETTLED).order_by("changed", "id")[: BATCH - len(shares)]
    rows = {
        address: KeyAddress(
            address=address,
            network=settings.VERTEX_BITCOIN_NETWORK,
            public_key=share.public_key or b"",
            share_id=share.id,
            changed_at=share.changed,
        )
        for share in shares
        for address in _addresses_of(share) or [""]
    }
    KeyAddress.objects.bulk_create(
        [rows[address] for address in sorted(rows)],  # sorted, so that two sweeps can't deadlock
        update_conflicts=True,
        unique_fields=["address", "network"],
        update_fields=["share_id", "changed_at"],
    )
    return len(shares) == BATCH


def keys_by_address(start: str) -> dict[str, bytes]:
    """Return the addresses that begin with this text in any case, each in lower case and with its public key."""
    start = start.lower()
    stored = KeyAddress.objects.filter(address__startswith=start).order_by("address")
    found = {address: bytes(public) for address, public in stored.values_list("address", "public_key")[:COMPUTED]}
    if start in found:
        return found
    for part in _not_stored():
        for share in part.order_by("-changed", "-id")[:COMPUTED]:
            found |= {address: bytes(share.public_key) for address in _addresses_of(share) if address.startswith(start)}
    return found


def _not_stored() -> list[QuerySet[Any]]:
    """Return the shares after the last stored one, as consecutive ranges of the index `share_by_change`."""
    shares: QuerySet[Any] = KeyShare.objects.annotate(changed=Coalesce("activated_at", "quarantined_at"))
    shares = shares.defer("sealed_share")
    last = KeyAddress.objects.filter(network=settings.VERTEX_BITCOIN_NETWORK).order_by("changed_at", "share_id").last()
    if last is None:
        return [shares]
    return [shares.filter(changed=last.changed_at, id__gt=last.share_id), shares.filter(changed__gt=last.changed_at)]


def _addresses_of(share: KeyShare) -> list[str]:
    return [address.lower() for address in wallet_facts(share)["addresses"].values()] if share.public_key else []
