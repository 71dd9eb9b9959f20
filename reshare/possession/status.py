"""The status of each holder of a reshare's old or new quorum. The commit rule, the console and the API all use it.

The first matching row applies:

| status | evidence |
| --- | --- |
| lost | an unreadable share on this vertex, a signed "missing", an erasure, or a loss that operators recorded |
| proved | a proof that is newer than all occasions (`quorums`) and at most `FRESH` old |
| pair state missing | the same, from a holder that lacks a pair state |
| silent | anything else, including an unreachable keystore |

A proof's age runs from this party's own hello or challenge, because a relay can delay any message. It stops counting
once a later challenge has timed out. Clocks can only shorten evidence: a proof or waiver that is dated in the future
has expired, and `expiry` keeps it expired.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from copy import copy
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from types import MappingProxyType
from typing import NamedTuple, NotRequired, TypedDict

from audit.losses import lost_among
from audit.models import Holding
from keys import clock
from keys.models import KeyShare
from keys.receipts.receipts import find
from keys.receipts.signed import AUTOMATIC, CONFIRMED, DELETED, STORED, Receipt
from mpc.identity import encode_keygen_id
from reshare.evidence import queries
from reshare.evidence.counting import counted_receipts
from reshare.models import Reshare, ShareReport
from reshare.possession.messages import ShareState
from reshare.possession.outages import current_outages
from reshare.possession.quorums import Quorum
from reshare.possession.reading import read_once
from reshare.rule.types import Holder, HolderStatus

FRESH = timedelta(minutes=2)
PATIENCE = timedelta(seconds=15)  # after this, a holder that hasn't answered a challenge counts as not responding
WAIVER_LIFE = timedelta(days=1)  # how long the operators' word stands in for a silent holder's proof
_WARNINGS = (ShareState.STOPPED, ShareState.SUSPENDED, ShareState.RULES_NOT_ATTACHED)


class Loss(StrEnum):
    """The evidence that a holder's share is gone."""

    MISSING = "missing"  # the holder says so
    UNPROVED = "unproved"  # a new holder has withdrawn that, but has not proved its share since
    RECORDED = "recorded"  # by this vertex's operators
    ERASED = "erased"  # an old holder has erased it in a reshare, or its user has deleted it


class Waiver(TypedDict):
    """The operators' decision not to wait for a holder in this `status`. A waiver of silence names one outage."""

    status: str
    at: str
    vertex: NotRequired[str]
    outage: NotRequired[int]  # removed when the waiver expires


class ShareCheck(NamedTuple):
    """The result of reading a share on this vertex back just now. It overrides older evidence."""

    share: KeyShare | None
    status: HolderStatus


class Records(NamedTuple):
    """The stored reports about one generation, and the holdings that show which holders are recorded as lost."""

    reports: Sequence[ShareReport] = ()
    holdings: Sequence[Holding] = ()


@dataclass(frozen=True)
class ShareHolder:
    """A party of the old or new quorum, as one party of the reshare sees it."""

    party: bytes
    here: bool
    status: HolderStatus
    is_waived: bool
    loss: Loss | None
    lost_since: datetime | None  # tells one loss from a later one
    proved_at: datetime | None
    asked_since: datetime | None  # the time of the oldest challenge that it hasn't answered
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
    def would_prove(self) -> bool:
        """Whether a new challenge is likely to bring a proof, because it has answered all earlier ones."""
        return not self.here and self.asked_since is None and self.loss in (None, Loss.UNPROVED)

    @property
    def concern(self) -> HolderStatus:
        """The status that a waiver would cover. A missing pair state outlasts the proof that reported it."""
        is_unpaired = self.needs_repair and self.loss is None and not self.is_unresponsive
        return HolderStatus.UNPAIRED if is_unpaired else self.status

    @property
    def is_blocking(self) -> bool:
        """Whether a vote would wait for this holder even after a new challenge."""
        return not self.is_waived and (self.status == HolderStatus.LOST or self.is_unresponsive or self.needs_repair)


def holders_of(
    quorum: Quorum,
    receipts: Sequence[Receipt],
    records: Records,
    now: datetime,
    checks: Mapping[bytes, ShareCheck] = MappingProxyType({}),
) -> list[ShareHolder]:
    """Return the status of each holder. `receipts` are stored ones about the old generation, and `checks` by party."""
    row, reports = quorum.row, {bytes(report.party): report for report in records.reports}
    for party, check in checks.items():
        reports[party] = _as_checked(reports.get(party) or ShareReport(), check.status, quorum, now)
    recorded = _recorded_losses(quorum, records.holdings)
    erased, stored, waived = set[bytes](), set[bytes](), dict[str, str]()
    if quorum.is_old:
        erased = {receipt.party for receipt in receipts if receipt.gid == row.gid and _shows_erasure(receipt)}
    else:
        stored = {receipt.party for receipt in counted_receipts(row, receipts) if receipt.kind == STORED}
        waived = _waived_statuses(row.waivers, now)
    holders = []
    for party in quorum.parties:
        report = reports.get(party) or ShareReport()
        loss = _loss_of(quorum, party, report, erased, recorded, now, is_checked=party in checks)
        if party in stored and party == bytes(row.identity.public) and row.new_share_id is None:
            loss = Loss.MISSING  # it has stored that share at its earlier vertex, and was restored from a backup
        since = {Loss.MISSING: report.missing_at, Loss.RECORDED: recorded.get(party)}.get(loss) if loss else None
        proved_at = report.proved_at or (row.hello_at if party in stored and report.missing_at is None else None)
        holders.append(_holder(quorum, party, report, loss, since, proved_at, waived.get(party.hex()), now))
    return holders


def records_of_new(row: Reshare, *, has_losses: bool = True) -> Records:
    """Return the records about an attempt's new generation. Holdings only matter after a recorded loss."""
    gid = bytes(row.new_gid or b"")
    holdings = queries.standing_holdings([bytes(row.gid or b""), gid]) if has_losses else []
    return Records(queries.reports_about([gid]), [holding for holding in holdings if holding.gid == gid])


@read_once
def holders_now(row: Reshare) -> list[ShareHolder]:
    """Return the status of each new holder from the database alone, so that `web` can call this."""
    if row.new_gid is None:
        return []
    signed, records = [receipt for _, receipt in find(bytes(row.rid or b""))], records_of_new(row)
    now = clock.now()
    return holders_of(Quorum.of(row, now, is_old=False), signed, records, now)


def shares_left(holders: Sequence[ShareHolder]) -> int:
    """Return how many shares would count after a waiver, if the holders that respond prove theirs."""
    return sum(1 for holder in holders if holder.status != HolderStatus.LOST)


def is_fresh(proved_at: datetime, now: datetime) -> bool:
    return proved_at <= now <= proved_at + FRESH


def has_fresh_proof(row: Reshare, report: ShareReport, now: datetime) -> bool:
    """Return whether a holder's last proof is recent enough. Without an answer, that is a new holder's STORED."""
    asked_since = report.asked_since
    if report.is_expired or (asked_since is not None and not asked_since <= now <= asked_since + PATIENCE):
        return False
    if report.proved_at is not None:
        return is_fresh(report.proved_at, now)
    return row.hello_at is not None and not row.hello_expired and is_fresh(row.hello_at, now)


def is_recent(decided_at: str, now: datetime) -> bool:
    """Return whether a waiver or an override with this time is young enough to count."""
    since = datetime.fromisoformat(decided_at)
    return since <= now <= since + WAIVER_LIFE


def _waived_statuses(waivers: Mapping[str, Waiver], now: datetime) -> dict[str, str]:
    """Return the status that is waived for each party (hex), without the waivers of silence that have ended."""
    vertices = {waiver["vertex"] for waiver in waivers.values() if "outage" in waiver}
    outages = current_outages(vertices) if vertices else {}
    return {
        party: waiver["status"]
        for party, waiver in waivers.items()
        if waiver["status"] != HolderStatus.SILENT
        or ("outage" in waiver and waiver["outage"] == outages[waiver["vertex"]] and is_recent(waiver["at"], now))
    }


def _as_checked(report: ShareReport, status: HolderStatus, quorum: Quorum, now: datetime) -> ShareReport:
    if status in (HolderStatus.PROVED, HolderStatus.UNPAIRED):
        state, is_unpaired = ShareState.READY if report.is_missing else report.state, status == HolderStatus.UNPAIRED
        return ShareReport(proved_at=now, occasions=sorted(quorum.occasions), state=state, is_unpaired=is_unpaired)
    if status == HolderStatus.LOST:
        return ShareReport(missing_at=report.missing_at if report.is_missing else now, state=ShareState.MISSING)
    asked = copy(report)
    asked.asked_since = report.asked_since or now
    return asked


def _shows_erasure(receipt: Receipt) -> bool:
    """Return whether a receipt shows that its signer has no old share. Only such a party confirms automatically."""
    return receipt.kind == DELETED or (receipt.kind == CONFIRMED and receipt.body.get(AUTOMATIC) is True)


def _recorded_losses(quorum: Quorum, holdings: Iterable[Holding]) -> dict[bytes, datetime]:
    """Return since when parties are recorded as lost. A vertex that is lost with its new share has no old one."""
    row = quorum.row
    about = [holding for holding in holdings if holding.gid in (quorum.gid, row.new_gid)]
    own = [holding for holding in about if holding.gid == quorum.gid]
    lost = lost_among(own)
    if quorum.is_old:
        restored = {bytes(holding.party) for holding in own if holding.kind == "restored" and holding.lost_at is None}
        lost |= lost_among([holding for holding in about if holding not in own]) - restored
        lost.discard(bytes(row.identity.public))
    times = sorted((holding.lost_at, bytes(holding.party)) for holding in about if holding.lost_at is not None)
    return {party: lost_at for lost_at, party in times if party in lost}


def _loss_of(
    quorum: Quorum,
    party: bytes,
    report: ShareReport,
    erased: Collection[bytes],
    recorded: Collection[bytes],
    now: datetime,
    *,
    is_checked: bool,
) -> Loss | None:
    row = quorum.row
    own = (row.old_share if quorum.is_old else row.new_share) if party == bytes(row.identity.public) else None
    if quorum.is_old:
        is_given_up = own is not None and own.state in (KeyShare.State.SUPERSEDED, KeyShare.State.ERASED)
        if is_given_up or party in erased or report.state == ShareState.ERASED:
            return Loss.ERASED
        if report.is_missing or (own is not None and own.is_missing and not is_checked):
            return Loss.MISSING
        return Loss.RECORDED if party in recorded else None
    if own is not None and (own.is_missing or own.state == KeyShare.State.DISCARDED):
        return Loss.MISSING
    if party in recorded:
        return Loss.RECORDED
    if report.is_missing:
        return Loss.MISSING
    # Only a proof ends a withdrawn loss. A party that can't get one takes it for silence, which operators can waive.
    cannot_ask = row.session_id is None and (not row.reached or _has_timed_out(report, now))
    return Loss.UNPROVED if report.missing_at is not None and report.proved_at is None and not cannot_ask else None


def _has_timed_out(report: ShareReport, now: datetime) -> bool:
    return report.asked_since is not None and now > report.asked_since + PATIENCE


def _holder(
    quorum: Quorum,
    party: bytes,
    report: ShareReport,
    loss: Loss | None,
    lost_since: datetime | None,
    proved_at: datetime | None,
    waived: str | None,
    now: datetime,
) -> ShareHolder:
    row = quorum.row
    here = party == bytes(row.identity.public)
    if loss is not None:
        status = HolderStatus.LOST
    elif here and report.asked_since is not None:  # its own keystore has not answered
        status = HolderStatus.SILENT
    elif proved_at is not None and quorum.occasions.issubset(report.occasions) and has_fresh_proof(row, report, now):
        status = HolderStatus.UNPAIRED if report.is_unpaired else HolderStatus.PROVED
    else:
        status = HolderStatus.SILENT

    is_waived = waived == status  # it covers only what operators saw
    if is_waived and status == HolderStatus.SILENT:
        is_waived = _has_timed_out(report, now) and not here
    may_need_repair = not quorum.is_old and row.state in Reshare.OPEN
    return ShareHolder(
        party=party,
        here=here,
        status=status,
        is_waived=is_waived,
        loss=loss,
        lost_since=lost_since,
        proved_at=proved_at,
        asked_since=report.asked_since,
        is_overdue=_has_timed_out(report, now),
        needs_repair=may_need_repair and report.is_unpaired and waived != HolderStatus.UNPAIRED,
        warning=ShareState(report.state) if report.state in _WARNINGS else None,
    )
