"""Calls whose errors must not stop `listen`."""

from collections.abc import Callable
from typing import TypeVar

import structlog
from django.db import connections

from vertex.liveness import record_if_outage

log = structlog.get_logger()
T = TypeVar("T")


def call_safely(call: Callable[[], T]) -> T | None:
    """Call a function that uses the database. Log its errors and return None, so that they don't stop `listen`."""
    try:
        return call()
    except Exception as error:
        log.exception("listen_failed")
        record_if_outage(error)
        return None
    finally:
        connections.close_all()
