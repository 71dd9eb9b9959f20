"""Outages of this vertex's PostgreSQL and Redis: the exceptions that mean one, its cause, and work that outlasts it."""

import time
from collections.abc import Callable
from typing import TypeVar

import psycopg
import redis
import structlog
from django.db import InterfaceError, OperationalError, ProgrammingError, connection
from kombu import exceptions as kombu_exceptions

from vertex.postgres.migration_guard import UNAPPLIED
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
            return "this vertex is busy: its database connection pool is exhausted"
        case OperationalError() | psycopg.OperationalError() if UNAPPLIED in str(exc):
            return UNAPPLIED
        case OperationalError() | psycopg.OperationalError() if "authentication failed" in str(exc):
            return "this vertex's database has refused its password"
        case OperationalError() | InterfaceError() | psycopg.OperationalError():
            return "this vertex's database is not responding"
        case ProgrammingError(__cause__=psycopg.errors.UndefinedTable() | psycopg.errors.InsufficientPrivilege()):
            return "this vertex's database is missing tables or permissions, possibly because it is being restored"
        case ProgrammingError(__cause__=psycopg.errors.UndefinedColumn()):
            return "this vertex's database is missing a column, possibly because it has not been migrated"
        case redis.AuthenticationError():
            return "this vertex's Redis has refused its password"
        case redis.OutOfMemoryError():
            return "this vertex's Redis is full"
        case kombu_exceptions.OperationalError():
            return cause_of_outage(exc.__cause__) or "this vertex's Redis is not responding"
        case redis.RedisError():
            return "this vertex's Redis is not responding"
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
