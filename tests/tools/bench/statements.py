"""The number of SQL statements that vertices send, as PostgreSQL's `pg_stat_statements` counts them."""

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

import psycopg

from cluster.embedded import POSTGRES_SETTINGS, EmbeddedServers
from tests.tools.bench import queries
from tests.tools.bench.figures import say

IDLE = 4.0  # seconds in which the idle vertices' statements are counted


class CountingServers(EmbeddedServers):
    """Servers whose PostgreSQL counts statements."""

    settings: Mapping[str, str] = POSTGRES_SETTINGS | {"shared_preload_libraries": "pg_stat_statements"}


class StatementCounter:
    """A counter of a role's statements in some databases. Create it while the vertices are idle.

    `counts` has the result of each `counting` block. It stays empty if the server doesn't count statements.
    """

    def __init__(self, databases: Sequence[queries.Connection], role: str) -> None:
        self._databases, self._role = databases, role
        self._idle: float | None = None  # statements per second
        self.counts: list[int] = []
        try:
            for database in databases:
                queries.install_statement_statistics(database)
            before = self._total()
        except psycopg.Error as error:
            say(f"statements are not counted: {error}")
        else:
            time.sleep(IDLE)
            self._idle = (self._total() - before) / IDLE

    @contextmanager
    def counting(self) -> Iterator[None]:
        """Count the statements during the block, less those of idle vertices."""
        if self._idle is None:
            yield
            return
        begun, before = time.monotonic(), self._total()
        yield
        self.counts.append(round(self._total() - before - self._idle * (time.monotonic() - begun)))

    def _total(self) -> int:
        return sum(queries.statements_of(database, self._role) for database in self._databases)
