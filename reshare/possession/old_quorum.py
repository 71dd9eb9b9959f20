"""The known losses in a reshare's old quorum. The commit rule, the console and the API all use this one account.

An abort gives up the new shares and keeps the old ones, so it waits while the old quorum is *short*: fewer than t old
shares remain after the known losses. Nobody asks for proofs of old shares. Their holders report a loss by themselves.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Any

from audit.holdings import standing
from audit.losses import lost_among
from audit.models import Holding
from keys.models import KeyShare
from keys.receipts.receipts import find_by_gid, find_by_gids
from keys.receipts.signed import AUTOMATIC, CONFIRMED, DELETED, Receipt
from mpc.identity import encode_keygen_id
from reshare.evidence.counting import attempt_of
from reshare.models import Reshare, ShareReport
from reshare.possession.messages import ShareState
from reshare.possession.status import NewHolder
from reshare.rule.types import HolderStatus
from reshare.rule.view import is_short


class LossCause(StrEnum):
    """The evidence that an old share is gone."""

    MISSING = "missing"  # its holder can't read it
    RECORDED = "recorded"  # this vertex's operators have recorded its holder as lost
    ERASED = "erased"  # its holder has erased it in a reshare, or its user has deleted it


@dataclass(frozen=True)
class OldLoss:
    """An old share that is gone. `since` tells one report of a missing share from a later one."""

    party: bytes
    here: bool
    cause: LossCause
    since: datetime | None = None

    @property
    def keygen_id(self) -> str:
        return encode_keygen_id(self.party)

    def to_data(self) -> dict[str, Any]:
        """Return this loss for the API, and for the statement that operators approve."""
        since = self.since.isoformat() if self.since else None
        return {"keygen_id": self.keygen_id, "here": self.here, "cause": str(self.cause), "since": since}


@dataclass(frozen=True)
class OldQuorum:
    """The old quorum of one attempt, as one party sees it."""

    row: Reshare
    losses: list[OldLoss]

    @property
    def lost(self) -> frozenset[bytes]:
        return frozenset(loss.party for loss in self.losses)

    @property
    def left(self) -> int:
        """The number of old shares that may still exist."""
        return len(self.row.old_parties) - len(self.losses)

    @property
    def is_short(self) -> bool:
        return is_short(attempt_of(self.row), self.lost)

    def missed_among(self, holders: Iterable[NewHolder]) -> list[NewHolder]:
        """Return the old holders that haven't answered a challenge in time, if the quorum is short without them."""
        others = (holder for holder in holders if holder.is_overdue and not holder.here)
        silent = [each for each in others if each.party.hex() in self.row.old_parties and each.party not in self.lost]
        return silent if is_short(attempt_of(self.row), self.lost | {holder.party for holder in silent}) else []

    @property
    def has_accidents(self) -> bool:
        """Whether a share is lost, as opposed to erased on purpose."""
        return any(loss.cause != LossCause.ERASED for loss in self.losses)

    @property
    def holds_abort(self) -> bool:
        """Whether these losses keep this party from voting to abort."""
        return (self.is_short or any(loss.here for loss in self.losses)) and not self.is_overridden

    @property
    def is_overridden(self) -> bool:
        """Whether operators have accepted that the key may be lost, and no loss has become known since."""
        accepted = self.row.accepted_losses
        return accepted is not None and all(loss.to_data() in accepted for loss in self.losses)


def old_quorum(row: Reshare, signed: Iterable[Receipt], *, own: HolderStatus | None = None) -> OldQuorum:
    """Return the old quorum of an attempt. `signed` are the stored receipts about the old generation.

    `own` is the result of a worker's check of this party's old share just now, which overrides older evidence.
    """
    reports = ShareReport.objects.filter(gid=row.gid, state=ShareState.MISSING)
    return _old_quorum(row, signed, reports, standing().filter(origin=row.gid), own)


def _old_quorum(
    row: Reshare,
    signed: Iterable[Receipt],
    reports: Iterable[ShareReport],
    holdings: Iterable[Holding],
    own: HolderStatus | None = None,
) -> OldQuorum:
    me, share = bytes(row.identity.public), row.old_share
    erased = {receipt.party for receipt in signed if receipt.gid == row.gid and _shows_erasure(receipt)}
    missing = {bytes(report.party): report.missing_at for report in reports}
    if share is not None and share.state in (KeyShare.State.SUPERSEDED, KeyShare.State.ERASED):
        erased.add(me)
    if own == HolderStatus.PROVED:
        missing.pop(me, None)
    elif own == HolderStatus.LOST or (share is not None and share.is_missing):
        missing.setdefault(me, None)
    recorded = _recorded_as_lost(row, holdings)

    losses = []
    for party in map(bytes.fromhex, row.old_parties):
        if party in erased:
            losses.append(OldLoss(party, party == me, LossCause.ERASED))
        elif party in missing:
            losses.append(OldLoss(party, party == me, LossCause.MISSING, missing[party]))
        elif party in recorded and party != me:
            losses.append(OldLoss(party, False, LossCause.RECORDED))
    return OldQuorum(row, losses)


def old_quorum_now(row: Reshare) -> OldQuorum:
    """Return the old quorum of an attempt from the database alone, so that `web` can call this."""
    if row.gid is None:
        return OldQuorum(row, [])
    stored = find_by_gid(bytes(row.gid), list(map(bytes.fromhex, row.old_parties)))
    return old_quorum(row, (receipt for _, receipt in stored))


def old_quorums_now(rows: Sequence[Reshare]) -> list[OldQuorum]:
    """Return `old_quorum_now` of each attempt in three queries. Load the rows with `identity` and `old_share`."""
    if not rows:
        return []
    gids = [bytes(row.gid or b"") for row in rows]
    reports, holdings = defaultdict(list), defaultdict(list)
    for report in ShareReport.objects.filter(gid__in=gids, state=ShareState.MISSING):
        reports[bytes(report.gid)].append(report)
    for holding in standing().filter(origin__in=gids):
        holdings[bytes(holding.origin)].append(holding)
    return [
        _old_quorum(row, signed, reports[gid], holdings[gid])
        for row, gid, signed in zip(rows, gids, find_by_gids(gids), strict=True)
    ]


def _shows_erasure(receipt: Receipt) -> bool:
    """Return whether a receipt shows that its signer has no old share. Only such a party confirms automatically."""
    return receipt.kind == DELETED or (receipt.kind == CONFIRMED and receipt.body.get(AUTOMATIC) is True)


def _recorded_as_lost(row: Reshare, of_origin: Iterable[Holding]) -> set[bytes]:
    """Return the parties that are recorded as lost. A vertex that is lost with its new share has no old one either."""
    holdings = [holding for holding in of_origin if holding.gid in (row.gid, row.new_gid)]
    old = [holding for holding in holdings if holding.gid == row.gid]
    restored = {bytes(holding.party) for holding in old if holding.kind == "restored" and holding.lost_at is None}
    return lost_among(old) | (lost_among([holding for holding in holdings if holding not in old]) - restored)
