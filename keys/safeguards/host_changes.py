"""Detection of changes on the host that no operator decided: a restored database with older rules, or changed settings.

The keystore's journal holds a mark: the last event whose loss would undo a protection (`keys.safeguards.lost_events`).
If the database lacks this event, it was restored, and revoked API keys or used approvals may be valid again. Then the
vertex stops itself. `keys.safeguards.lost_periods` records each restore, also one that needs no stop.

While workers log `rules_not_marked`, they can't reach the database or keystore, and a restore could lose the newest
decisions without stopping the vertex. If a restore lost both a custodian's enrolment and removal, repeat the removal
with `custodians remove FINGERPRINT`.
"""

import time
from typing import NoReturn

import msgspec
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
from vertex.liveness import set_reconciled

log = structlog.get_logger()
RECORD = lost_periods.RULES
SETTINGS = ("VERTEX_TWO_PERSON", "VERTEX_EXPORT", "VERTEX_BACKUP")


class MarkKeeper:
    """The part of each worker that keeps the journal's marks up to date. It needs neither `listen` nor Redis."""

    def __init__(self) -> None:
        self._marked: tuple[int, bytes] | None = None

    def update(self) -> None:
        """Run `check_rules` unless the database's last event is marked. Only then use the keystore."""
        last = chain_head()
        if last != self._marked and check_rules():
            self._marked = last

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


def check_rules() -> bool:
    """Stop the vertex if the database lacks the marked event. Then mark the last event and the last stopping one.

    Return False if a mark may be behind, for example because another worker has changed it meanwhile.
    """
    journal = keystore().journal
    before = journal.read(RECORD)
    last = queries.last_event_of(STOPPING)  # before the comparison, so that a failover in between can't hide a loss
    is_marked = lost_periods.check_log()
    if before is not None:
        seq, digest = msgspec.msgpack.decode(before, type=tuple[int, bytes])
        if not log_contains(seq, digest):
            log.error("rules_restored", lost_event=seq)
            reason = "the database was restored: it may have older rules and decisions"
            period = LostPeriod.objects.last()
            stopping.stop(actor="system", reason=f"{reason}. It lacks {period}" if period else reason)
            last = queries.last_event_of(STOPPING)
    if last is not None and (now := msgspec.msgpack.encode(last)) != before:
        try:
            journal.swap(RECORD, before, now)
        except JournalChanged:
            log.info("rules_kept_by_another_worker")
            return False
    return is_marked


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
