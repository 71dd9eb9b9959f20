"""The status of each holder of a reshare's new quorum. The commit rule, the console and the API all use this one.

The first matching row applies:

| status | evidence |
| --- | --- |
| lost | this party's own unreadable share, a signed "missing" with no later proof, or a loss that operators recorded |
| proved | a proof that is at most `FRESH` old, unless it was seen expired or a later challenge has timed out |
| pair state missing | the same, from a holder that lacks a pair state |
| silent | anything else, including an unreachable keystore |

A proof's age runs from this party's own hello or challenge, because a relay can delay any message. Clocks can only
shorten evidence: a proof or waiver that is dated in the future has expired, and `expiry` keeps it expired.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import NotRequired, TypedDict

from audit.holdings import standing
from audit.losses import lost_among
from keys import clock
from keys.models import KeyShare
from keys.receipts.receipts import find
from keys.receipts.signed import STORED, Receipt
from mpc.identity import encode_keygen_id
from reshare.evidence.counting import counted_receipts
from reshare.models import Reshare, ShareReport
from reshare.possession.messages import ShareState
from reshare.possession.outages import current_outages
from reshare.rule.types import Holder, HolderStatus

FRESH = timedelta(minutes=2)
PATIENCE = timedelta(seconds=15)  # after this, a holder that hasn't answered a challenge counts as not responding
WAIVER_LIFE = timedelta(days=1)  # how long the operators' word stands in for a silent holder's proof


class Loss(StrEnum):
    """The evidence that a holder's share is lost."""

    MISSING = "missing"  # the holder says so
    UNPROVED = "unproved"  # it has withdrawn that, but has not proved its share since
    RECORDED = "recorded"  # by this vertex's operators


_REPORTED = (Loss.MISSING, Loss.UNPROVED)


class Waiver(TypedDict):
    """The operators' decision not to wait for a holder in this `status`. A waiver of silence names one outage."""

    status: str
    at: str
    vertex: NotRequired[str]
    outage: NotRequired[int]  # removed when the waiver expires


@dataclass(frozen=True)
class NewHolder:
    """A party of the new quorum, as one party of the reshare sees it."""

    party: bytes
    here: bool
    status: HolderStatus
    is_waived: bool
    loss: Loss | None
    proved_at: datetime | None
    asked_since: datetime | None  # the time of the oldest challenge that it hasn't answered
    is_silent: bool  # its vertex may be gone, even if a waiver or a reported loss explains its new share
    is_overdue: bool  # it has not answered a challenge in time
    needs_repair: bool  # it lacks a pair state, and a vote waits until operators waive that
    warning: ShareState | None  # why it couldn't sign at its last report, although it had its share

    @property
    def keygen_id(self) -> str:
        return encode_keygen_id(self.party)

    @property
    def evidence(self) -> Holder:
        """This holder as the commit rule sees it."""
        return Holder(self.status, self.is_waived)

    @property
    def is_unresponsive(self) -> bool:
        """Whether it is silent although it was asked."""
        return self.status == HolderStatus.SILENT and self.is_overdue

    @property
    def concern(self) -> HolderStatus:
        """The status that a waiver would cover. A missing pair state outlasts the proof that reported it."""
        is_unpaired = self.needs_repair and self.loss is None and not self.is_unresponsive
        return HolderStatus.UNPAIRED if is_unpaired else self.status

    @property
    def is_blocking(self) -> bool:
        """Whether a vote would wait for this holder even after a new challenge."""
        return not self.is_waived and (self.status == HolderStatus.LOST or self.is_unresponsive or self.needs_repair)


def new_holders(
    row: Reshare,
    receipts: Sequence[Receipt],
    now: datetime,
    *,
    own: HolderStatus | None = None,
    has_records: bool = True,
) -> list[NewHolder]:
    """Return the status of each new holder. `receipts` are those that count for the attempt.

    `own` is the result of a worker's check of this party's own share just now, which overrides older evidence.
    `has_records` is False if the caller knows that there is no report and no recorded loss, which saves two queries.
    """
    if row.new_gid is None:
        return []
    reports, recorded = dict[bytes, ShareReport](), set[bytes]()
    if has_records:
        reports = {bytes(report.party): report for report in ShareReport.objects.filter(gid=row.new_gid)}
        recorded = lost_among(list(standing().filter(origin__in=[row.gid, row.new_gid], gid=row.new_gid)))
    me = bytes(row.identity.public)
    if own is not None:
        reports[me] = _as_checked(reports.get(me) or ShareReport(), own, now)
    waived = _waived_statuses(row.waivers, now)
    return [
        _holder(row, party, reports.get(party) or ShareReport(), receipts, recorded, waived.get(party.hex()), now)
        for party in map(bytes.fromhex, row.new_parties)
    ]


def holders_now(row: Reshare) -> list[NewHolder]:
    """Return the status of each new holder from the database alone, so that `web` can call this."""
    signed = [receipt for _, receipt in find(bytes(row.rid))] if row.rid is not None else []
    return new_holders(row, counted_receipts(row, signed), clock.now())


def shares_left(holders: Sequence[NewHolder]) -> int:
    """Return how many new shares would count after a waiver, if the holders that respond prove theirs."""
    return sum(1 for holder in holders if holder.status != HolderStatus.LOST)


def is_fresh(proved_at: datetime, now: datetime) -> bool:
    return proved_at <= now <= proved_at + FRESH


def has_fresh_proof(row: Reshare, report: ShareReport, now: datetime) -> bool:
    """Return whether a holder's last proof counts, provided that it has signed STORED."""
    asked_since = report.asked_since
    if report.is_expired or (asked_since is not None and not asked_since <= now <= asked_since + PATIENCE):
        return False
    if report.proved_at is not None:
        return is_fresh(report.proved_at, now)
    return row.hello_at is not None and not row.hello_expired and is_fresh(row.hello_at, now)


def is_recent(waiver: Waiver, now: datetime) -> bool:
    waived_at = datetime.fromisoformat(waiver["at"])
    return waived_at <= now <= waived_at + WAIVER_LIFE


def _waived_statuses(waivers: Mapping[str, Waiver], now: datetime) -> dict[str, str]:
    """Return the status that is waived for each party (hex), without the waivers of silence that have ended."""
    vertices = {waiver["vertex"] for waiver in waivers.values() if "outage" in waiver}
    outages = current_outages(vertices) if vertices else {}
    return {
        party: waiver["status"]
        for party, waiver in waivers.items()
        if waiver["status"] != HolderStatus.SILENT
        or ("outage" in waiver and waiver["outage"] == outages[waiver["vertex"]] and is_recent(waiver, now))
    }


def _as_checked(report: ShareReport, own: HolderStatus, now: datetime) -> ShareReport:
    if own in (HolderStatus.PROVED, HolderStatus.UNPAIRED):
        state = ShareState.READY if report.is_missing else report.state
        return ShareReport(proved_at=now, state=state, is_unpaired=own == HolderStatus.UNPAIRED)
    if own == HolderStatus.LOST:
        return ShareReport(missing_at=now, state=ShareState.MISSING)
    report.asked_since = report.asked_since or now
    return report


def _holder(
    row: Reshare,
    party: bytes,
    report: ShareReport,
    receipts: Sequence[Receipt],
    recorded: Collection[bytes],
    waived: str | None,
    now: datetime,
) -> NewHolder:
    here = party == bytes(row.identity.public)
    has_stored = any((receipt.kind, receipt.party) == (STORED, party) for receipt in receipts)
    proved_at = report.proved_at or (row.hello_at if has_stored and report.missing_at is None else None)
    loss = Loss.RECORDED if party in recorded else _reported_loss(report)
    if (
        here
        and row.new_share is not None
        and (row.new_share.is_missing or row.new_share.state == KeyShare.State.DISCARDED)
    ):
        loss = Loss.MISSING

    if loss is not None:
        status = HolderStatus.LOST
    elif here and report.asked_since is not None:  # its own keystore has not answered
        status = HolderStatus.SILENT
    elif proved_at is not None and has_fresh_proof(row, report, now):
        status = HolderStatus.UNPAIRED if report.is_unpaired else HolderStatus.PROVED
    else:
        status = HolderStatus.SILENT

    has_timed_out = report.asked_since is not None and now > report.asked_since + PATIENCE
    has_reported = report.reported_at is not None and is_fresh(report.reported_at, now)
    is_silent = has_timed_out or status == HolderStatus.SILENT or (loss in _REPORTED and not has_reported)
    is_waived = waived == status  # it covers only what operators saw
    if is_waived and status == HolderStatus.SILENT:
        is_waived = has_timed_out and not here
    return NewHolder(
        party=party,
        here=here,
        status=status,
        is_waived=is_waived,
        loss=loss,
        proved_at=proved_at,
        asked_since=report.asked_since,
        is_silent=is_silent,
        is_overdue=has_timed_out,
        needs_repair=report.is_unpaired and waived != HolderStatus.UNPAIRED and row.state in Reshare.OPEN,
        warning=None if report.state in (ShareState.READY, ShareState.MISSING) else ShareState(report.state),
    )


def _reported_loss(report: ShareReport) -> Loss | None:
    if report.is_missing:
        return Loss.MISSING
    return Loss.UNPROVED if report.missing_at is not None and report.proved_at is None else None
