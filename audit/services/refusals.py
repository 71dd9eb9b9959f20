"""Events about refused calls.

For each caller and kind of call, there is at most one event a minute. It states the number of refused calls.
"""

from datetime import timedelta
from typing import Any

import structlog
from django.db import transaction
from django.utils import timezone

from audit.models import Refusal
from audit.services.events import record
from vertex.requests import request_id

log = structlog.get_logger()
PAUSE = timedelta(minutes=1)
_MAX_CALLER = 200  # length of the column; callers that differ only later are counted together
_BATCH = 500  # maximum number of callers that one sweep handles


@transaction.atomic
def record_refusal(
    *, action: str, actor: str, subject: str, data: dict[str, Any], caller: str = "", count: int = 1
) -> None:
    """Log and count a refused call. Append an event if this caller had none of this kind within the last minute.

    The event has the data of the latest call, and in `refused` the number of calls since the previous event. `caller`
    names the person or program whose calls are counted together, by default the actor. `count` is the number of calls.

    Call this after the refused call's transaction was rolled back. Otherwise the rollback would delete this record too.
    """
    log.warning("refused", kind=action, actor=actor, subject=subject, data=data)
    named = {"request_id": request} if (request := request_id()) else {}
    row, _ = Refusal.objects.select_for_update().get_or_create(action=action, caller=(caller or actor)[:_MAX_CALLER])
    row.actor, row.subject, row.data, row.count = actor, subject, named | data, row.count + count
    if row.recorded_at is None or row.recorded_at <= timezone.now() - PAUSE:
        _record(row)
    else:
        row.save()


def record_counted_refusals() -> int:
    """Append an event for each caller with refused calls since its last event, if that event is over a minute old.

    The periodic sweep calls this. Return the number of events.
    """
    rows = Refusal.objects.filter(recorded_at__lte=timezone.now() - PAUSE)
    events = 0
    for key in list(rows.values_list("pk", flat=True)[:_BATCH]):
        with transaction.atomic():
            row = rows.select_for_update(skip_locked=True).filter(pk=key).first()
            if row is not None and row.count:
                _record(row)
                events += 1
            elif row is not None:
                row.delete()
    return events


def _record(row: Refusal) -> None:
    data, row.count, row.recorded_at = {**row.data, "refused": row.count}, 0, timezone.now()
    row.save()
    record(action=row.action, actor=row.actor, subject=row.subject, data=data)
