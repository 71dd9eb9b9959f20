"""The records that keep expired evidence expired, so that a clock that is set back can't revive it."""

from datetime import datetime

from django.db import transaction

from keys import clock
from reshare.models import Reshare, ShareReport
from reshare.possession.status import has_fresh_proof, is_fresh, is_recent
from reshare.rule.types import HolderStatus


def expire_hello(row: Reshare, now: datetime) -> None:
    """Record that the STORED receipts of an open attempt no longer count as proofs, if that is so."""
    if row.state in Reshare.OPEN and row.hello_at and not row.hello_expired and not is_fresh(row.hello_at, now):
        Reshare.objects.filter(id=row.id).update(hello_expired=True)
        row.hello_expired = True


def expire_evidence(row: Reshare) -> None:
    """Record which proofs and waivers of an attempt have expired. Restart the timeouts that begin in the future."""
    reports = list(ShareReport.objects.filter(gid=row.new_gid))
    now = clock.now()  # later than all that was read, unless the clock was set back
    for report in reports:
        unchanged = ShareReport.objects.filter(id=report.id, proved_at=report.proved_at, asked_since=report.asked_since)
        if not report.is_expired and not has_fresh_proof(row, report, now):
            unchanged.update(is_expired=True)
        if report.asked_since is not None and report.asked_since > now:
            unchanged.update(asked_since=now)
    if _expired_waivers(row, now):
        _end_waivers(row)


def _expired_waivers(row: Reshare, now: datetime) -> list[str]:
    silent = (party for party, waiver in row.waivers.items() if waiver["status"] == HolderStatus.SILENT)
    return [party for party in silent if "outage" in row.waivers[party] and not is_recent(row.waivers[party], now)]


@transaction.atomic
def _end_waivers(row: Reshare) -> None:
    row.waivers = Reshare.objects.select_for_update().values_list("waivers", flat=True).get(id=row.id)
    for party in _expired_waivers(row, clock.now()):
        del row.waivers[party]["outage"]
    Reshare.objects.filter(id=row.id).update(waivers=row.waivers)
