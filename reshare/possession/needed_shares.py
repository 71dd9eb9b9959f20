"""The new shares on which a key depends, because their reshare has not completed and its old quorum is short."""

from collections import defaultdict
from collections.abc import Collection
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from django.db.models import Q

from audit.holdings import standing
from audit.models import Holding
from keys.models import KeyShare
from reshare.models import Reshare, ShareReport
from reshare.possession.messages import ShareState
from reshare.possession.old_quorum import old_quorums_now


class NeededShares(NamedTuple):
    """The quarantined or parked shares of one reshare. Nobody should destroy them or their rescue backups."""

    reshare_id: UUID
    old_gid: bytes
    new_gid: bytes
    since: datetime
    are_enough: bool  # whether those that are not known to be lost reach the new threshold


def needed_shares(old_gids: Collection[bytes] | None = None) -> list[NeededShares]:
    """Return the needed shares of the reshares of these generations, or of all. The number of queries is fixed."""
    missing = ShareReport.objects.filter(state=ShareState.MISSING)
    has_loss = (
        Q(gid__in=missing.values("gid"))
        | Q(gid__in=standing().exclude(lost_at=None).values("origin"))
        | Q(old_share__suspended=KeyShare.MISSING)
    )
    unused = standing().filter(kind=Holding.Kind.PARKED).values("gid")
    replaced = Reshare.objects.filter(completed_at__isnull=False, gid__isnull=False).values("gid")
    found = Reshare.objects.filter(has_loss, state__in=[*Reshare.OPEN, Reshare.State.ABORTED], new_gid__in=unused)
    found = found.exclude(gid__in=replaced)
    if old_gids is not None:
        found = found.filter(gid__in=old_gids)
    rows = found.select_related("identity", "old_share").defer("hellos", "old_share__sealed_share")
    quorums = old_quorums_now(list(rows.order_by("-created_at")))
    short = [quorum.row for quorum in quorums if quorum.is_short and quorum.has_accidents]
    holders = _holders([bytes(row.new_gid or b"") for row in short])
    needed = []
    for row in short:
        old, new = bytes(row.gid or b""), bytes(row.new_gid or b"")
        needed.append(NeededShares(row.id, old, new, row.created_at, len(holders[new]) >= row.new_threshold))
    return needed


def _holders(gids: Collection[bytes]) -> defaultdict[bytes, set[bytes]]:
    """Return the parties that still have their new share or a rescue backup of it, by generation."""
    reports = ShareReport.objects.filter(gid__in=gids, state=ShareState.MISSING)
    missing = {(bytes(gid), bytes(party)) for gid, party in reports.values_list("gid", "party")}
    found = defaultdict[bytes, set[bytes]](set)
    for holding in standing().filter(gid__in=gids, lost_at=None, stated_at=None):
        gid, party = bytes(holding.gid), bytes(holding.party)
        if holding.kind == Holding.Kind.BACKUP or (holding.kind == Holding.Kind.PARKED and (gid, party) not in missing):
            found[gid].add(party)
    return found
