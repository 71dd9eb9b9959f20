"""The SQL of the advisory locks. Take a lock through `vertex.locks`, which also releases it."""

from collections.abc import Iterable
from typing import Any

import psycopg
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.models import Model
from django.db.models.expressions import RawSQL

from vertex.postgres.prepared import ReadOnly
from vertex.postgres.rows import execute, fetch_each

_TRY_LOCK = "SELECT pg_try_advisory_lock(%s)"
_UNLOCK = "SELECT pg_advisory_unlock(%s)"
_ROW_QUEUE = 0x726F_7773  # the first half of the number of a row's queue: "rows" in ASCII


def row_queue(primary_key: str, *, shared: bool) -> str:
    """Return the expression that a query selects to get its rows' locks in the order of arrival.

    PostgreSQL grants `FOR SHARE` even while a writer waits, so readers could hold off the writer for ever. Advisory
    locks are fair, and are taken before the row's lock. Writers use `vertex.locks.locked_fairly`.
    """
    function = "pg_advisory_xact_lock_shared" if shared else "pg_advisory_xact_lock"
    return f"{function}({_ROW_QUEUE}, hashtext({primary_key}::text))"


def writers_queue(model: type[Model]) -> RawSQL:
    """Return `row_queue` for a writer of this model's rows, as an expression of Django."""
    return RawSQL(row_queue(f"{model._meta.db_table}.{model._meta.pk.column}", shared=False), ())  # noqa: S611


def lock(number: int) -> None:
    """Wait for a lock, and take it on this thread's connection."""
    execute("SELECT pg_advisory_lock(%s)", [number])


def unlock(number: int) -> None:
    """Release a lock of this thread's connection."""
    execute(_UNLOCK, [number])


def try_lock_each(numbers: Iterable[int]) -> list[bool]:
    """Take the locks that are free, on this thread's connection and in one round trip. Return whether each was free."""
    return [is_free for [(is_free,)] in fetch_each(_TRY_LOCK, [[number] for number in numbers])]


def unlock_each(numbers: Iterable[int]) -> None:
    """Release locks of this thread's connection, in one round trip."""
    fetch_each(_UNLOCK, [[number] for number in numbers])


def ping() -> None:
    """Raise Django's database error if this thread's connection is broken."""
    execute("SELECT")


def try_lock_on(database: BaseDatabaseWrapper | psycopg.Connection[Any], number: int) -> bool:
    """Take a lock on this connection if the lock is free. Return whether it was."""
    with database.cursor() as cursor:
        cursor.execute(_TRY_LOCK, [number])
        row = cursor.fetchone()
    return bool(row and row[0])


def unlock_on(database: BaseDatabaseWrapper, number: int) -> None:
    """Release a lock of this connection."""
    with database.cursor() as cursor:
        cursor.execute(_UNLOCK, [number])


def check_writable_on(database: psycopg.Connection[Any]) -> None:
    """Raise psycopg.OperationalError if this connection is broken or read-only."""
    if database.execute("SHOW transaction_read_only").fetchone() != ("off",):
        raise ReadOnly
