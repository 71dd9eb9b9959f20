"""The Celery application, which the workers run."""

import logging
import os
from typing import Any

import kombu
from celery import Celery
from celery.app.amqp import AMQP
from celery.signals import after_setup_logger
from django.conf import settings

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "vertex.settings")


class Connection(kombu.Connection):
    """A connection that retries every two seconds if the broker is down. Kombu's own pauses grow to half a minute."""

    def ensure_connection(self, *args: Any, **kwargs: Any) -> kombu.Connection:  # type: ignore[override]
        kwargs["interval_step"] = 0
        return super().ensure_connection(*args, **kwargs)


class Broker(AMQP):
    """Celery's broker interface, which uses `Connection`."""

    Connection = Connection


app = Celery("vertex", amqp=Broker)
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()


@after_setup_logger.connect
def _keep_log_level(logger: logging.Logger, **_: Any) -> None:
    """Give a worker's log the level of VERTEX_LOG_LEVEL. Celery has just set its own, which is WARNING."""
    logger.setLevel(settings.LOG_LEVEL)
