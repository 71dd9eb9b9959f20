"""Outages of this vertex's PostgreSQL and Redis: the exceptions that mean one, its cause, and work that outlasts it."""

import time
from collections.abc import Callable
from typing import TypeVar

import psycopg
import redis
import structlog
from django.db import InterfaceError, OperationalError, ProgrammingError, connection
from kombu import exceptions as kombu_exceptions

from vertex.postgres.pool import Busy

log = structlog.get_logger()
T = TypeVar("T")
RETRY_IN = 0.5  # seconds between two tries while a back end is away


def is_backend_down(exc: BaseException | None) -> bool:
    """Return whether the exception means that PostgreSQL or Redis is down, or that the database is being restored."""
    return bool(cause_of_outage(exc))


def cause_of_outage(exc: BaseException | None) -> str:
    """Return the outage that an exception means, without addresses or other details. Return "" for other exceptions."""
    match exc:
        case Busy() | OperationalError(__cause__=Busy()):
            return "this vertex is busy: all database connections of a process are in use"
        case OperationalError() | InterfaceError() | psycopg.OperationalError():
            return "the database of this vertex does not answer"
        case ProgrammingError(__cause__=psycopg.errors.UndefinedTable() | psycopg.errors.InsufficientPrivilege()):
            return "the database of this vertex lacks tables or rights, as during a restore"
        case ProgrammingError(__cause__=psycopg.errors.UndefinedColumn()):
            return "the database of this vertex lacks a column, as before its migration"
        case redis.OutOfMemoryError():
            return "the Redis of this vertex is full"
        case kombu_exceptions.OperationalError():
            return cause_of_outage(exc.__cause__) or "the Redis of this vertex does not answer"
        case redis.RedisError():
            return "the Redis of this vertex does not answer"
    return ""


def despite_outages(work: Callable[[], T], *, until: float = 0.0) -> T:
    """Do idempotent work outside a transaction. If a back end fails, try again at once, with a new connection.

    Go on trying until `time.monotonic` has reached `until`. Then raise the last error.
    """
    has_failed = False
    while True:
        try:
            return work()
        except Exception as error:
            if not is_backend_down(error):
                raise
            log.exception("work_interrupted")
            connection.close()
            if has_failed:
                if (left := until - time.monotonic()) <= 0:
                    raise
                time.sleep(min(RETRY_IN, left))
            has_failed = True
