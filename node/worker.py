"""The start and end of a worker. Celery imports this module, because `CELERY_IMPORTS` names it."""

import math
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Thread
from typing import Any

import redis
import structlog
from celery.signals import worker_init, worker_ready, worker_shutdown, worker_shutting_down
from django.conf import settings

from keys import clock
from keys.calls.sealed_secrets import ensure_box
from keys.erasures.epochs import worker_epochs
from keys.erasures.uncopied import declare_uncopied
from keys.identity_switch import complete_switch
from keys.safeguards.host_changes import MarkKeeper, check_restore
from keys.vertex_identity import ensure_node
from keystore import KeystoreError
from keystore.base import RootKeyError
from keystore.opening import fetch_master_keys, keep_closed
from keystore.root_keys import DONT_RESTART
from node import arithmetic_check
from node.replacement import Replacement, report_ready, supervisor_channel
from node.root_key import RootKeyWatch
from peers.own_keys import ensure_card
from server.tuning import tune_process
from vertex import liveness, metrics, probe, shutdown
from vertex.celery import holds_shares
from vertex.outages import despite_outages
from vertex.postgres import migration_guard
from vertex.postgres.pool import Pool

log = structlog.get_logger()
worker_shutting_down.connect(shutdown.begin)


@worker_init.connect
def _worker_init(**kwargs: Any) -> None:
    """Check the arithmetic, and that the keystore can be used and belongs to this database. Otherwise end the worker.

    Wait while PostgreSQL or Redis is down, or migrations are unapplied.
    """
    tune_process()
    migration_guard.require()
    if not holds_shares():
        keep_closed()  # nothing would replace this worker after an erasure, so no share may ever enter its memory
        return
    if not arithmetic_check.multiplies_correctly():
        raise SystemExit(f"this worker can't start, because {arithmetic_check.FAULT}: {arithmetic_check.REMEDY}")
    # Celery sets its handler later, and a container's first process ignores a signal without one.
    usual = signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    try:
        fetch_master_keys()  # a signal may interrupt this, and the command must not inherit blocked signals
        despite_outages(_uninterrupted()(_prepare), until=math.inf)
    except RootKeyError as error:
        raise SystemExit(f"this worker can't use its keystore: {error}. {DONT_RESTART}") from error
    except KeystoreError as error:
        raise SystemExit(f"this worker can't use its keystore: {error}") from error
    except Exception as error:  # Celery would log the error and start the worker anyway
        log.exception("worker_can_not_start")
        raise SystemExit(f"this worker can't start: {error}") from error
    finally:
        signal.signal(signal.SIGTERM, usual)
    Pool.patience = 10.0


@contextmanager
def _uninterrupted() -> Iterator[None]:
    """Exit at SIGTERM or SIGINT only after the block, because an interrupted HSM login counts as a refused PIN."""
    numbers, received = (signal.SIGTERM, signal.SIGINT), list[int]()
    usual = {number: signal.signal(number, lambda caught, _: received.append(caught)) for number in numbers}
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, numbers)  # the vendor's library may not retry a system call
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        for number, handler in usual.items():
            signal.signal(number, handler)
        if received:
            sys.exit()


def _prepare() -> None:
    """Compare the keystore with the database, and create the vertex's own keys."""
    probe.touch()
    liveness.connection().ping()
    worker_epochs()
    ensure_node()
    ensure_box()
    check_restore()
    complete_switch()
    ensure_card()
    if settings.VERTEX_KEYSTORE_UNCOPIED:
        declare_uncopied(clock.now())  # it also covers the erasures from before it was set


@worker_ready.connect
def _worker_ready(sender: Any, **kwargs: Any) -> None:
    queues = [name for name in settings.CELERY_TASK_QUEUES if name in sender.app.amqp.queues.consume_from]
    metrics.counts.start("worker")
    if holds_shares():
        _start_with_keystore(queues)
    else:
        _start_without_keystore(queues)


def _start_without_keystore(queues: list[str]) -> None:
    liveness.start_heartbeat("sender", queues)  # it must not pass for a worker that can take calls
    report_ready(supervisor_channel())
    probe.mark_started()

    def end(**_: Any) -> None:
        shutdown.finish()
        with suppress(redis.RedisError):
            metrics.counts.share()

    worker_shutdown.connect(end, weak=False)


def _start_with_keystore(queues: list[str]) -> None:
    liveness.start_heartbeat("worker", queues)
    keeper = MarkKeeper()
    Thread(target=keeper.run, name="mark", daemon=True).start()
    Thread(target=RootKeyWatch().run, name="root-key", daemon=True).start()
    replacement = Replacement()
    replacement.start()
    probe.mark_started()

    def end(**_: Any) -> None:
        shutdown.finish()
        keeper.try_update()  # a restore begins by stopping the workers
        with suppress(redis.RedisError):
            replacement.end()
            metrics.counts.share()

    worker_shutdown.connect(end, weak=False)
