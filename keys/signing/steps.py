"""The signal about the steps of signing requests, from which the app `wallets` makes the list of payments."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from django.dispatch import Signal

from audit.models import Decision
from keys.models import KeyShare
from keys.sessions.params import SigningItem
from vertex.errors import ApiError

step_taken = Signal()  # argument: `step`. A receiver runs in the signature's transaction, so it must lock nothing


@dataclass(frozen=True)
class SigningStep:
    """A step of the request with the parameters `item`. `outcome` is `released`, or as in `outcomes`."""

    share: KeyShare
    item: SigningItem
    outcome: str | None
    error: ApiError | None = None
    signature: Mapping[str, Any] | None = None  # as the API answers it
    signers: Sequence[bytes] = ()
    approvals: Sequence[Decision] = ()

    def report(self) -> None:
        """Send the signal, unless the item only holds the place of a request that was refused before its session."""
        if "permit" in self.item and "digest" in self.item:
            step_taken.send(None, step=self)
