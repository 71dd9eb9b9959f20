"""The start of a worker. Celery imports this module, because `CELERY_IMPORTS` names it."""

from threading import Thread
from typing import Any

import structlog
from celery.signals import worker_init, worker_ready, worker_shutdown
from django.conf import settings

from keys.calls.sealed_secrets import ensure_box
from keys.host_changes import MarkKeeper, check_restore
from keys.vertex_identity import ensure_node
from keystore import KeystoreError, keystore
from peers.own_keys import ensure_card
from server.tuning import tune_process
from vertex import metrics
from vertex.liveness import start_heartbeat
from vertex.postgres.pool import Pool

log = structlog.get_logger()


@worker_init.connect
def _worker_init(**kwargs: Any) -> None:
    """Check that the keystore can be used and belongs to this database. Otherwise end the worker."""
    tune_process()
    Pool.patience = 10.0
    try:
        ensure_node()
        ensure_box()
        ensure_card()
        check_restore()
    except KeystoreError as error:
        raise SystemExit(f"this worker can't use its keystore: {error}") from error
    except Exception as error:  # Celery would log the error and start the worker anyway
        log.exception("worker_can_not_start")
        raise SystemExit(f"this worker can't start: {error}") from error
    if keystore().kind == "files" and not settings.VERTEX_KEYSTORE_UNCOPIED:
        log.warning("keystore_may_be_copied", advice="if it never is, set VERTEX_KEYSTORE_UNCOPIED=1: docs/keystore.md")


@worker_ready.connect
def _worker_ready(**kwargs: Any) -> None:
    start_heartbeat("worker")
    metrics.counts.start("worker")
    keeper = MarkKeeper()
    Thread(target=keeper.run, name="mark", daemon=True).start()
    worker_shutdown.connect(lambda **_: keeper.try_update(), weak=False)  # a restore begins by stopping the workers
