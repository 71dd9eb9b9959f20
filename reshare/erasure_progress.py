"""The progress of a refresh after its call has ended. A refresh has its effect only once the old shares are erased."""

from collections.abc import Collection
from typing import Any
from uuid import UUID

from audit.models import Deletion
from keys.names import verified_names
from mpc.identity import encode_keygen_id
from reshare.models import Reshare

ERASING = (*Reshare.OPEN, Reshare.State.COMPLETE)  # the states in which an attempt awaits erasures


def erasures_of(key_ids: Collection[str]) -> dict[str, dict[str, Any]]:
    """Return the further fields of a refresh's answer, by the id of its new share. Make at most three queries."""
    rows = Reshare.objects.filter(new_share__in=list(map(UUID, key_ids))).only(
        "new_share", "rid", "state", "old_parties", "lost_at"
    )
    awaited = {row.attempt: set(row.old_parties) for row in rows if row.state in ERASING}
    erased = Deletion.objects.filter(attempt__in=list(awaited), state=Deletion.State.ERASED)
    for attempt, party in erased.values_list("attempt", "party"):
        awaited[attempt].discard(bytes(party).hex())
    parties = set[str]().union(*awaited.values())
    names = {party: encode_keygen_id(bytes.fromhex(party)) for party in parties} | verified_names(parties)
    return {
        str(row.new_share_id): {
            "rid": row.attempt,
            "reshare_state": row.state,
            "old_shares_erased": row.state == Reshare.State.CLEAN,
            "old_shares_lost": row.state == Reshare.State.COMPLETE and row.lost_at is not None,
            "awaited": sorted({names[party] for party in awaited.get(row.attempt, ())}),
        }
        for row in rows
    }
