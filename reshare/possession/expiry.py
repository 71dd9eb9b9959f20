"""The records that keep expired evidence expired, so that a clock that is set back can't revive it."""

from collections.abc import Callable, Iterable
from datetime import datetime

from django.db import transaction
from django.db.models import QuerySet

from keys import clock
from reshare.models import Reshare, ShareReport
from reshare.possession.old_quorum import OldQuorum
from reshare.possession.status import has_fresh_proof, is_fresh, is_recent


def expire_hello(row: Reshare, now: datetime) -> None:
    """Record that the STORED receipts of an open attempt no longer count as proofs, if that is so."""
    if row.state in Reshare.OPEN and row.hello_at and not row.hello_expired and not is_fresh(row.hello_at, now):
        Reshare.objects.filter(id=row.id).update(hello_expired=True)
        row.hello_expired = True


def expire_proofs(row: Reshare, reports: Iterable[ShareReport], seen_at: datetime) -> bool:
    """Record which of an attempt's proofs have expired, and restart timeouts that begin in the future.

    `seen_at` is the time at which the caller evaluates them. Return whether a report may have changed.
    """
    if not (outdated := [report for report in reports if _outdated_fields(row, report, seen_at)]):
        return False
    now = clock.now()  # later than all that was read, unless the clock was set back
    for report in outdated:
        if fields := _outdated_fields(row, report, now):
            _unchanged(report).update(**fields)
    return True


def _outdated_fields(row: Reshare, report: ShareReport, now: datetime) -> dict[str, object]:
    fields: dict[str, object] = {}
    if not report.is_expired and not has_fresh_proof(row, report, now):
        fields["is_expired"] = True
    if report.asked_since is not None and report.asked_since > now:
        fields["asked_since"] = now
    return fields


def _unchanged(report: ShareReport) -> QuerySet[ShareReport]:
    return ShareReport.objects.filter(id=report.id, proved_at=report.proved_at, asked_since=report.asked_since)


def expire_waivers(row: Reshare) -> None:
    """Record which waivers of silence have expired."""
    if row.waivers and _expired_waivers(row, clock.now()):
        _end_waivers(row, lambda locked: _expired_waivers(locked, clock.now()))


def expire_override(old: OldQuorum) -> None:
    """Delete an override that has ended, so that it can't apply again if the same holders are in doubt later."""
    if old.row.override is not None and not old.is_overridden:
        Reshare.objects.filter(id=old.row.id, override=old.row.override).update(override=None)
        old.row.override = None


def end_waivers_and_overrides() -> None:
    """End all waivers of silence and all overrides. A restored database may lack the response that had ended one."""
    Reshare.objects.filter(ended_at=None, override__isnull=False).update(override=None)
    for row in Reshare.objects.filter(state__in=Reshare.OPEN).exclude(waivers={}).only("waivers"):
        _end_waivers(row, _waived_silences)


def _waived_silences(row: Reshare) -> list[str]:
    return [party for party, waiver in row.waivers.items() if "outage" in waiver]


def _expired_waivers(row: Reshare, now: datetime) -> list[str]:
    return [party for party in _waived_silences(row) if not is_recent(row.waivers[party]["at"], now)]


@transaction.atomic
def _end_waivers(row: Reshare, parties_of: Callable[[Reshare], list[str]]) -> None:
    row.waivers = Reshare.objects.select_for_update().values_list("waivers", flat=True).get(id=row.id)
    for party in parties_of(row):
        del row.waivers[party]["outage"]
    Reshare.objects.filter(id=row.id).update(waivers=row.waivers)
