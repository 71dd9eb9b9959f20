"""`manage.py listen`: receive notifications from the relays, wake sessions, and queue tasks that were lost.

It also reports that this process is alive.
"""

import signal
import sys
import time
from collections.abc import Callable, Sequence
from functools import partial
from itertools import count
from threading import Event, Thread
from typing import Any

import psycopg
import structlog
from django.conf import settings
from django.core.management.base import BaseCommand
from django.db import connection, connections

from audit import services as audit
from audit.services.decisions import expire as decisions_expire
from keys import host_changes, retention
from keys.calls import sealed_secrets, worker_calls
from keys.models import ProtocolSession
from keys.policies.external import delete_old_questions
from keys.receipts.audit_heads import compare_heads
from keys.sessions import services as sessions
from keys.sessions.relays import inbox, relay, resolve
from keys.sessions.sweep import sweep as sweep_sessions
from keys.webhooks import sending as webhooks
from relay.client import News, RelayRefused, RelayUnavailable
from reshare.orders import wake
from reshare.services import clean_up, restore_backup
from vertex import probe
from vertex.celery import app
from vertex.errors import is_backend_down
from vertex.liveness import partly_reconciled, reconciled, set_reconciled, start_heartbeat
from vertex.postgres.rows import execute

log = structlog.get_logger()
LISTEN_LOCK = 0x7665_7274  # number of the database lock that only one `listen` can hold; the others wait
INBOX_WAIT = 10_000  # milliseconds that the relay may wait for news before it answers
RETRY_IN = 1.0  # seconds until the next call to a relay that did not answer
CLEAN_EVERY = 15  # number of sweeps after which old rows are deleted
# Seconds to wait after an answer, so that the next one has all news of that time. The second is for many busy rooms.
PAUSE, BUSY_PAUSE = 0.05, 0.25
# Finds a row if the sweep may have work: a call or session that no worker has, although it is older than a second.
_UNATTENDED = """
    SELECT FROM keys_operation AS call WHERE state = 'pending' AND created_at < now() - interval '1 second'
       AND (SELECT id FROM keys_protocolsession WHERE operation_id = call.id) IS NULL
     UNION ALL
    SELECT FROM keys_protocolsession WHERE finished_at IS NULL AND created_at < now() - interval '1 second'
       AND (lease_until IS NULL OR lease_until < now())
"""


class Command(BaseCommand):
    help = "Receive the relays' news for this vertex, and queue work that no worker does."

    def handle(self, *args: Any, **options: Any) -> None:
        # Without a handler, the first process of a container ignores SIGTERM.
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
        has_heartbeat = False
        while True:
            try:
                with stand_by() as lock:
                    set_reconciled(False)
                    if not has_heartbeat:
                        start_heartbeat("listen")
                        has_heartbeat = True
                    listen(relay_urls(), inbox(), lock)
            except Exception as error:
                if not is_backend_down(error):
                    raise
                log.warning("listen_waits_for_back_end", error=str(error))
                connections.close_all()
                probe.touch()
                time.sleep(RETRY_IN)


def stand_by() -> psycopg.Connection[Any]:
    """Wait for the database lock that only one `listen` process can hold.

    Return the connection that holds the lock. The lock is released when this connection closes.
    """
    parameters = {**connection.get_connection_params()}
    parameters.pop("pool", None)
    for driver_only in ("context", "prepare_threshold", "cursor_factory"):
        parameters.pop(driver_only, None)
    lock = psycopg.connect(**parameters, autocommit=True)
    while True:
        row = lock.execute("SELECT pg_try_advisory_lock(%s)", [LISTEN_LOCK]).fetchone()
        if row and row[0]:
            return lock
        probe.touch()
        time.sleep(1.0)


def listen(urls: list[str], address: str, lock: psycopg.Connection[Any]) -> None:
    """Receive the notifications for the inbox `address` from these relays, and queue due work regularly.

    Return if the lock is lost because its connection broke. Another `listen` may then be active, so the caller must get
    the lock again before it goes on.
    """
    stop, backlog = Event(), False
    for url in urls:
        Thread(target=follow_relay, args=[url, address, stop], name="listen", daemon=True).start()
    try:
        for number in count():
            call_safely(sweep_once)
            if backlog or number % CLEAN_EVERY == 0:
                backlog = bool(call_safely(clean_once))
            lock.execute("SELECT 1")
            time.sleep(settings.VERTEX_SWEEP)
    except psycopg.Error as error:
        log.warning("listen_lock_lost", error=str(error))
    finally:
        stop.set()


def relay_urls() -> list[str]:
    """Return the URLs of all relays that requests may name or that open sessions use."""
    used = ProtocolSession.objects.filter(finished_at=None).values_list("relay", flat=True).distinct()
    return sorted({resolve(None), *map(resolve, settings.VERTEX_RELAY_ALLOWED), *used})


def follow_relay(url: str, address: str, stop: Event) -> None:
    """Poll this vertex's inbox at one relay until `stop` is set.

    A lost notification does no harm, because `sweep_once` finds the same work later.
    """
    client, cursor, refused = relay(url), "", ""
    while not stop.is_set():
        try:
            answer = client.inbox(address, after=cursor, wait=INBOX_WAIT)
        except RelayUnavailable:  # the relay client logs this error itself
            time.sleep(RETRY_IN)
            continue
        except RelayRefused as refusal:
            if str(refusal) != refused:  # log a refusal once, not at each retry
                refused = str(refusal)
                log.warning("relay_refused", relay=url, error=refused)
            time.sleep(RETRY_IN)
            continue
        except Exception:
            log.exception("relay_not_heard", relay=url)
            time.sleep(RETRY_IN)
            continue
        handle_news(answer.news)
        cursor = answer.cursor
        time.sleep(BUSY_PAUSE if len({each.room for each in answer.news if each.event == "message"}) > 1 else PAUSE)


def handle_news(news: Sequence[News]) -> None:
    """Handle notifications from a relay: a room is full, was refused, or has new messages."""
    for each in news:
        if each.event == "full":
            call_safely(partial(sessions.room_full, room=each.room, filled=each.filled, size=each.room_size))
        elif each.event == "refused":
            err_type = each.err_type or "unknown"
            call_safely(partial(sessions.room_refused, room=each.room, err_type=err_type, party=each.refused_by))
    if rooms := {each.room for each in news if each.event == "message"}:
        call_safely(partial(sessions.room_messages, rooms=rooms))


def sweep_once() -> None:
    """Queue all tasks that are due but that no worker performs.

    If database and keystore have not been compared since the start, queue that comparison. Once some keys can sign,
    also do what their signatures need.
    """
    if not (complete := reconciled()):
        app.send_task("reshare.reconcile", queue="life")
        if not partly_reconciled():
            return
    if execute(_UNATTENDED):
        if complete:
            worker_calls.requeue_lost_calls()
        sweep_sessions()
    host_changes.schedule_rules_check()
    webhooks.schedule_due_deliveries()
    compare_heads()
    if complete:
        wake.sweep()


def clean_once() -> bool:
    """Do the periodic work that is not urgent, such as deleting old rows. Return whether work may be left."""
    if not reconciled():
        return True
    restore_backup.requeue_lost_agreements()
    sealed_secrets.request_renewal()
    delete_old_questions()
    decisions_expire()
    audit.record_counted_refusals()
    return clean_up.request_clean_up() | (max(retention.delete_expired().values()) >= retention.BATCH)


def call_safely(call: Callable[[], object]) -> object:
    """Call a function that uses the database. Log its errors and return None, so that they don't stop `listen`."""
    try:
        return call()
    except Exception as error:
        if is_backend_down(error):
            log.warning("listen_failed", error=str(error))
        else:
            log.exception("listen_failed")
        return None
    finally:
        connections.close_all()
