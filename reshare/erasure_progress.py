"""The progress of a refresh after its call has ended. A refresh has its effect only once the old shares are erased."""

from collections.abc import Collection
from typing import Any
from uuid import UUID

from keys.names import verified_names
from reshare.history.selectors import ReshareAccount, accounts_of
from reshare.models import Reshare
from reshare.proofs.conduct import OldShare

ERASING = (*Reshare.OPEN, Reshare.State.COMPLETE)  # the states in which an attempt awaits erasures


def erasures_of(key_ids: Collection[str]) -> dict[str, dict[str, Any]]:
    """Return the further fields of a refresh's answer, by the id of its new share. Make a fixed number of queries."""
    rows = Reshare.objects.filter(new_share__in=list(map(UUID, key_ids))).select_related("identity").defer("hellos")
    found = [(account.reshare, _awaited(account)) for account in accounts_of(list(rows), with_new_shares=False)]
    names = verified_names({party for _, awaited in found for party in awaited})
    return {
        str(row.new_share_id): {
            "rid": row.attempt,
            "reshare_state": row.state,
            "old_shares_erased": row.state == Reshare.State.CLEAN and not awaited,
            "old_shares_lost": row.state == Reshare.State.COMPLETE and row.lost_at is not None,
            "awaited": sorted({names.get(party, party) for party in awaited}),
        }
        for row, awaited in found
    }


def _awaited(account: ReshareAccount) -> list[str]:
    """Return the holders whose old share may still exist. A receipt may be about a restored copy, or may be forged."""
    if account.reshare.state not in (*ERASING, Reshare.State.CLEAN):
        return []
    return [party.keygen_id for party in account.old_holders if party.old_share != OldShare.ERASED]
