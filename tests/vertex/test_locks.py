"""Tests of the advisory locks. Their numbers never change, because two releases share a database during an upgrade."""

from collections.abc import Callable
from contextlib import AbstractContextManager, closing
from functools import partial

import psycopg
import pytest
from django.db import connection

from audit.siem import SEAL_LOCK
from keys.receipts import audit_heads
from keys.safeguards import lost_periods
from node.listen import LISTEN_LOCK
from reshare.backups import passes
from reshare.engine.lock import exclusively, those_free
from reshare.services.reconcile import reconcile_lock
from vertex.locks import ProcessLock, database_lock
from vertex.postgres.rows import fetch

pytestmark = pytest.mark.usefixtures("db")
SHARE, SHARE_NUMBER = (b"\1" * 32, b"\2" * 32), 978_608_544_450_730_669
OTHER, OTHER_NUMBER = (b"\2" * 32, b"\3" * 32), -770_469_652_255_427_636
LISTEN_NUMBER = 1_986_359_924


def held() -> dict[int, int]:
    """Return the process of PostgreSQL that holds each advisory lock of this database, by the lock's number."""
    query = """
        SELECT classid::bigint << 32 | objid::bigint, pid FROM pg_locks JOIN pg_database ON pg_database.oid = database
         WHERE locktype = 'advisory' AND objsubid = 1 AND datname = current_database()
    """
    return dict(fetch(query))


@pytest.mark.parametrize(
    ("lock", "number", "own_connection"),
    [
        pytest.param(partial(exclusively, *SHARE), SHARE_NUMBER, False, id="share"),
        pytest.param(partial(exclusively, *OTHER), OTHER_NUMBER, False, id="share with a negative number"),
        pytest.param(partial(those_free, [SHARE]), SHARE_NUMBER, False, id="share, if it is free"),
        pytest.param(reconcile_lock, 1_919_247_215, True, id="reconcile"),
        pytest.param(passes._turn, 1_650_549_611, False, id="backups"),
        pytest.param(partial(database_lock, SEAL_LOCK), 1_936_023_916, False, id="seal"),
        pytest.param(partial(database_lock, audit_heads._LOCK), 1_751_474_532, False, id="head"),
        pytest.param(partial(database_lock, lost_periods._LOCK), 1_819_243_380, False, id="lost period"),
    ],
)
def test_lock_keeps_its_number_and_its_connection(
    lock: Callable[[], AbstractContextManager[object]], number: int, own_connection: bool
) -> None:
    with lock():
        assert (held()[number] != connection.connection.info.backend_pid) == own_connection
    assert number not in held()


def test_share_that_another_process_holds_is_left_out() -> None:
    with closing(ProcessLock(SHARE_NUMBER)) as other_process:
        assert other_process.try_take()
        with those_free([SHARE, OTHER]) as free:
            assert free == [OTHER]
        assert held().keys() & {SHARE_NUMBER, OTHER_NUMBER} == {SHARE_NUMBER}


def test_second_listen_gets_the_lock_once_the_first_has_lost_its_connection() -> None:
    with closing(ProcessLock(LISTEN_LOCK)) as first, closing(ProcessLock(LISTEN_LOCK)) as second:
        assert (first.try_take(), second.try_take()) == (True, False)
        first.check_held()
        fetch("SELECT pg_terminate_backend(%s, 5000)", [held()[LISTEN_NUMBER]])
        with pytest.raises(psycopg.OperationalError):
            first.check_held()
        assert second.try_take()
