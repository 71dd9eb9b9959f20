"""The check of reshares that have long been waiting for people, which saves most of their polls.

A poll leases a session, runs the commit rule and posts all receipts again. This check only reads, for many keys at
once. If the snapshot and the room show nothing new, it postpones the poll. So a lost check costs only a poll, and it
never changes a share.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta

from celery import shared_task
from django.db import connection, transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from keys.models import KeyShare, ProtocolSession
from keys.sessions import relay_health
from keys.sessions.receipt_exchange import may_have_news
from keys.sessions.relay_health import Service
from reshare.engine.alarms import alarms_of
from reshare.engine.holdings import has_parked_shares
from reshare.engine.outside_room import awaits_first_letter
from reshare.engine.snapshot import Snapshot, take_snapshots
from reshare.engine.status import awaits_decision, confirm_deletions, state_of
from reshare.evidence.counting import attempt_of
from reshare.models import Reshare, ShareReport
from reshare.params import reshare_params
from reshare.possession.quorums import next_deadline
from reshare.rule.table import enabled
from reshare.rule.view import completed
from vertex.celery import enqueue
from vertex.liveness import reconciled
from vertex.scheduling import lanes

State = Reshare.State
OLD_AFTER = timedelta(minutes=10)  # from this age on, a session is polled once a minute
POSTPONED_BY = timedelta(seconds=90)  # longer than the pause between two checks
POLL_EVERY = timedelta(minutes=30)  # even without news, because a relay can lose messages unnoticed
_AT_ONCE = 100  # keys


def _waiting() -> QuerySet[Reshare]:
    parked = ProtocolSession.objects.filter(finished_at=None, state="settling", lease_until=None, woken=False)
    sessions = parked.filter(created_at__lt=Now() - OLD_AFTER, poll_at__gt=Now())
    return Reshare.objects.filter(ended_at=None, rid__isnull=False, session__in=sessions)


def request_check() -> None:
    """Have a worker check the waiting reshares, if there are any."""
    if _waiting().exists():
        enqueue(check_waiting_task, expires=60)


@shared_task(name="reshare.check_waiting")
def check_waiting_task() -> None:
    """Postpone the next poll of each waiting reshare without news, and make the others due."""
    if reconciled():
        lanes.run("waiting reshares", _check_all)


def _check_all() -> None:
    rows = _waiting().select_related("identity", "session__share__identity").order_by("id")
    rows = rows.defer("hellos", "session__share__sealed_share")
    batch = list(rows[:_AT_ONCE])
    while batch:
        _check(batch)
        batch = list(rows.filter(id__gt=batch[-1].id)[:_AT_ONCE]) if len(batch) == _AT_ONCE else []


def _check(rows: Sequence[Reshare]) -> None:
    snapshots = take_snapshots([(bytes(row.identity.public), bytes(row.gid or b"")) for row in rows])
    for snapshot in snapshots:
        snapshot.read_new_holders()
    proving, now = _with_running_proofs(snapshots), snapshots[0].now
    unchanged = {
        row: snapshot
        for row, snapshot in zip(rows, snapshots, strict=True)
        if snapshot.view.gid not in proving and _is_unchanged(snapshot) and not _is_poll_due(row, now)
    }
    confirm_deletions([row for row, snapshot in unchanged.items() if _may_confirm_itself(row, snapshot)])
    connection.close()
    quiet = [row for row in unchanged if row.session is not None and _has_quiet_room(row.session)]
    _plan_polls(quiet, [row for row in rows if row not in quiet], now)


def _is_unchanged(snapshot: Snapshot) -> bool:
    """Return whether a pass of the commit rule would neither take a step, nor ask for proofs, nor change a status."""
    view = snapshot.view
    is_held = snapshot.held or snapshot.held_aborts or snapshot.has_losses or view.acceptor.restored
    if is_held or any(enabled(view)) or any(share.state in KeyShare.LIVING for share in snapshot.shares_without_key()):
        return False
    return all(_has_same_status(row, snapshot) for row in snapshot.rows.values() if row.ended_at is None)


def _has_same_status(row: Reshare, snapshot: Snapshot) -> bool:
    attempt = attempt_of(row)
    state, deadline = state_of(row, attempt, snapshot.view), next_deadline(row, snapshot.now)
    if state != row.state or row.alarms != alarms_of(row, attempt, state, snapshot, is_lost=False):
        return False
    if row.wants_proofs or row.waivers or row.override or row.unsigned or awaits_first_letter(row, snapshot):
        return False
    if state == State.VOTING:
        return row.hello_expired and (deadline is None or deadline > snapshot.now + POSTPONED_BY)
    return state == State.COMPLETE or (state == State.ABORTED and has_parked_shares(row))


def _with_running_proofs(snapshots: Sequence[Snapshot]) -> set[bytes]:
    """Return the generations in which a pass may soon have to record that a proof has expired, or to take a report."""
    origins = {bytes(each.rows[rid].new_gid or b""): each.view.gid for each in snapshots for rid in each.holders}
    origins |= {each.view.gid: each.view.gid for each in snapshots if each.old_quorums and not completed(each.view)}
    running = ShareReport.objects.filter(Q(is_expired=False) | ~Q(next_state=""), gid__in=origins)
    return {origins[bytes(gid)] for gid in running.values_list("gid", flat=True)}


def _is_poll_due(row: Reshare, now: datetime) -> bool:
    return row.poll_at is not None and not now < row.poll_at <= now + POLL_EVERY


def _may_confirm_itself(row: Reshare, snapshot: Snapshot) -> bool:
    """Return whether a move or a policy may have come to allow the deletion, which wakes the session."""
    has_policy = row.session is not None and reshare_params(row.session).get("confirms")
    is_undecided = awaits_decision(snapshot.rows[bytes(row.rid or b"")], snapshot.view)
    return is_undecided and bool(row.moved_id or has_policy)


def _has_quiet_room(session: ProtocolSession) -> bool:
    """Return whether a room has no news. Don't ask a relay that has just failed, because each key would wait for it."""
    return not (relay_health.is_paused(session.relay, Service.ROOMS) or may_have_news(session))


def _plan_polls(quiet: Sequence[Reshare], changed: Sequence[Reshare], now: datetime) -> None:
    """Postpone the polls of the `quiet` attempts. Poll the others now, if an earlier check has postponed that.

    While an attempt has a session, its own `poll_at` is the time after which no check postpones the session's.
    """
    postponed = [row for row in changed if row.poll_at is not None]
    _set_session_polls(quiet, now + POSTPONED_BY)
    _set_session_polls(postponed, now)
    begun = [row.id for row in quiet if row.poll_at is None]
    Reshare.objects.filter(id__in=begun).update(poll_at=now + POLL_EVERY)
    Reshare.objects.filter(id__in=[row.id for row in postponed]).update(poll_at=None)


def _set_session_polls(rows: Sequence[Reshare], at: datetime) -> None:
    """Set `poll_at` of these attempts' sessions, unless they have got news or a worker since."""
    if rows:
        ids = [row.session_id for row in rows if row.session_id is not None]
        parked = ProtocolSession.objects.filter(id__in=ids, lease_until=None, woken=False)
        with transaction.atomic():
            free = parked.select_for_update(skip_locked=True, no_key=True).values("id")
            ProtocolSession.objects.filter(id__in=free).update(poll_at=at)
