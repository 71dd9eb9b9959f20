"""The process `listen`. It receives news (`node.news`), runs jobs (`node.jobs`), and feeds the SIEM (`node.siem`).

Only one such process of a vertex is active, and only that one sends heartbeats. The others stand by, and
one of them takes over if the active one ends, or reaches fewer relays (`vertex.contacts`).
"""

import sys
import time
from contextlib import closing
from functools import partial
from itertools import count
from threading import Event, Thread
from typing import NoReturn

import psycopg
import structlog
from django.conf import settings
from django.db import connections

from keys.sessions.inboxes import are_inboxes_exposed, inboxes_at, separate_inboxes
from node.jobs import Job, due_jobs, run_jobs
from node.news import follow_relay, keep_letterboxes, relay_urls
from node.notices.watching import watch_notices
from node.safely import call_safely
from node.siem import feed_siem
from vertex import contacts, metrics, probe
from vertex.liveness import record_interruption, set_reconciled, start_heartbeat
from vertex.locks import ProcessLock
from vertex.outages import is_backend_down

log = structlog.get_logger()
LISTEN_LOCK = 0x7665_7274  # number of the database lock that only one `listen` can hold; the others wait
ROLE = "listen"  # the queue that its replicas share in `vertex.contacts`
RETRY_IN = 1.0  # seconds until the next try, if the lock is taken or a back end does not answer
LEAVE_FOR = 10.0  # seconds for which a process that yields leaves the lock to its replicas
CHECK_INBOXES = 15  # sweeps between two checks whether the inboxes must be replaced
_terminated = Event()


def terminate(*_: object) -> NoReturn:
    """Handle SIGTERM. The loops check a flag too, because a cancelled query can replace SystemExit with an error."""
    _terminated.set()
    sys.exit(0)


def run() -> None:
    """Stand by until the lock is free, and then listen. Begin again if the lock is lost or a back end is down."""
    metrics.counts.start("listen")
    contacts.start("listen", [ROLE])
    log.info("listen_started")
    while not _terminated.is_set():
        try:
            with closing(ProcessLock(LISTEN_LOCK)) as lock:
                stand_by(lock)
                set_reconciled(False)
                record_interruption()
                start_heartbeat("listen", stop=(released := Event()))
                try:
                    separate_inboxes()
                    listen({url: inboxes_at(url) for url in relay_urls()}, lock)
                finally:
                    released.set()
        except Exception as error:
            if not is_backend_down(error):
                raise
            log.exception("listen_waits_for_back_end")
            record_interruption()
            connections.close_all()
            probe.touch()
            time.sleep(RETRY_IN)


def stand_by(lock: ProcessLock) -> None:
    """Wait until this process holds the lock. A replica that reaches more gets the first chance, but may not use it."""
    leave_until = time.monotonic() + LEAVE_FOR
    while (contacts.yields(ROLE) and time.monotonic() < leave_until) or not lock.try_take():
        probe.touch()
        time.sleep(RETRY_IN)
    contacts.resume(ROLE)


def listen(inboxes: dict[str, list[str]], lock: ProcessLock) -> None:
    """Receive the notifications for these inboxes, by their relay's URL, and queue due work regularly.

    Return if a replica should take over, if the inboxes must be replaced, or if the lock is lost because its connection
    broke. The caller must then release the lock, and get it again before it goes on.
    """
    stop = Event()
    postponed: list[Job] = []
    Thread(target=watch_notices, args=[stop], name="notices", daemon=True).start()
    Thread(target=feed_siem, args=[stop], name="siem", daemon=True).start()
    for url, addresses in inboxes.items():
        for address in addresses:
            Thread(target=follow_relay, args=[url, address, stop], name="listen", daemon=True).start()
        Thread(target=keep_letterboxes, args=[url, stop], name="letterboxes", daemon=True).start()
    try:
        for number in count():
            if _terminated.is_set() or contacts.yields(ROLE):
                return
            if number % CHECK_INBOXES == CHECK_INBOXES - 1 and call_safely(are_inboxes_exposed):
                return
            if contacts.cut_off_since():
                record_interruption()  # the peers' answers can't arrive, so their silence is not their fault
            postponed = call_safely(partial(run_jobs, due_jobs(number, postponed))) or []
            lock.check_held()
            time.sleep(settings.VERTEX_SWEEP)
    except psycopg.Error as error:
        log.warning("listen_lock_lost", error=str(error))
    finally:
        stop.set()
