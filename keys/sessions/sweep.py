"""The sessions' part of `listen`'s sweep, which continues or ends sessions that no process is working on."""

from datetime import timedelta

import structlog
from django.conf import settings
from django.db.models import Q
from django.db.models.functions import Now

from keys import clock
from keys.calls import abandoned, operations
from keys.models import ProtocolSession
from keys.sessions.attendance import missing_parties_error
from keys.sessions.dispatch import PROTOCOL, backlog
from keys.sessions.handler import is_replayed, queue_of
from keys.sessions.poll_pacing import PollPacing
from keys.sessions.rooms import rejoin
from keys.sessions.services import (
    UNSTARTED,
    dispatch_on_commit,
    end_lost_session,
    process_join_answer,
    session_fail,
    wake,
)
from keys.sessions.worker import MAX_PAUSE_SETTLED
from vertex.errors import ApiError

log = structlog.get_logger()
State = ProtocolSession.State
AT_ONCE = 200  # maximum number of begun sessions that one sweep continues
_pacing = PollPacing()


def _end_overdue_sessions() -> int:
    """End the sessions that have not begun by their deadline. Return their number.

    Report them to the other parties, whose deadlines may be later. Otherwise the room could still fill, and they would
    wait for this party's first message.
    """
    overdue = ProtocolSession.objects.filter(
        finished_at=None, state__in=UNSTARTED, lease_until=None, deadline__lt=Now()
    )
    sessions = list(overdue.select_related("share__identity")[:500])
    for session in sessions:
        error = missing_parties_error(session)
        session_fail(session_id=session.id, error=error, actor="system", cause=error.cause)
    return len(sessions)


def _without_surplus_polls(sessions: list[ProtocolSession]) -> list[ProtocolSession]:
    """Leave out the settling sessions for which the workers have no time."""
    polls = [each for each in sessions if each.state == State.SETTLING and each.lease_until is None]
    surplus = set(polls).difference(_pacing.select(polls))
    return [session for session in sessions if session not in surplus]


def queue_woken_sessions() -> None:
    """Queue the sessions again that workers have put off while the database was compared with the keystore."""
    for session in ProtocolSession.objects.filter(finished_at=None, woken=True, lease_until=None)[:AT_ONCE]:
        dispatch_on_commit(session)


def sweep() -> int:
    """Continue or end sessions and calls that no process is working on. Return the number of items handled.

    A session is handled if its worker has died, its deadline has passed, or it is due for polling. Times are compared
    with the database's clock, because this process's own clock may have jumped.
    """
    found = operations.end_overdue() + abandoned.end_abandoned_calls()
    # With this condition, PostgreSQL uses the partial index `session_in_work` and doesn't read all ended sessions.
    unfinished = ProtocolSession.objects.filter(finished_at=None)
    found += _end_overdue_sessions()
    begun = Q(state__in=(State.READY, State.RUNNING, State.SETTLING))
    lost = Q(lease_until__lt=Now()) | Q(lease_until=None, woken=True)
    # Only signing sessions have a worker while they join. Other joining sessions have neither a lease nor the flag
    # `woken`, so `lost` is never true for them.
    # A poll that is further away than the longest pause was planned before the clock was set back.
    is_due = Q(poll_at__lt=Now()) | Q(poll_at__gt=Now() + timedelta(seconds=MAX_PAUSE_SETTLED))
    stale = lost & (begun | Q(state=State.JOINING)) | begun & Q(lease_until=None) & is_due
    # While no worker takes tasks, each sweep would add the same ones again until Redis is full.
    may_send_tasks = backlog() < AT_ONCE
    # Take some at random. In a fixed order, the many waiting sessions of one user could keep all others out.
    for session in _without_surplus_polls(list(unfinished.filter(stale).order_by("?")[:AT_ONCE])):
        too_late = session.state == State.JOINING and session.deadline < clock.now()  # no worker may claim it any more
        if too_late or (session.state == State.RUNNING and not is_replayed(session)):
            end_lost_session(session)
        elif may_send_tasks or queue_of(session.kind) != PROTOCOL:
            wake(session, polled=True)
        found += 1
    waiting = unfinished.filter(state__in=(State.JOINING, State.WAITING), poll_at__lt=Now())
    for session in waiting.select_related("share__identity")[:20]:
        try:
            process_join_answer(session, rejoin(session))
        except ApiError as error:
            log.info("room_not_asked", session=str(session.id))
            if session.state == State.JOINING and error.err_type != "not_ready":  # joining has failed for good
                session_fail(session_id=session.id, error=error, actor="system")
        pause = max(settings.VERTEX_SWEEP * 5, (clock.now() - session.created_at).total_seconds() / 10)
        ProtocolSession.objects.filter(id=session.id).update(poll_at=Now() + timedelta(seconds=pause))
        found += 1
    return found
