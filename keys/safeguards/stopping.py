"""The emergency stop: one operator stops the vertex, two start it again.

A stopped vertex begins no signature, key generation, reshare, export or backup, and casts no confirmation that could
commit a reshare. It still votes to abort, and finishes committed reshares, because a delay could lose the key.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from django.conf import settings
from django.db import DataError, transaction
from django.utils import timezone
from psycopg.errors import DivisionByZero

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, Question
from audit.services.people import PROPOSE, check_permission
from keys import queries
from keys.models import KeyShare, Stop
from keys.signals import callers_changed
from vertex.errors import ApiError

SUBJECT = "vertex"
_STOPPED = "this vertex is stopped: two operators can start it again"
MAX_REASON = 1000  # characters; a longer reason is cut off, so that the stop never fails


def check_running() -> None:
    """Raise `vertex_stopped` if this vertex is stopped.

    If you call this after an event was recorded, nothing can take effect after a stop: `stop` records an event too, and
    the event log admits only one transaction at a time.
    """
    if queries.is_stopped():
        raise ApiError("vertex_stopped", _STOPPED)


@contextmanager
def atomic_unless_stopped() -> Iterator[None]:
    """Run a transaction that ends with `check_running`, in the commit's round trip. It must record an event."""
    try:
        with transaction.atomic():
            yield
            queries.fail_if_stopped_later()
    except DataError as error:
        if isinstance(error.__cause__, DivisionByZero):
            raise ApiError("vertex_stopped", _STOPPED) from None
        raise


@transaction.atomic
def stop(*, actor: str, reason: str) -> Stop:
    """Stop the vertex. One operator with the right to propose decisions suffices.

    If the vertex is stopped already, replace the reason. Pending proposals to start the vertex then become void.
    """
    check_permission(actor, PROPOSE)
    reason = reason.replace("\0", "")[:MAX_REASON]
    stopped = {"stopped_by": actor, "reason": reason, "stopped_at": timezone.now()}
    row, _ = Stop.objects.update_or_create(id=1, defaults=stopped)
    audit.record(action="vertex.stopped", actor=actor, subject=settings.VERTEX_NAME, data={"reason": reason})
    return row


class StartDecision(DecisionKind):
    """The decision to start a stopped vertex."""

    name = "start"
    title = "Start the vertex"
    meaning = "The vertex can sign, create shares and export keys again, subject to its policies."
    done = "The vertex is running."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        row = Stop.objects.select_for_update().first()
        if row is None or subject != SUBJECT:
            raise ApiError("already_voted", "this vertex is not stopped, so there is no need to start it")
        since = f"{row.stopped_at:%Y-%m-%d %H:%M:%S.%f} UTC"
        return Question({"stopped_by": row.stopped_by, "since": since, "reason": row.reason})

    def carry_out(self, decision: Decision) -> None:
        Stop.objects.all().delete()
        callers_changed.send(sender=Stop, shares=KeyShare.objects.all())  # a restored database may have older ones
        actor = decision.decided_by or ""
        audit.record(action="vertex.started", actor=actor, subject=settings.VERTEX_NAME, data={})
