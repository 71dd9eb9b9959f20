"""Django's database backend for PostgreSQL, with the connection pool of `vertex.postgres.pool`."""

import threading
from functools import cache, cached_property
from inspect import unwrap
from typing import Any

from django.db import connections
from django.db.backends.base.base import NO_DB_ALIAS
from django.db.backends.postgresql import base

from vertex.postgres import prepared
from vertex.postgres.pool import Connection, Pool

# Django finds a thread's connection some 70 times in a signature. Its own storage for this also serves event loops,
# and is five times as slow.
connections._connections = threading.local()  # type: ignore[attr-defined]
pool_of = cache(Pool)  # returns the same pool for the same size


class DatabaseWrapper(base.DatabaseWrapper):
    """A database connection from the pool.

    `OPTIONS["pool"]` is the maximum number of connections in a process. 0 means that there is no pool and no limit."""

    pool = None  # disables Django's own pool

    @cached_property
    def _pool(self) -> Pool | None:
        size = self.settings_dict["OPTIONS"].get("pool")
        return pool_of(size) if size and self.alias != NO_DB_ALIAS else None

    def get_new_connection(self, conn_params: dict[str, Any]) -> Connection:
        return prepared.Connection.connect(**conn_params)

    def libpq_parameters(self) -> dict[str, Any]:
        """Return the parameters for a connection outside Django and the pool."""
        parameters = self.get_connection_params()
        return {name: value for name, value in parameters.items() if name not in prepared.PSYCOPGS_OPTIONS}

    # Django checks before each of these calls that the thread runs no event loop. No such thread uses the database.
    ensure_connection = unwrap(base.DatabaseWrapper.ensure_connection)
    commit = unwrap(base.DatabaseWrapper.commit)
    rollback = unwrap(base.DatabaseWrapper.rollback)
    close = unwrap(base.DatabaseWrapper.close)

    def validate_thread_sharing(self) -> None:
        """Check nothing, because each thread finds only its own wrapper."""

    def set_autocommit(self, autocommit: bool, force_begin_transaction_with_broken_autocommit: bool = False) -> None:
        """Begin or end a transaction as Django does, without its health check and its log of queries."""
        self.validate_no_atomic_block()
        self.ensure_connection()
        self._set_autocommit(autocommit)  # type: ignore[attr-defined]
        self.autocommit = autocommit
        if autocommit and self.run_commit_hooks_on_set_autocommit_on:
            self.run_and_clear_commit_hooks()
            self.run_commit_hooks_on_set_autocommit_on = False

    def _commit(self) -> None:
        if self.connection is not None:
            with self.wrap_database_errors:
                self.connection.commit()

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
        self.connection = taken = self._pool.take(connect)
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
        """Give the connection back to the pool."""
        if self._pool is None:
            super()._close()  # type: ignore[misc]
        elif self.connection is not None:
            given, self.connection = self.connection, None
            given.unsent.clear()
            self._pool.give_back(given)
