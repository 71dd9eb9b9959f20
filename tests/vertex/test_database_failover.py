"""Tests with a real PostgreSQL that becomes read-only, or whose connections go silent."""

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import Any

import psycopg
import pytest
from django.db import OperationalError, connection, transaction
from vertex_input.errors import InputError

from cluster.ports import reserve_port
from keys.models import Operation
from node import doctor, health
from tests.faults.wire import Wire
from tests.vertex.servers import database_address, database_url, read_only_database, using_database
from vertex import back_ends, queries
from vertex.errors import as_api_error
from vertex.locks import ProcessLock
from vertex.postgres import rows, watch

pytestmark = [pytest.mark.long, pytest.mark.django_db(transaction=True)]

LOCK = 0x7465_7374
WRITE = "DELETE FROM keys_operation WHERE false"
BECOME_READ_ONLY = "SET default_transaction_read_only = on"


@pytest.fixture
def wire() -> Iterator[Wire]:
    with Wire(database_address()) as made:
        yield made


@pytest.fixture
def database(wire: Wire) -> Iterator[Any]:
    with using_database(database_url(wire.port)) as made:
        yield made


@contextmanager
def checked_often() -> Iterator[list[None]]:
    """Run the watch's checks without its long pauses. Yield a list that grows with each check."""
    stop, checks = threading.Event(), list[None]()

    def run() -> None:
        while not stop.wait(0.02):
            watch.check()
            checks.append(None)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield checks
    finally:
        stop.set()
        thread.join()


def in_one_packet() -> None:
    with transaction.atomic():
        rows.execute_later(WRITE)


def in_a_savepoint() -> None:
    with transaction.atomic(), transaction.atomic():
        Operation.objects.update(task="")


WRITES: dict[str, Callable[[], object]] = {
    "Django's query": lambda: Operation.objects.update(task=""),
    "prepared statement": lambda: rows.execute(WRITE),
    "statements in one packet": in_one_packet,
    "savepoint": in_a_savepoint,
}


@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
def test_write_on_a_read_only_connection_is_an_outage_and_the_next_one_works(database: Any, write: Any) -> None:
    rows.execute(BECOME_READ_ONLY)
    with pytest.raises(OperationalError, match="read-only") as raised:
        write()
    assert as_api_error(raised.value).status == 503
    database.close()
    write()


def test_pool_drops_its_other_connections_to_a_read_only_server(database: Any) -> None:
    other = database.copy()
    other._pool = database._pool
    for each in (database, other):
        each.cursor().execute(BECOME_READ_ONLY)
    other.close()
    with pytest.raises(OperationalError):
        rows.execute(WRITE)
    database.close()
    assert rows.execute(WRITE) == 0


@pytest.mark.parametrize("query", ["", "?target_session_attrs=any"])
def test_probe_and_doctor_report_a_read_only_database_until_it_is_writable(wire: Wire, query: str) -> None:
    with using_database(database_url(wire.port, query=query)):
        with read_only_database():
            with pytest.raises(OperationalError, match="read-only"):
                health._ask_database()  # the probe's own thread would not use this database
            [fault] = doctor.CHECKS["database"]()
        assert (fault.what, "primary" in fault.mend) == ("the database is read-only", True)
        health._ask_database()


def test_url_can_allow_a_read_only_server(wire: Wire) -> None:
    with read_only_database():
        with using_database(database_url(wire.port)), pytest.raises(OperationalError, match="read-only"):
            Operation.objects.count()
        with using_database(database_url(wire.port, query="?target_session_attrs=any")):
            assert Operation.objects.count() == 0


def test_url_can_list_several_hosts(wire: Wire) -> None:
    with using_database(database_url(reserve_port(), wire.port)) as database:
        assert rows.execute(WRITE) == 0
        assert database.connection.info.port == wire.port


def test_listen_gives_up_its_lock_on_a_read_only_server(database: Any) -> None:
    with closing(ProcessLock(LOCK)) as lock:
        assert lock.try_take()
        lock._connection.execute(BECOME_READ_ONLY)
        for call in (lock.check_held, lock.try_take):
            with pytest.raises(psycopg.OperationalError, match="read-only"):
                call()


CALLS = WRITES | {"new statement": lambda: rows.execute("SELECT 'new'")}


@pytest.mark.parametrize("call", CALLS.values(), ids=CALLS)
def test_call_on_a_silent_connection_ends_and_releases_its_locks(wire: Wire, database: Any, call: Any) -> None:
    in_one_packet()
    queries.lock(LOCK)
    wire.silence()
    with checked_often(), pytest.raises(OperationalError):
        call()
    database.close()
    rows.execute("SET lock_timeout = '20s'")
    queries.lock(LOCK)
    call()


def test_rollback_on_a_silent_connection_ends(wire: Wire, database: Any) -> None:
    with checked_often(), transaction.atomic():
        rows.execute(WRITE)
        wire.silence()
        transaction.set_rollback(True)
    assert rows.execute(WRITE) == 0


def test_listen_notices_that_its_lock_has_a_silent_connection(wire: Wire, database: Any) -> None:
    with closing(ProcessLock(LOCK)) as lock:
        wire.silence()
        with checked_often(), pytest.raises(psycopg.OperationalError):
            lock.check_held()


def test_call_ends_if_new_connections_are_refused_too(wire: Wire, database: Any) -> None:
    queries.ping()
    wire.target = ("127.0.0.1", reserve_port())
    wire.silence()
    with checked_often(), pytest.raises(OperationalError):
        queries.ping()


def test_call_ends_if_new_connections_are_silent_too(wire: Wire, database: Any, monkeypatch: Any) -> None:
    monkeypatch.setattr(watch, "STRIKES", 1)
    monkeypatch.setattr("psycopg.connection.timeout_from_conninfo", lambda parameters: 0.2)
    queries.ping()
    wire.silences_new = True
    wire.silence()
    with checked_often(), pytest.raises(OperationalError):
        queries.ping()


@pytest.mark.parametrize("refuses_logins", [False, True])
def test_long_wait_for_a_lock_is_not_ended(database: Any, refuses_logins: bool) -> None:
    queries.ping()
    if refuses_logins:
        database.connection._watch.server += " dbname=missing"
    with closing(ProcessLock(LOCK)) as holder, checked_often() as checks:
        assert holder.try_take()

        def release() -> None:
            while len(checks) < 3 * watch.STRIKES:
                threading.Event().wait(0.01)
            holder.close()

        threading.Thread(target=release).start()
        queries.lock(LOCK)
    assert len(checks) >= 3 * watch.STRIKES


def test_watch_never_cuts_another_socket_with_the_same_number(database: Any) -> None:
    queries.ping()
    ended = connection.connection._watch
    one, other = socket.socketpair()
    with one, other:
        ended._socket = one.fileno()
        ended.cut()
        one.sendall(b"open")
        assert other.recv(4) == b"open"


def test_space_between_two_hosts_is_refused() -> None:
    with pytest.raises(InputError, match="spaces"):
        back_ends.database("postgresql://user@one:5432, two:5432/vertex")


def test_doctor_shows_the_error_of_a_server_once(monkeypatch: pytest.MonkeyPatch, settings: Any) -> None:
    def check() -> Any:
        raise OperationalError("connection refused")

    settings.VERTEX_MASTER_KEY = ""
    monkeypatch.setattr(doctor, "CHECKS", {"database": check, "people": check})
    [(_, own), (_, other)] = doctor.faults()
    assert ("connection refused" in own.what, "connection refused" in other.what) == (True, False)
    assert ("DATABASE_URL" in own.mend, "`database`" in other.mend) == (True, True)


def test_error_names_each_host_that_refuses_connections() -> None:
    ports = reserve_port(), reserve_port()
    with using_database(database_url(*ports)), pytest.raises(OperationalError) as raised:
        queries.ping()
    assert all(f"port {port}" in str(raised.value) for port in ports)
