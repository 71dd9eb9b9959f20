"""The end of an attempt whose last old or parked shares operators have written off as lost, stolen or refused.

The attempt's `state` stays `complete` or `aborted`, because it follows from receipts alone. `lost_at` marks this end.
"""

from collections import defaultdict
from collections.abc import Sequence, Set
from typing import NamedTuple

from audit import services as audit
from audit.holdings import standing
from audit.losses import lost_among, written_off_among
from audit.models import Deletion, Holding
from keys.models import Receipt
from keys.receipts import signed
from reshare import webhook_events
from reshare.engine import queries
from reshare.engine.snapshot import Snapshot
from reshare.models import Reshare
from reshare.orders.wake import wake_worker
from reshare.proofs.shares_left import deletions_of, parties_with_new_shares

_CHECKED, _WOKEN = 500, 100  # the most lost attempts that one sweep checks, and wakes


class Losses(NamedTuple):
    """An attempt's lost `parties`. `is_final` if old or parked shares remain, and all of them are written off."""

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
        return Losses(lost_among(new), bool(parked) and parked <= written_off_among(new))
    is_final = state == Reshare.State.COMPLETE and bool(unerased) and unerased <= written_off_among(old)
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
    for row in outdated_lost_attempts(gid):
        wake_worker(row)


def outdated_lost_attempts(gid: bytes | None) -> list[Reshare]:
    """Return attempts that have ended as lost and need an update. A `gid` limits them to one generation."""
    if not (rows := queries.lost_attempts(gid, _CHECKED)):
        return []
    gids = {row.gid for row in rows}
    holdings = defaultdict[bytes, list[Holding]](list)
    for holding in standing().filter(origin__in=gids | {row.new_gid for row in rows if row.new_gid}):
        holdings[bytes(holding.gid)].append(holding)
    erased = defaultdict[str | None, dict[bytes, bool]](dict)
    deletions = Deletion.objects.filter(attempt__in=[row.attempt for row in rows])
    for attempt, party, state in deletions.values_list("attempt", "party", "state"):
        erased[attempt][bytes(party)] = state == Deletion.State.ERASED
    receipts = defaultdict[bytes, list[signed.Receipt]](list)
    stored = Receipt.objects.filter(gid__in=gids, kind__in=(signed.DELETED, signed.FAILED, signed.STORED))
    for encoded in stored.values_list("encoded", flat=True):
        receipt = signed.parse_unverified(bytes(encoded))
        receipts[receipt.gid].append(receipt)
    outdated = []
    for row in rows:
        old, new, rid = (bytes(value or b"") for value in (row.gid, row.new_gid, row.rid))
        if row.state == Reshare.State.COMPLETE:
            is_current = _old_shares_are_lost(row, holdings[old], receipts[old], erased[row.attempt])
        else:
            is_current = _new_shares_are_lost(row, holdings[new] + holdings[rid], receipts[old])
        if not is_current:
            outdated.append(row)
    return outdated[:_WOKEN]


def _old_shares_are_lost(
    row: Reshare, holdings: Sequence[Holding], receipts: Sequence[signed.Receipt], erased: dict[bytes, bool]
) -> bool:
    """Return whether old shares remain, all are written off, and the deletion table (`erased`) shows each DELETED."""
    shares = (held for held in holdings if (held.key_id, held.kind) == (row.identity_id, Holding.Kind.SHARE))
    left = {bytes(held.party) for held in shares if not erased.get(bytes(held.party))}
    awaited = left | {party for party, is_erased in erased.items() if not is_erased}
    return (
        bool(left)
        and left <= written_off_among(holdings)
        and not deletions_of(bytes(row.gid or b""), awaited, receipts)
    )


def _new_shares_are_lost(row: Reshare, holdings: Sequence[Holding], receipts: Sequence[signed.Receipt]) -> bool:
    """Return whether parked shares remain, all are written off, and no receipt shows that one was never stored."""
    about = (held for held in holdings if held.kind != Holding.Kind.STOLEN)
    left = {bytes(held.party) for held in about if (held.key_id, held.origin) == (row.identity_id, row.gid)}
    return bool(left) and left <= parties_with_new_shares(bytes(row.rid or b""), written_off_among(holdings), receipts)
