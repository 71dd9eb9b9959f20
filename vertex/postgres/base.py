"""Django's database backend for PostgreSQL, with the connection pool of `vertex.postgres.pool`.

This overrides private methods. When upgrading Django or psycopg, compare it with Django's backend, and run
`tests/vertex/test_prepared.py` and `test_rows.py` first.
"""

from collections.abc import Hashable, Iterator
from contextlib import ExitStack, contextmanager
from contextvars import ContextVar
from functools import cache, cached_property
from typing import Any

from django.db.backends.base.base import NO_DB_ALIAS
from django.db.backends.postgresql import base

from vertex.postgres import migration_guard, prepared
from vertex.postgres.pool import Connection, Pool

pool_of = cache(Pool)  # returns the same pool for the same size
caller: ContextVar[str | None] = ContextVar("caller", default=None)  # the name of this thread in `Pool.callers`


class DatabaseWrapper(base.DatabaseWrapper):
    """A database connection from the pool.

    `OPTIONS["pool"]` is the maximum number of connections in a process. 0 means that there is no pool and no limit."""

    pool = None  # disables Django's own pool
    # The thread's places in the queues of the pool.
    _lock: Hashable | None = None
    _caller: str | None = None
    _is_locker = False
    _sessions = 0  # the open blocks of `same_session`
    _has_cursor = False  # whether a cursor on the server may need this connection

    @cached_property
    def _pool(self) -> Pool | None:
        size = self.settings_dict["OPTIONS"].get("pool")
        return pool_of(size) if size and self.alias != NO_DB_ALIAS else None

    def bypass_pool(self) -> None:
        """Give this thread connections of its own from now on. It still follows a rotated login."""
        self.close()
        self._pool = None

    def get_new_connection(self, conn_params: dict[str, Any]) -> Connection:
        made = prepared.Connection.connect(**conn_params)
        migration_guard.check(made)
        return made

    def libpq_parameters(self) -> dict[str, Any]:
        """Return the parameters for a connection outside Django and the pool."""
        parameters = self.get_connection_params()
        return {name: value for name, value in parameters.items() if name not in prepared.PSYCOPGS_OPTIONS}

    def set_autocommit(self, autocommit: bool, force_begin_transaction_with_broken_autocommit: bool = False) -> None:
        """Begin or end a transaction, which needs a place in the pool's `lockers` queue."""
        self.validate_no_atomic_block()
        if autocommit and not self._sessions:
            self._leave_lockers()
        if not autocommit:
            self.ensure_connection()
            self._enter_lockers()
        super().set_autocommit(autocommit, force_begin_transaction_with_broken_autocommit)

    @contextmanager
    def queued(self, lock: Hashable) -> Iterator[None]:
        """Do what `vertex.locks.queued` describes."""
        if self._pool is None or self._lock is not None or self._needs_connection():
            yield
            return
        self._pool.locks.enter(lock, before_wait=self.close)
        self._lock = lock
        try:
            yield
        finally:
            self._leave_lock()

    @contextmanager
    def same_session(self) -> Iterator[None]:
        """Keep one connection between the transactions of this block, for a lock or a setting of its session."""
        self.ensure_connection()
        self._enter_lockers()
        self._sessions += 1
        try:
            yield
        finally:
            self._sessions -= 1
            if not (self._sessions or self.in_atomic_block):
                self._leave_lockers()

    def chunked_cursor(self) -> Any:
        cursor = super().chunked_cursor()
        self._has_cursor = self._has_cursor or not self.in_atomic_block  # otherwise it ends with the transaction
        return cursor

    def _needs_connection(self) -> bool:
        """Return whether the thread would lose something with its connection. It then waits in no queue."""
        return self._is_locker or self._has_cursor or self.in_atomic_block or self._sessions > 0

    def _enter_lockers(self) -> None:
        """Wait until this thread may wait for locks. It may then have another connection than before."""
        if self._pool is None or self._needs_connection():
            return
        with ExitStack() as after_failure, self.wrap_database_errors:
            after_failure.callback(self._close)
            self._pool.enter(self._pool.lockers, before_wait=self._give_back)
            after_failure.callback(self._pool.lockers.leave)
            self.ensure_connection()
            after_failure.pop_all()
        self._is_locker = True

    def _leave_lockers(self) -> None:
        if self._pool is not None and self._is_locker:
            self._is_locker = False
            self._pool.lockers.leave()
            if not self._sessions:
                self._leave_lock()

    def _leave_lock(self) -> None:
        if self._pool is not None and self._lock is not None:
            lock, self._lock = self._lock, None
            self._pool.locks.leave(lock)

    def _savepoint_rollback(self, sid: str) -> None:
        self.connection.unsent.clear()  # all unsent statements came after the savepoint
        super()._savepoint_rollback(sid)  # type: ignore[misc]

    def connect(self) -> None:
        """Take a connection from the pool. Django's own `connect` runs only if the pool opens a new connection."""

        def connect() -> Connection:
            super(DatabaseWrapper, self).connect()
            made: Connection = self.connection
            return made

        if self._pool is None:
            connect()
            return
        if self._caller is None and (name := caller.get()) is not None:
            self._pool.enter(self._pool.callers, name)
            self._caller = name
        try:
            self.connection = taken = self._pool.take(connect)
        except BaseException:
            self.connection = None  # Django may have set one that the pool doesn't count
            self._leave_callers()
            raise
        if not taken.autocommit:
            taken.autocommit = True
        self.autocommit = True
        self.close_at = 0.0
        self.in_atomic_block = self.needs_rollback = self.closed_in_transaction = self.errors_occurred = False
        self.savepoint_ids, self.atomic_blocks, self.run_on_commit = [], [], []

    def close_pool(self) -> None:
        """Close the unused connections. Django's tests call this before they drop a database."""
        if self._pool is not None:
            self._pool.close()

    def _close(self) -> None:
        """Give the connection back to the pool, and the places that belong to it."""
        if self._pool is None:
            super()._close()  # type: ignore[misc]
        else:
            self._give_back()
            self._leave_lockers()
            self._leave_callers()

    def _give_back(self) -> None:
        if self._pool is not None and self.connection is not None:
            given, self.connection, self._has_cursor = self.connection, None, False
            given.unsent.clear()
            self._pool.give_back(given)

    def _leave_callers(self) -> None:
        if self._pool is not None and self._caller is not None:
            name, self._caller = self._caller, None
            self._pool.callers.leave(name)
