"""Functions that make a worker continue a reshare attempt, because the attempt has changed or is due."""

from datetime import timedelta

from django.conf import settings

from keys import clock
from keys.models import ProtocolSession
from keys.sessions import services as sessions
from reshare.models import Reshare
from reshare.orders import queries
from vertex.celery import TaskReference, enqueue_on_commit

ADVANCE_TASK = TaskReference[str]()
MAX_PAUSE = 60.0  # seconds between two polls of an attempt


def wake_worker(row: Reshare) -> None:
    """Make a worker continue an attempt, after the current transaction commits.

    If the attempt's session still exchanges receipts in its room, wake that session. Otherwise queue a task.
    """
    session = row.session
    if session is not None and session.finished_at is None and session.state == ProtocolSession.State.SETTLING:
        sessions.wake(session)
    else:
        enqueue_on_commit(ADVANCE_TASK, str(row.id))


def sweep() -> int:
    """Wake a worker for up to 100 attempts that are due and have no running session. Return their number.

    `listen` calls this every few seconds. The older an attempt, the longer it waits until it is due again.
    """
    now = clock.now()
    rows = queries.due_attempts(now, now + timedelta(seconds=MAX_PAUSE))
    for row in rows:
        age = (now - row.created_at).total_seconds()
        pause = min(MAX_PAUSE, max(settings.VERTEX_SWEEP, age / 10))
        Reshare.objects.filter(id=row.id).update(poll_at=now + timedelta(seconds=pause))
        wake_worker(row)
    return len(rows)
