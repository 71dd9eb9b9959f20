"""The evidence that an old holder had of the new shares when it decided to erase, as its DELETED receipt states it.

A stored receipt may lack this field of its body.
"""

from collections.abc import Collection
from typing import Any

import msgspec

from keys.receipts.signed import Receipt
from reshare.rule.types import Holder, HolderStatus

FIELD = "evidence"


class SeenHolder(msgspec.Struct, frozen=True):
    """A new holder's status, and whether the erasing vertex's operators had waived it."""

    status: HolderStatus
    waived: bool


class ErasureEvidence(msgspec.Struct, frozen=True):
    """The new holders by their party in hex. An erasure `after_completion` needs none, because they can sign."""

    after_completion: bool = False
    holders: dict[str, SeenHolder] = {}

    def about(self, new_parties: Collection[bytes]) -> dict[bytes, Holder]:
        """Return what was seen of each of these parties. One that is left out counts as silent."""
        seen = {party: self.holders.get(party.hex(), SeenHolder(HolderStatus.SILENT, False)) for party in new_parties}
        return {party: Holder(each.status, each.waived) for party, each in seen.items()}

    def as_field(self) -> dict[str, Any]:
        """Return the field for the body of DELETED."""
        return {FIELD: msgspec.to_builtins(self)}


def stated_by(deletion: Receipt) -> ErasureEvidence | None:
    """Return the evidence in a DELETED receipt, or None if it states nothing.

    A malformed statement counts as no evidence. It raises no error, because one party could then prevent every report.
    """
    if FIELD not in deletion.body:
        return None
    try:
        return msgspec.convert(deletion.body[FIELD], ErasureEvidence)
    except msgspec.ValidationError:
        return ErasureEvidence()
