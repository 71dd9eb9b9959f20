"""The end of an attempt whose last old or parked shares operators have recorded as lost.

The attempt's `state` stays `complete` or `aborted`, because it follows from receipts alone. `lost_at` marks this end.
"""

from collections.abc import Set
from typing import NamedTuple

from audit import services as audit
from audit.holdings import standing
from audit.losses import lost_among
from audit.models import Holding
from reshare import webhook_events
from reshare.engine import queries
from reshare.engine.snapshot import Snapshot
from reshare.models import Reshare
from reshare.orders.wake import wake_worker


class Losses(NamedTuple):
    """An attempt's lost `parties`. `is_final` if old or parked shares remain, and all of them are lost."""

    parties: Set[bytes] = frozenset()
    is_final: bool = False


def losses_of(row: Reshare, state: Reshare.State, unerased: Set[bytes], snapshot: Snapshot) -> Losses:
    """Return the losses of an attempt that has reached `state`. `unerased` are the old parties without a DELETED."""
    if not snapshot.has_losses:
        return Losses()
    rows = list(standing().filter(origin__in=[row.gid, row.new_gid]))
    old = [other for other in rows if other.gid == row.gid]
    new = [other for other in rows if other.gid == (row.new_gid or row.rid)]
    if state == Reshare.State.ABORTED:
        parked = {
            bytes(holding.party)
            for holding in new
            if (holding.key_id, holding.kind) == (row.identity_id, Holding.Kind.PARKED)
        }
        return Losses(lost_among(new), bool(parked) and parked <= lost_among(new))
    is_final = state == Reshare.State.COMPLETE and bool(unerased) and unerased <= lost_among(old)
    # A party that has erased a restored copy is back, although its original stays lost.
    return Losses((lost_among(old) & unerased) | lost_among(new), is_final and not snapshot.view.old_key)


def report_change(row: Reshare, state: Reshare.State, *, is_lost: bool) -> None:
    """Record and announce that an attempt has reached this end, or has left it again."""
    webhook_events.loss_changed(row, state, is_lost=is_lost)
    if is_lost:
        audit.record(action="reshare.lost", actor="system", subject=str(row.id), data={"rid": row.attempt})
    else:
        audit.record(action="reshare.found", actor="system", subject=str(row.id), data={"rid": row.attempt})


def wake_lost(gid: bytes | None = None) -> None:
    """Have workers update the lost attempts that the ledger or a receipt has outdated, of one generation or of all.

    Nothing polls them, because they have ended. So `listen` calls this periodically, in case a task is lost.
    """
    for row in queries.outdated_lost_attempts(gid):
        wake_worker(row)
