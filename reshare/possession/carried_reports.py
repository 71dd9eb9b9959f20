"""The reports about missing shares that travel with an attempt's receipts, until an attempt is complete.

Without them, a holder outside the room would take a lost share for silence, which its operators can waive. Store them
before the receipts, so that nobody can decide on a reshare without seeing its losses.
"""

from collections.abc import Iterable, Mapping

from keys.models import PartyIdentity
from mpc.statements import ReshareStatement
from reshare.models import Reshare, ShareReport
from reshare.possession import messages, reports
from reshare.possession.messages import Report, ShareState
from vertex.errors import ApiError


def signed_reports(*rows: Reshare) -> list[ShareReport]:
    """Return the reports about these attempts' old and new shares that a holder has ever called missing.

    Leave out deletions, because a holder that doesn't know that state would refuse the receipts too.
    """
    gids = [gid for row in rows for gid in (row.gid, row.new_gid)]
    signed = ShareReport.objects.filter(gid__in=gids).exclude(message=None)
    return list(signed.exclude(state=ShareState.ERASED).order_by("id"))


def split(items: Iterable[bytes]) -> tuple[list[bytes], list[bytes]]:
    """Return the receipts and the reports among a bundle's items."""
    is_report = {item: messages.parse(item) is not None for item in items}
    return [item for item in is_report if not is_report[item]], [item for item in is_report if is_report[item]]


def checked(carried: Iterable[bytes], attempt: ReshareStatement | None) -> dict[bytes, Report]:
    """Return the reports by their encoding. Raise ApiError `bad_receipt` unless this attempt's holders signed all."""
    found = {}
    for encoded in carried:
        report = messages.parse(encoded)
        if attempt is None or not isinstance(report, Report):
            raise ApiError("bad_receipt", "a holder's report about its share is damaged, or lacks the preimage")
        holders = {attempt.old.gid: attempt.old.identities, attempt.gid_new: attempt.new_identities}
        if report.party not in holders.get(report.gid, ()):
            raise ApiError("bad_receipt", "a report about a share doesn't come from a holder in this reshare")
        found[encoded] = report
    return found


def store(verified: Mapping[bytes, Report]) -> None:
    """Store the result of `checked`, except for this vertex's own parties, which check their shares themselves."""
    for encoded, report in verified.items():
        if not PartyIdentity.objects.filter(public=report.party).exists():
            reports.store(report, encoded)
