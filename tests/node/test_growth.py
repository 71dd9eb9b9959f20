"""Tests that requests and periodic work read few rows, however many the database has.

`python -m tests.tools.bench --only growth` measures the same requests with millions of rows.
"""

import re
from collections.abc import Iterator
from typing import Any

import pytest
from django.db import connection, transaction
from django.test import Client

from keys.models import Operation
from keys.queries import last_event_of
from keys.safeguards.lost_events import STOPPING
from keys.sessions.worker import run_next_session
from keys.users import api_key_create
from node import jobs
from tests.audit.console import client_of
from tests.life import Party, Vertex, in_parallel
from tests.periodic import clean_once, sweep_once
from tests.tools.bench.growth import REQUESTS
from tests.tools.bench.large_database import Size, examples, multiply
from vertex.postgres import rows as written

pytestmark = pytest.mark.long

SIZE = Size(4_000, 4_000, 12_000)
MOST = 2_500  # more than a page of 100 rows, the 1,000 rows that a list counts, and the names of what the page shows


class Rows:
    """The number of rows that the current transaction has read from one table, by default from all."""

    def __init__(self, table: str = "%") -> None:
        self._table = table
        self._before = self._count()

    def _count(self) -> int:
        with connection.cursor() as cursor:
            query = "SELECT sum(seq_tup_read + idx_tup_fetch) FROM pg_stat_xact_user_tables WHERE relname LIKE %s"
            cursor.execute(query, [self._table])
            return int(cursor.fetchone()[0])

    @property
    def read(self) -> int:
        return self._count() - self._before


@pytest.fixture
def parties(vertex: Vertex, operators: None) -> list[Party]:
    """The two parties of a key, in a database with many keys, signatures and events."""
    parties = vertex.keygen("ab", 2)
    vertex.sign(parties)
    connection.ensure_connection()
    multiply(connection.connection, str(parties[0].key_id), SIZE)
    connection.connection.execute("ANALYZE")
    return parties


@pytest.fixture
def without_scans(db: None) -> Iterator[None]:
    """Let PostgreSQL read a whole table only if there is no other way, although the tables are small."""
    with connection.cursor() as cursor:
        cursor.execute("SET enable_seqscan = off")
        yield
        cursor.execute("RESET enable_seqscan")


def test_requests_and_periodic_work_read_few_rows(
    parties: list[Party], without_scans: None, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    ids = examples(connection.connection, str(parties[0].key_id))
    _, token = api_key_create(user_id=parties[0].user.id, actor="admin")
    headers = {"user": token, "admin": settings.VERTEX_ADMIN_TOKEN}
    clients = {name: Client(headers={"authorization": token}) for name, token in headers.items()}
    clients["operator"] = client_of("operator")
    read = {}
    for caller, paths in REQUESTS.items():
        for path in paths:
            with transaction.atomic():
                rows = Rows()
                assert clients[caller].get(path.format(**ids)).status_code == 200, path
                read[f"{caller} {path}"] = rows.read
    read["admin /metrics"] -= 2 * SIZE.keys  # counting the unrecoverable keys reads each share and its party
    # The one search reads the hits of all lists.
    assert {path: number for path, number in read.items() if number > MOST * (1 + ("/search/" in path))} == {}

    monkeypatch.setattr(jobs, "reconciled", lambda: True)
    sweep_once()
    clean_once()
    with transaction.atomic():
        rows = Rows()
        sweep_once()
        jobs.sweep_sessions()
        last_event_of(STOPPING)
        clean_once()
        assert rows.read < 100


def test_signature_scans_no_table(vertex: Vertex, parties: list[Party], monkeypatch: pytest.MonkeyPatch) -> None:
    plans: list[str] = []
    run_statement = written._run

    def explain(sql: str, params: Any) -> None:
        driver = connection.connection
        if sql.lstrip().startswith(("SELECT", "WITH", "INSERT", "UPDATE", "DELETE")):
            driver.execute("SET enable_seqscan = off")
            plans.extend(f"{line} for {sql}" for (line,) in driver.execute(f"EXPLAIN {sql}", params))
            driver.execute("RESET enable_seqscan")

    def explain_written(sql: str, params: Any, method: str = "run", **options: Any) -> Any:
        connection.ensure_connection()
        for each in params if method == "run_each" else [params]:
            explain(sql, each)
        return run_statement(sql, params, method, **options)

    def explain_others(execute: Any, sql: str, params: Any, many: bool, context: Any) -> Any:
        explain(sql, params)
        return execute(sql, params, many, context)

    def run() -> None:
        with connection.execute_wrapper(explain_others):
            run_next_session("sign")

    room = vertex.room(2)
    monkeypatch.setattr(written, "_run", explain_written)
    with connection.execute_wrapper(explain_others):
        operations = [vertex.ask_sign(party, room) for party in parties]
    in_parallel([run, run])
    assert [Operation.objects.get(id=each.id).state for each in operations] == ["done"] * 2
    assert len(plans) > 100
    assert [plan for plan in plans if re.search(r"Seq Scan on (keys_|audit_event)", plan)] == []
    by_state = [plan for plan in plans if re.search("using (operation_pending|session_in_work) on", plan)]
    assert [plan for plan in by_state if " other " not in plan.partition(" for ")[0]] == [], "rows must be found by id"
