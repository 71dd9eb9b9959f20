"""The letters by which a vertex tells a key's other holders that its share is missing, or was found again.

They reach holders that share no open room with it. A report is repeated without waiting for an acknowledgement, so it
also reaches a peer whose database was restored.
"""

from collections import defaultdict
from datetime import datetime, timedelta
from uuid import uuid4

from celery import shared_task
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from keys import clock
from keys.models import KeyShare, PartyIdentity
from peers import erasures
from peers.letters.kinds import MAX_LISTED, WhichParties
from peers.letters.sending import send_if_possible
from peers.models import Peer
from reshare.models import Reshare, ShareReport
from reshare.possession import messages, reports
from vertex.celery import enqueue
from vertex.scheduling import age_backoff, lanes

FIRST_PAUSE, LAST_PAUSE = timedelta(seconds=30), timedelta(hours=1)
FOUND_FOR = timedelta(days=30)  # how long a share that was found again is still reported


def _due_reports() -> QuerySet[ShareReport]:
    """Return the reports that are due, or whose pause begins in the future because the clock was set back."""
    return ShareReport.objects.filter(Q(due_at__lte=Now()) | Q(due_at__gt=Now() + LAST_PAUSE))


def sweep() -> None:
    """Have a worker send the reports that are due."""
    if _due_reports().exists():
        enqueue(missing_shares_task, expires=60)


@shared_task(name="peers.missing_shares")
def missing_shares_task() -> None:
    """Send a batch of this vertex's reports to the peers that hold or held the same keys."""
    lanes.run("share reports", _send_reports)


def _send_reports() -> None:
    now = clock.now()
    due = list(_due_reports().order_by("due_at")[:MAX_LISTED])
    gids = {bytes(report.gid) for report in due}
    living = KeyShare.objects.filter(gid__in=gids, state__in=KeyShare.LIVING).values_list("gid", flat=True)
    parked = Reshare.objects.filter(gid__in=gids, state=Reshare.State.ABORTED, ended_at=None)
    in_use = {bytes(gid or b"") for gid in (*living, *parked.values_list("gid", flat=True))}
    holders = erasures.holders_of(gids, with_adjacent=True)
    by_peer = defaultdict[str | None, list[bytes]](list)
    for report in due:
        due_at = _next_time(report, now) if bytes(report.gid) in in_use else None
        ShareReport.objects.filter(id=report.id, due_at=report.due_at).update(due_at=due_at)
        for name in set(holders[bytes(report.gid)].values()) if due_at and report.message else ():
            by_peer[name].append(bytes(report.message or b""))
    for peer in Peer.objects.filter(name__in=by_peer.keys() - {None}):
        # With this cursor, the peer doesn't treat the letter as a question about parties.
        send_if_possible(peer.name, WhichParties(uuid4(), {}, erasures.CURSOR, share_reports=by_peer[peer.name]))


def _next_time(report: ShareReport, now: datetime) -> datetime | None:
    if not report.is_missing and now > (report.reported_at or now) + FOUND_FOR:
        return None
    return now + age_backoff((now - (report.missing_at or report.reported_at or now)) / 4, FIRST_PAUSE, LAST_PAUSE)


def receive(letter: WhichParties) -> None:
    """Store the valid reports about the generations that this vertex holds, or that its reshares concern."""
    for encoded in letter.share_reports:
        report = messages.parse(encoded)
        if not isinstance(report, messages.Report) or PartyIdentity.objects.filter(public=report.party).exists():
            continue
        holds = Q(gid=report.gid, parties__contains=[report.party.hex()])
        awaits = Q(new_gid=report.gid, new_parties__contains=[report.party.hex()])
        awaits |= Q(gid=report.gid, old_parties__contains=[report.party.hex()], completed_at=None)
        is_known = KeyShare.objects.filter(holds).exists() or Reshare.objects.filter(awaits).exists()
        if is_known:
            reports.store(report, encoded)
