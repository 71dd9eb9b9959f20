"""Detection of changes on the host that no operator decided: a restored database with older rules, or changed settings.

The keystore's journal names the last event that changed rules. If the database lacks this event, it was restored, and
revoked API keys may be valid again. Then the vertex stops itself.
"""

from datetime import timedelta

import msgspec
import structlog
from celery import shared_task
from django.conf import settings
from django.db import transaction
from django.utils import timezone

from audit import services as audit
from audit.models import Event
from audit.selectors import log_contains
from keys import queries, stopping
from keys.receipts.audit_heads import own_log_was_cut
from keystore import JournalChanged, keystore
from vertex.celery import app
from vertex.liveness import set_reconciled

log = structlog.get_logger()
RECORD = "audit/rules"
# Names of the audit events that record a change of the rules: which calls are allowed.
CHANGES = (
    "api_key.revoked",
    "decision.taken",
    "peer.accepted",
    "peer.removed",
    "peer.resumed",
    "peer.suspended",
    "policy.attached",
    "policy.caller_removed",
    "policy.callers_replaced",
    "policy.detached",
    "policy.grants_removed",
    "policy.of_user",
    "policy.rule_added",
    "policy.rule_removed",
    "standing_approval.ended",
    "vertex.started",
    "vertex.stopped",
)
SETTINGS = ("VERTEX_TWO_PERSON", "VERTEX_EXPORT", "VERTEX_BACKUP")
_RECENT = timedelta(minutes=1)


def schedule_rules_check() -> None:
    """Have a worker run `check_rules` if rules changed within the last minute.

    The periodic sweep calls this, and can't open the keystore itself.
    """
    if queries.has_event_since(CHANGES, timezone.now() - _RECENT):
        app.send_task("keys.check_rules", queue="life")


@shared_task(name="keys.check_rules")
def check_rules() -> None:
    """Stop the vertex if the database was restored to a state with older rules.

    The keystore's journal names the latest event that changed rules. A restored database lacks this event.
    """
    journal = keystore().journal
    before = journal.read(RECORD)
    if before is not None:
        seq, digest = msgspec.msgpack.decode(before, type=tuple[int, bytes])
        if not log_contains(seq, digest):
            log.error("rules_restored", lost_event=seq)
            stopping.stop(actor="system", reason="the database was restored: it may have older rules")
    last = Event.objects.filter(action__in=CHANGES).order_by("-seq").first()
    now = msgspec.msgpack.encode((last.seq, bytes(last.hash))) if last is not None else None
    if now is None or now == before:
        return
    try:
        journal.swap(RECORD, before, now)
    except JournalChanged:
        log.info("rules_kept_by_another_worker")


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
