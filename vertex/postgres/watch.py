"""A thread that ends calls to PostgreSQL whose answer will never come.

TCP's limits don't notice a proxy or a frozen server that acknowledges packets and answers nothing. A fixed time-out
would also end migrations and waits for locks. So the thread asks on a new connection whether the server still works on
a long call. If not, it closes the call's socket, and ends the session on the server, which releases its locks.
"""

import os
import socket
import threading
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from functools import partial
from math import ceil
from typing import Any
from weakref import WeakSet

import psycopg
import structlog
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from vertex.postgres import logins, queries

log = structlog.get_logger()

EVERY = 5.0  # seconds between two checks, and in which the server must answer one
STRIKES = 3  # number of checks in a row that must find a call abandoned
POOLED_STRIKES = 24  # the same if a pooler keeps the question waiting, as it does while all its sessions are taken
# libpq puts this after the severity of a server's error, in every language. Errors of a login have no SQLSTATE.
_FROM_SERVER = ":  "


def is_refusal(error: psycopg.OperationalError) -> bool:
    """Return whether a connection has failed because a server answered and refused it."""
    return _FROM_SERVER in str(error)


class Watch:
    """The state of one connection's calls. Enter it for as long as a call waits for the server."""

    def __init__(self) -> None:
        self.steps = 0  # odd while a call waits; counting is cheaper than reading a clock
        self.checked_steps = self.strikes = 0
        self.session: queries.Session | None = None
        self.server = ""
        self._socket = self._inode = self._announced_pid = -1

    def __enter__(self) -> None:
        self.steps += 1

    def __exit__(self, *_: object) -> None:
        self.steps += 1

    def start(self, connection: psycopg.Connection[Any], parameters: Mapping[str, Any]) -> None:
        """Watch a new connection that was made with these parameters of libpq."""
        info = connection.info  # of several hosts, only the connected one knows the session
        place = {"host": info.host, "hostaddr": info.hostaddr or None, "port": info.port}
        self.server = make_conninfo(**{**parameters, **place, "target_session_attrs": "any"})
        self._socket, self._announced_pid = connection.fileno(), info.backend_pid
        self._inode = os.fstat(self._socket).st_ino
        _watcher.add(self)

    def is_waiting(self) -> bool:
        """Return whether the call that waited at the last check still waits."""
        return self.steps == self.checked_steps and self.steps % 2 == 1

    def is_pooled(self) -> bool:
        """Return whether the connection leads to a pooler, which announces another process id than the server's."""
        return self.session is not None and self.session[0] != self._announced_pid

    def cut(self) -> None:
        """Shut the socket down, so that the waiting call raises OperationalError."""
        with suppress(OSError):
            copy = os.dup(self._socket)
            try:
                if os.fstat(copy).st_ino == self._inode:  # otherwise the number belongs to another file by now
                    with socket.socket(fileno=os.dup(copy)) as ours:
                        ours.shutdown(socket.SHUT_RDWR)
            finally:
                os.close(copy)


class _Watcher:
    """The watches of this process, and the thread that checks them."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Forget all watches. A forked process has no thread yet, and must not cut its parent's connections."""
        self._lock = threading.Lock()
        self._watches: WeakSet[Watch] = WeakSet()
        self._has_thread = False

    def add(self, watch: Watch) -> None:
        with self._lock:
            self._watches.add(watch)
            if not self._has_thread:
                threading.Thread(target=self._run, name="database-watch", daemon=True).start()
                self._has_thread = True

    def waiting(self) -> Iterator[Watch]:
        """Yield the watches whose calls have waited since the last check."""
        with self._lock:
            watches = list(self._watches)
        for watch in watches:
            if watch.is_waiting():
                yield watch
            else:
                watch.checked_steps, watch.strikes = watch.steps, 0

    def _run(self) -> None:
        pause = threading.Event()
        while not pause.wait(EVERY):
            try:
                check()
            except Exception:
                log.exception("database_watch_failed")


_watcher = _Watcher()
os.register_at_fork(after_in_child=_watcher.reset)


def check() -> None:
    """Check all calls that have waited since the last check. End those that were abandoned `STRIKES` times in a row."""
    by_server: dict[str, list[Watch]] = {}
    for watch in _watcher.waiting():
        by_server.setdefault(watch.server, []).append(watch)
    for server, watches in by_server.items():
        working, limit = _working(server, watches)
        for watch in watches:
            watch.strikes = 0 if watch in working else watch.strikes + 1
        if abandoned := [watch for watch in watches if watch.strikes >= limit and watch.is_waiting()]:
            log.warning("database_is_silent", connections=len(abandoned))
            for watch in abandoned:
                watch.cut()
            with suppress(psycopg.Error), closing(connect_briefly(server)) as connection:
                queries.end_sessions(connection, [watch.session for watch in abandoned if watch.session])


def _working(server: str, watches: list[Watch]) -> tuple[list[Watch], int]:
    """Return the watches on whose calls the server works or may work, and the strikes that end the other calls."""
    try:
        connection = connect_briefly(server)
    except psycopg.OperationalError as error:  # a server that refuses the login, for example if it is full, still works
        return watches if is_refusal(error) else [], STRIKES
    with suppress(psycopg.Error), closing(connection):
        sessions = queries.working_sessions(connection)
        return [watch for watch in watches if watch.session in sessions], STRIKES
    return [], POOLED_STRIKES if any(watch.is_pooled() for watch in watches) else STRIKES


class _Brief(psycopg.Connection[Any]):
    """A connection on which each call raises psycopg.Error after `EVERY` seconds."""

    def wait(self, gen: Any, interval: float = 0.1, timeout: float | None = None) -> Any:
        return super().wait(gen, interval, EVERY)


def connect_briefly(server: str) -> psycopg.Connection[Any]:
    """Return a connection for short statements, without the setup of a session. `server` is a connection string.

    Its password is the one with which the watched connection began, and may have been rotated since.
    """
    connect = partial(_Brief.connect, server, autocommit=True, connect_timeout=ceil(EVERY))
    try:
        return connect()
    except psycopg.OperationalError as error:
        if not is_refusal(error) or (login := logins.rotated_login(conninfo_to_dict(server))) is None:
            raise
    return connect(user=login["user"], password=login["password"])
