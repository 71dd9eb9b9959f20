"""The Celery application, which the workers run."""

import os
from typing import Any

import kombu
import structlog
from celery import Celery
from celery.app.amqp import AMQP
from celery.signals import worker_init, worker_ready
from django.conf import settings

from server.tuning import tune_process

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "vertex.settings")


class Connection(kombu.Connection):
    """A connection that retries every two seconds if the broker is down. Kombu's own pauses grow to half a minute."""

    def ensure_connection(self, *args: Any, **kwargs: Any) -> kombu.Connection:  # type: ignore[override]
        return super().ensure_connection(*args, **kwargs | {"interval_step": 0})


class Broker(AMQP):
    """Celery's broker interface, which uses `Connection`."""

    Connection = Connection


app = Celery("vertex", amqp=Broker)
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()
log = structlog.get_logger()


@worker_init.connect
def _worker_init(**kwargs: Any) -> None:
    """Check that the keystore can be used and belongs to this database. Otherwise end the worker."""
    from keys.calls.sealed_secrets import ensure_box
    from keys.host_changes import check_restore
    from keys.vertex_identity import ensure_node
    from keystore import KeystoreError, keystore
    from vertex.postgres.pool import Pool

    tune_process()
    Pool.patience = 10.0
    try:
        ensure_node()
        ensure_box()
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
    from vertex.liveness import start_heartbeat

    start_heartbeat("worker")
