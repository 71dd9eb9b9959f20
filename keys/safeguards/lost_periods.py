"""The periods that restores of the database have lost: their detection, and their one record.

The keystore's journal has three marks, each with the number and hash of an event. If the event log lacks one of them,
the database was restored. The mark `LAST` follows the log's last event within seconds, and also has its time.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

import msgspec
import structlog
from django.conf import settings
from django.db import transaction
from django.db.models import Q

from audit import services as audit
from audit.models import Event
from audit.selectors import log_contains
from audit.services import revived
from keys import catch_up, clock, queries
from keys.models import LostPeriod, Node, Stop
from keys.notifications.messages.sending import recall
from keys.signals import database_restored
from keystore import KeystoreError, keystore
from vertex.locks import database_lock

log = structlog.get_logger()
LAST, RULES, HEAD = "audit/last", "audit/rules", "audit/head"
RECENT = timedelta(days=7)  # the time for which the overview shows a period, unless the vertex is still stopped
_LOCK = 0x6C6F7374  # number of the lock under which a worker records a period: "lost" in ASCII


class _Mark(msgspec.Struct, frozen=True, array_like=True):
    seq: int
    hash: bytes


class _Last(_Mark, frozen=True):
    time: datetime


def check_log() -> bool:
    """Record a lost period if the log lacks a marked event. Then mark its last event, and return whether that worked.

    Only workers can call this, and they must do so before they replace any mark.
    """
    journal = keystore().journal
    stored = {name: data for name in (LAST, RULES, HEAD) if (data := journal.read(name)) is not None}
    # Read this before the comparison, so that a failover in between can't hide a loss.
    last = queries.last_event_with_time()
    marks = {name: msgspec.msgpack.decode(data, type=_Last if name == LAST else _Mark) for name, data in stored.items()}
    if lost := [mark for mark in marks.values() if mark.seq and not log_contains(mark.seq, mark.hash)]:
        with database_lock(_LOCK):
            _record(lost, known if isinstance(known := marks.get(LAST), _Last) else None)
    if last is None or (now := msgspec.msgpack.encode(_Last(*last))) == stored.get(LAST):
        return True
    try:
        journal.swap(LAST, stored.get(LAST), now)
    except KeystoreError:  # another worker was faster, or the keystore can't write, which its own check reports
        return False
    return True


@transaction.atomic
def _record(lost: list[_Mark], last: _Last | None) -> None:
    """Record the period that these marks prove, unless that is done. The open decisions may have ended in it."""
    hashes, now = sorted({mark.hash.hex() for mark in lost}), clock.now()
    if LostPeriod.objects.filter(marks__contains=hashes).exists():
        return
    # Events that the restored database has got since are later than the mark.
    kept = Event.objects.filter(Q(time__lte=last.time) if last else Q(), seq__lt=min(mark.seq for mark in lost))
    since = kept.order_by("-seq").values_list("time", flat=True).first()
    since = since or Node.objects.values_list("created_at", flat=True).first() or (last.time if last else now)
    is_known = last is not None and last.seq >= max(mark.seq for mark in lost)
    until = last.time if last is not None and is_known else now
    period = LostPeriod.objects.create(since=since, until=until, found_at=now, marks=hashes)
    catch_up.repeat_after_restore()
    revived.mark_open_decisions(now)
    database_restored.send(sender=LostPeriod)
    recall(revived.held().values_list("id", flat=True))
    data = {"since": period.since.isoformat(), "until": period.until.isoformat()}
    log.error("database_restored", **data)
    audit.record(action="database.restored", actor="system", subject=settings.VERTEX_NAME, data=data)


def recent() -> list[LostPeriod]:
    """Return the periods on which operators may still have to act, the oldest first."""
    stopped_at = Stop.objects.values_list("stopped_at", flat=True).first()
    return list(LostPeriod.objects.filter(found_at__gt=(stopped_at or clock.now()) - RECENT))


def after(time: datetime | None) -> list[LostPeriod]:
    """Return the periods that can have lost something from this time on, the oldest first. With None, return all."""
    return list(LostPeriod.objects.filter(Q(found_at__gte=time) if time else Q()))


def to_data(periods: Sequence[LostPeriod]) -> dict[str, Any]:
    """Return the field `lost_periods` of an answer, or no field if there are none."""
    listed = [{"since": period.since, "until": period.until, "found_at": period.found_at} for period in periods]
    return {"lost_periods": listed} if listed else {}
