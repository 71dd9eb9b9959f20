"""Tests of prepared statements that run on libpq directly. They must behave as psycopg's cursors do."""

import os
from collections.abc import Iterator
from datetime import UTC, datetime
from uuid import UUID

import psycopg
import pytest
from psycopg.pq import ExecStatus, TransactionStatus
from psycopg.types.json import Jsonb

from vertex.postgres import prepared
from vertex.postgres.prepared import Connection


@pytest.fixture
def connection() -> Iterator[Connection]:
    with Connection.connect(os.environ["DATABASE_URL"], autocommit=True) as made:
        yield made


def statements(connection: Connection) -> int:
    """Return the number of statements that the server has prepared for this connection."""
    row = connection.execute("SELECT count(*) FROM pg_prepared_statements").fetchone()
    assert row is not None
    return int(row[0])


@pytest.mark.parametrize(
    "value",
    [
        pytest.param(7, id="small number"),
        pytest.param(1 << 40, id="large number"),
        pytest.param("ü'; %s $1", id="text"),
        pytest.param(b"\0\xff", id="bytes"),
        pytest.param(None, id="nothing"),
        pytest.param(UUID(int=5), id="uuid"),
        pytest.param(datetime(2026, 1, 2, 3, 4, 5, 6, tzinfo=UTC), id="time"),
        pytest.param([b"a", b"b"], id="list"),
        pytest.param(['ü",{', "", "NULL"], id="list of texts"),
    ],
)
def test_value_comes_back_as_it_was_given(connection: Connection, value: object) -> None:
    for _ in range(2):
        assert connection.run("SELECT %s, %s", [value, 1]) == (1, [(value, 1)])


def test_json_is_sent_as_json(connection: Connection) -> None:
    assert connection.run("SELECT %s -> 'a'", [Jsonb({"a": [1]})]) == (1, [([1],)])


def test_repeated_statement_is_prepared_once(connection: Connection) -> None:
    for number in range(3):
        connection.run("SELECT %s::int", [number])
    assert statements(connection) == 1


def test_number_of_prepared_statements_is_limited(connection: Connection, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(prepared, "MAX_STATEMENTS", 2)
    for number in range(5):
        assert connection.run(f"SELECT %s + {number}", [1]) == (1, [(number + 1,)])
    assert statements(connection) == 2


def test_change_belongs_to_the_open_transaction(connection: Connection) -> None:
    connection.run("CREATE TEMPORARY TABLE numbers (number int UNIQUE)")
    connection.autocommit = False
    assert connection.run("INSERT INTO numbers VALUES (%s), (%s)", [1, 2]) == (2, [])
    assert connection.info.transaction_status == TransactionStatus.INTRANS
    connection.rollback()
    assert connection.run("SELECT FROM numbers") == (0, [])


def test_error_has_the_class_of_its_cause(connection: Connection) -> None:
    connection.run("CREATE TEMPORARY TABLE numbers (number int UNIQUE)")
    with pytest.raises(psycopg.errors.UniqueViolation):
        connection.run("INSERT INTO numbers VALUES (1), (1)")
    with pytest.raises(psycopg.errors.UndefinedTable):
        connection.run("SELECT FROM missing WHERE id = %s", [1])


def test_lost_connection_is_an_operational_error(connection: Connection) -> None:
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as other:
        other.execute("SELECT pg_terminate_backend(%s, 5000)", [connection.info.backend_pid])
    for _ in range(2):
        with pytest.raises(psycopg.OperationalError):
            connection.run("SELECT 1")
    assert connection.closed


def test_error_of_libpq_is_an_operational_error_although_the_connection_seems_good(connection: Connection) -> None:
    with pytest.raises(psycopg.OperationalError):
        connection._checked(connection.pgconn.make_empty_result(ExecStatus.FATAL_ERROR))


@pytest.fixture
def numbers(connection: Connection) -> Connection:
    """A connection that uses transactions, and has an empty table `numbers`."""
    connection.run("CREATE TEMPORARY TABLE numbers (number int UNIQUE)")
    connection.autocommit = False
    return connection


INSERT = "INSERT INTO numbers VALUES (%s)"


@pytest.mark.parametrize("most", [0, 100], ids=["not prepared", "prepared"])
def test_later_statements_run_before_the_next_one(
    numbers: Connection, monkeypatch: pytest.MonkeyPatch, most: int
) -> None:
    monkeypatch.setattr(prepared, "MAX_STATEMENTS", most)
    numbers.run_later(INSERT, [1])
    assert numbers.run("TABLE numbers") == (1, [(1,)])
    numbers.run_later(INSERT, [2])
    assert numbers.execute("TABLE numbers").fetchall() == [(1,), (2,)]
    numbers.run_later(INSERT, [3])
    numbers.commit()
    numbers.run_later(INSERT, [4])
    numbers.rollback()
    assert numbers.run("TABLE numbers")[1] == [(1,), (2,), (3,)]


def test_failed_later_statement_prevents_the_commit(numbers: Connection) -> None:
    for number in (1, 1, 2):
        numbers.run_later(INSERT, [number])
    with pytest.raises(psycopg.errors.UniqueViolation):
        numbers.commit()
    numbers.rollback()
    assert numbers.run("TABLE numbers") == (0, [])


def test_missing_row_raises_the_given_error_and_is_never_committed_unseen(numbers: Connection) -> None:
    numbers.run_later("TABLE numbers", if_no_row=LookupError())
    with pytest.raises(psycopg.ProgrammingError):
        numbers.commit()
    with pytest.raises(LookupError):
        numbers.run(INSERT, [1])


def test_statements_and_results_may_exceed_the_buffers_of_the_socket(numbers: Connection) -> None:
    long = os.urandom(4 << 20)
    numbers.run_later("SELECT %s", [long])
    assert numbers.run("SELECT %s", [long]) == (1, [(long,)])


def test_connection_that_is_lost_between_later_statements_fails_the_commit(numbers: Connection) -> None:
    numbers.run_later("SELECT pg_terminate_backend(pg_backend_pid())")
    numbers.run_later(INSERT, [1])
    with pytest.raises(psycopg.OperationalError):
        numbers.commit()
    assert numbers.closed
