"""The state of a reshare's old quorum. The commit rule, the console and the API all use this one account.

Giving up the new shares needs t *proved* old holders, or the operators' override. The known losses decide no step. They
raise alarms, and permit a rescue once the quorum is *short*: fewer than t old shares remain after them.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any, NotRequired, TypedDict

from keys import clock
from keys.receipts.receipts import find_by_gids
from keys.receipts.signed import Receipt
from reshare.evidence import queries
from reshare.models import Reshare
from reshare.possession.outages import outages_of
from reshare.possession.quorums import Quorum
from reshare.possession.reading import read_once
from reshare.possession.status import Loss, Records, ShareCheck, ShareHolder, holders_of, is_recent
from reshare.rule.types import HolderStatus

SILENT = str(HolderStatus.SILENT)


class Doubt(TypedDict):
    """An old holder that an override names. `cause` is a `Loss` or `SILENT`, and `since` tells it from a later one."""

    keygen_id: str
    here: bool
    cause: str
    since: str | None
    outages: NotRequired[dict[str, int]]  # of a silent holder's vertex


@dataclass(frozen=True)
class OldQuorum:
    """The old quorum of one attempt, as one party sees it."""

    quorum: Quorum
    holders: list[ShareHolder]
    now: datetime

    @property
    def row(self) -> Reshare:
        return self.quorum.row

    @property
    def proved(self) -> frozenset[bytes]:
        return frozenset(holder.party for holder in self.holders if holder.evidence.passes)

    @property
    def losses(self) -> list[ShareHolder]:
        return [holder for holder in self.holders if holder.loss is not None]

    @property
    def lost(self) -> frozenset[bytes]:
        return frozenset(holder.party for holder in self.losses)

    @property
    def left(self) -> int:
        """The number of old shares that may still exist."""
        return len(self.row.old_parties) - len(self.losses)

    @property
    def is_short(self) -> bool:
        return self.left < (self.row.old_threshold or 0)

    @property
    def has_accidents(self) -> bool:
        """Whether a share is lost, as opposed to erased on purpose."""
        return any(holder.loss != Loss.ERASED for holder in self.losses)

    @property
    def holds_abort(self) -> bool:
        """Whether the known losses keep this party from voting to abort, whoever answers."""
        return (self.is_short or any(holder.here for holder in self.losses)) and not self.is_overridden

    @property
    def awaited(self) -> list[ShareHolder]:
        """The holders that have not answered in time, if a step waits for them because the others are too few."""
        is_short = self.left - len(self._unresponsive) < (self.row.old_threshold or 0)
        return self._unresponsive if is_short and not self.is_overridden else []

    @property
    def _unresponsive(self) -> list[ShareHolder]:
        return [holder for holder in self.holders if holder.is_unresponsive and not holder.here]

    @property
    def doubted(self) -> list[ShareHolder]:
        """The holders that an override must name. Operators can't vouch for their own unreachable keystore."""
        return [holder for holder in self.holders if holder.loss is not None or holder in self._unresponsive]

    def doubt_about(self, holder: ShareHolder) -> Doubt:
        """Describe a holder for an override: by its loss, or else as silent.

        A response ends only a silence. Otherwise a holder could keep the override from ever applying.
        """
        doubt = Doubt(**loss_data(holder))  # type: ignore[typeddict-item]
        if holder.loss is None:
            doubt["outages"] = outages_of(self.quorum.gid, holder.party)
        return doubt

    @cached_property
    def is_overridden(self) -> bool:
        """Whether an override is in force: it is recent, none of its holders has changed, and no other is in doubt."""
        if self.row.override is None or not is_recent(self.row.override["at"], self.now):
            return False
        named = {doubt["keygen_id"]: doubt for doubt in self.row.override["holders"]}
        return all(
            self.doubt_about(holder) == named[holder.keygen_id]
            if holder.keygen_id in named
            else holder not in self.doubted
            for holder in self.holders
        )

    def permits_override(self, proved: Collection[bytes]) -> bool:
        """Return whether a step may rely on the override, because every holder in no doubt is among the `proved`."""
        return self.is_overridden and all(holder.party in proved or holder in self.doubted for holder in self.holders)


def loss_data(holder: ShareHolder) -> dict[str, Any]:
    """Return an old holder's loss for the API, and for the statement that operators approve."""
    since = holder.lost_since.isoformat() if holder.lost_since else None
    return {"keygen_id": holder.keygen_id, "here": holder.here, "cause": str(holder.loss or SILENT), "since": since}


def old_quorum(
    quorum: Quorum, signed: Sequence[Receipt], records: Records, now: datetime, checks: Mapping[bytes, ShareCheck]
) -> OldQuorum:
    """Return the old quorum of an attempt. The arguments are those of `holders_of`."""
    return OldQuorum(quorum, holders_of(quorum, signed, records, now, checks), now)


def records_of_old(gids: Collection[bytes], *, has_losses: bool = True) -> dict[bytes, Records]:
    """Return the records about these generations and their attempts. Holdings only matter after a recorded loss."""
    reports, holdings = defaultdict(list), defaultdict(list)
    for report in queries.reports_about(gids):
        reports[bytes(report.gid)].append(report)
    for holding in queries.standing_holdings(gids) if has_losses else ():
        holdings[bytes(holding.origin)].append(holding)
    return {gid: Records(reports[gid], holdings[gid]) for gid in gids}


def unknown_old_quorum(row: Reshare) -> OldQuorum:
    """Return an old quorum without any news about its holders, for an attempt in which they don't matter."""
    return OldQuorum(Quorum(row, is_old=True, occasions=frozenset()), [], row.created_at)


@read_once
def old_quorum_now(row: Reshare) -> OldQuorum:
    """Return the old quorum of an attempt from the database alone, so that `web` can call this."""
    return unknown_old_quorum(row) if row.gid is None else old_quorums_now([row])[0]


def old_quorums_now(rows: Sequence[Reshare]) -> list[OldQuorum]:
    """Return `old_quorum_now` of each attempt in four queries. Load the rows with `identity` and `old_share`."""
    if not rows:
        return []
    gids = [bytes(row.gid or b"") for row in rows]
    records, now = records_of_old(gids), clock.now()
    return [
        old_quorum(Quorum.of(row, now, is_old=True), signed, records[gid], now, {})
        for row, gid, signed in zip(rows, gids, find_by_gids(gids), strict=True)
    ]
