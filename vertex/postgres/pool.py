"""Connections to PostgreSQL that a process keeps between requests.

Django's own pool connects in a background thread, so callers wait while the server is down. Here the calling thread
connects itself, and gets an error at once.
"""

import select
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import Any

import psycopg
from psycopg.pq import TransactionStatus

Connection = psycopg.Connection[Any]

BUSY = 10.0  # seconds that a caller waits while all connections are in use
RETRY = 0.2  # seconds between two attempts to connect


class Pool:
    """A pool of at most `size` connections, each used by one thread at a time."""

    patience = 0.0
    """Seconds for which a caller retries to connect. Workers set it, because no client waits for their answer and a
    running protocol should survive a short failure."""

    def __init__(self, size: int) -> None:
        self._places: SimpleQueue[None] = SimpleQueue()  # a semaphore; that of `threading` is not compiled
        for _ in range(size):
            self._places.put(None)
        self._kept: deque[Connection] = deque()
        self._failure, self._failed_at = "", 0.0

    def take(self, connect: Callable[[], Connection]) -> Connection:
        """Return a connection. Raise OperationalError if all stay in use for `BUSY` seconds or connecting fails."""
        begun = time.monotonic()
        try:
            self._places.get(timeout=BUSY)
        except Empty:
            raise psycopg.OperationalError(
                f"all connections of this process were in use for {BUSY:.0f} s: increase VERTEX_DB_POOL"
            ) from None
        try:
            return self._take_kept() or self._connect(connect, begun)
        except BaseException:
            self._places.put(None)
            raise

    def give_back(self, connection: Connection) -> None:
        """Keep the connection for the next caller, or close it if it is broken or in a transaction.

        If it is broken, also close the unused ones. They lead to the same server, which may be silent or read-only.
        """
        if connection.pgconn.transaction_status == TransactionStatus.IDLE:
            self._kept.append(connection)
        else:
            if connection.closed:
                self.close()
            connection.close()
        self._places.put(None)

    def close(self) -> None:
        """Close the unused connections."""
        with suppress(IndexError):  # other threads take connections too
            while True:
                self._kept.pop().close()

    def _take_kept(self) -> Connection | None:
        while True:
            try:
                connection = self._kept.pop()
            except IndexError:
                return None
            if not _closed_by_server(connection):
                return connection
            connection.close()

    def _connect(self, connect: Callable[[], Connection], begun: float) -> Connection:
        """Return a new connection. Retry until `patience` seconds after `begun`, then raise OperationalError.

        If another thread has failed to connect after that time, raise its error without an attempt. The server is then
        probably down, and each attempt could take seconds.
        """
        while self._failed_at <= begun + self.patience:
            try:
                return connect()
            except psycopg.OperationalError as error:
                self._failure, self._failed_at = str(error), time.monotonic()
                time.sleep(min(RETRY, self.patience))
        raise psycopg.OperationalError(self._failure)


def _closed_by_server(connection: Connection) -> bool:
    """Return whether the server has closed an idle connection, which makes its socket readable."""
    poll = select.poll()
    poll.register(connection.fileno(), select.POLLIN)
    return bool(poll.poll(0))
