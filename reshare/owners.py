"""What a change of a key's owner means for its reshares."""

from typing import Any

from django.db.models import QuerySet

from keys.models import ApiUser, KeyShare
from reshare.models import Reshare


def on_owner_changed(shares: QuerySet[KeyShare], owner: ApiUser, **_: Any) -> None:
    """Give the key's reshares to its new owner, who can then read them and gets their events."""
    Reshare.objects.filter(identity__in=shares.values("identity")).update(user=owner)
