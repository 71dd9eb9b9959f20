"""Detection of changes on the host that no operator decided: a restored database with older rules, or changed settings.

The keystore's journal holds a mark: the last event whose loss would undo a protection (`keys.safeguards.lost_events`).
If the database lacks this event, it was restored, and revoked API keys or used approvals may be valid again, or a retry
may pay twice. Then the vertex stops itself. `keys.safeguards.lost_periods` records each restore, also one that needs no
stop. A mark is replaced only if the database has its event, or the vertex is stopped. The event's hash covers all
earlier events, so one mark serves them all.

A signature share is sent, and a revocation is acknowledged (`keys.safeguards.revocations`), only after its mark. Other
events are marked within seconds. While workers log `rules_not_marked`, they can't reach the database or keystore, and a
restore could lose the newest of those without stopping the vertex.

If a restore lost both a custodian's enrolment and removal, repeat the removal with `custodians remove FINGERPRINT`.

Concurrent signatures share one write of the mark. The trade-off is that a vertex can't sign while its keystore is
read-only, and that a failover to an asynchronous replica often needs two operators.
"""

import time
from contextlib import suppress
from itertools import count
from threading import Lock
from typing import NoReturn

import msgspec
import redis
import structlog
from django.conf import settings
from django.db import connections, transaction

from audit import services as audit
from audit.models import Event
from audit.selectors import chain_head, log_contains
from keys import queries
from keys.models import LostPeriod
from keys.receipts.audit_heads import own_log_was_cut
from keys.safeguards import lost_periods, stopping
from keys.safeguards.lost_events import STOPPING
from keystore import JournalChanged, keystore
from vertex import redis_commands
from vertex.liveness import set_reconciled

log = structlog.get_logger()
RECORD = lost_periods.RULES
SETTINGS = ("VERTEX_TWO_PERSON", "VERTEX_EXPORT", "VERTEX_BACKUP")
Mark = tuple[int, bytes]  # an event's number and hash


class MarkKeeper:
    """The part of each worker that keeps the journal's marks up to date. That needs neither `listen` nor Redis."""

    def __init__(self) -> None:
        self._checked: Mark | None = None
        self._stored: bytes | None = None

    def update(self) -> None:
        """Run `check_rules` unless the last event is marked. Only then use the keystore. Share the mark with `web`."""
        last = chain_head()
        if last != self._checked:
            is_marked = check_rules()
            self._stored = keystore().journal.read(RECORD)
            self._checked = last if is_marked else None
        if self._stored is not None:
            with suppress(redis.RedisError):
                redis_commands.send(("SET", _shared_name(), self._stored))

    def try_update(self) -> None:
        """Run `update`, and log its errors. Try twice, because a kept connection may have ended unnoticed."""
        for _ in range(2):
            try:
                self.update()
                return
            except Exception as error:
                log.warning("rules_not_marked", error=str(error))
            finally:
                connections.close_all()

    def run(self) -> NoReturn:
        """Update the mark regularly."""
        while True:
            time.sleep(settings.VERTEX_SWEEP)
            self.try_update()


def _shared_name() -> str:
    return f"{settings.VERTEX_NAME}:mark"


def shared_mark() -> Mark | None:
    """Return a mark that a worker has recently found in the journal, or None."""
    return _decoded(redis_commands.send(("GET", _shared_name()))[0])


def _decoded(stored: bytes | None) -> Mark | None:
    return None if stored is None else msgspec.msgpack.decode(stored, type=Mark)


def check_rules() -> bool:
    """Stop the vertex if the database lacks the marked event. Then mark the last event and the last stopping one.

    Return False if the last event's mark may be behind, for example because another worker has changed it meanwhile.
    """
    is_marked = lost_periods.check_log()
    mark_commits()
    return is_marked


def check_mark() -> None:
    """Stop the vertex if the database lacks the marked event. Call this outside a transaction."""
    if (mark := _decoded(keystore().journal.read(RECORD))) is not None and not log_contains(*mark):
        mark_commits()


class _SharedWrites:
    """The mark's writes in this process. Threads that arrive during one write share the next."""

    def __init__(self) -> None:
        self._lock, self._clock, self._covered = Lock(), count(1), 0

    def cover_commits(self) -> None:
        arrived = next(self._clock)
        with self._lock:
            if self._covered < arrived:
                begun = next(self._clock)
                _write_mark()
                self._covered = begun


_writes = _SharedWrites()


def mark_commits() -> None:
    """Mark all stopping events that were committed before this call. Stop the vertex if the last mark is lost.

    A failover may have lost the caller's own event before this call. So a caller that depends on its mark must then
    check that the database still has its change, and that the vertex is not stopped.
    """
    _writes.cover_commits()


def _write_mark() -> None:
    journal, needed = keystore().journal, None
    while True:
        stored = journal.read(RECORD)
        last = queries.last_event_of(STOPPING)  # before the comparison, so that a failover in between can't hide a loss
        mark, needed = _decoded(stored), needed or last
        if mark is not None and not log_contains(*mark):
            _stop_for_loss(mark)
            last = queries.last_event_of(STOPPING)
        elif needed is None or (mark is not None and mark[0] >= needed[0]):
            return
        with suppress(JournalChanged):  # another worker was faster, and its mark may suffice
            if last is not None:
                journal.swap(RECORD, stored, msgspec.msgpack.encode(last))
            return


def _stop_for_loss(mark: Mark) -> None:
    log.error("rules_restored", lost_event=mark[0])
    lost_periods.check_log()
    reason = "the database was restored: it may lack signatures, and have older rules and decisions"
    period = LostPeriod.objects.last()
    stopping.stop(actor="system", reason=f"{reason}. It lacks {period}" if period else reason)


def check_restore() -> None:
    """Let no key sign unchecked if the database was restored. A worker calls this at its start.

    Until `listen` starts, Redis still says that the former database was compared with the keystore.
    """
    if own_log_was_cut():
        set_reconciled(False)
    check_rules()


@transaction.atomic
def check_settings() -> None:
    """Record an event if settings for two-person decisions, exports or backups have changed since the last start."""
    now = {name: getattr(settings, name) for name in SETTINGS}
    last = Event.objects.filter(action="settings.changed").order_by("-seq").first()
    if last is None or last.data["now"] != now:
        before = last.data["now"] if last is not None else None
        audit.record(action="settings.changed", actor="system", subject=settings.VERTEX_NAME, data={"now": now})
        if before is not None:
            log.error("settings_changed", before=before, now=now)
