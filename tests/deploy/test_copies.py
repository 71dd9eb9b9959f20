"""Tests of deploy/backup.sh with a real PostgreSQL: its copies, their restore, and what `doctor` learns about them."""

import shutil
import signal
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta

import psycopg
import pytest

from cluster.embedded import Postgres
from cluster.rundir import RunDir
from node import doctor, queries
from tests.deploy.copies import PASSWORD, Backup, ask
from tests.vertices.outside import until

pytestmark = pytest.mark.long


@pytest.fixture
def backup() -> Iterator[Backup]:
    """A server with the table `numbers`, which contains 1. The service `backup` has not started."""
    with ExitStack() as stack:
        run_dir = RunDir(tmpfs=True)
        stack.callback(run_dir.remove)
        postgres = Postgres(run_dir)
        stack.callback(postgres.abandon)
        postgres.start()
        ask(postgres, "CREATE TABLE numbers AS SELECT 1 AS number")
        backup = Backup(postgres, run_dir.path / "backup")
        stack.callback(backup.stop)
        yield backup


def add(backup: Backup, number: int) -> None:
    ask(backup.postgres, f"INSERT INTO numbers VALUES ({number})")
    backup.wait_for_changes()


def numbers(backup: Backup) -> list[int]:
    return ask(backup.postgres, "SELECT array_agg(number ORDER BY number) FROM numbers")


def test_copy_that_outlasts_checkpoints_restores_without_any_other_file(backup: Backup) -> None:
    backup.start_and_copy_across_checkpoints()
    backup.lose_database()
    for received in backup.volume.glob("*/wal/*"):
        received.unlink()
    backup.restore()
    assert numbers(backup) == [1]


def test_restore_that_compose_up_has_started_changes_nothing(backup: Backup) -> None:
    backup.start_and_copy_across_checkpoints()
    backup.lose_database()
    refused = backup.run_restore(stdin=subprocess.DEVNULL)
    assert (refused.returncode, "restore newest" in refused.stderr, backup.data.exists()) == (1, True, False)
    backup.restore("newest", stdin=subprocess.DEVNULL)
    assert numbers(backup) == [1]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=lambda number: number.name)
def test_service_stops_cleanly_while_the_database_is_down(backup: Backup, number: int) -> None:
    backup.postgres.abandon()
    backup.start()
    until(lambda: "psql" in backup.log, True)
    assert backup.terminate(number) == 0


def test_copy_restores_if_the_received_changes_end_before_it(backup: Backup) -> None:
    backup.start_and_copy()
    backup.wait_for_changes()
    backup.lose_database()
    with tarfile.open(backup.copies[0] / "pg_wal.tar.gz") as wal:
        name = min(name for name in wal.getnames() if name.startswith("0"))
        whole = wal.extractfile(name).read()
    [received] = backup.volume.glob("*/wal")
    shutil.rmtree(received)
    received.mkdir()
    (received / f"{name}.partial").write_bytes(whole[:64].ljust(len(whole), b"\0"))
    backup.restore()
    assert numbers(backup) == [1]


def test_copy_of_an_earlier_release_restores_and_later_copies_contain_nothing_of_the_restore(backup: Backup) -> None:
    backup.copy_with('"${@/stream/fetch}"')
    backup.start_and_copy()
    assert not (backup.copies[0] / "pg_wal.tar.gz").exists()
    add(backup, 2)
    backup.lose_database()
    backup.restore()
    assert numbers(backup) == [1, 2]

    backup.copy_with('"$@"')
    backup.start_and_copy()
    with tarfile.open(backup.copies[1] / "base.tar.gz") as base:
        assert [name for name in base.getnames() if "restored" in name] == []
        assert b"recovery" not in base.extractfile("postgresql.auto.conf").read()
    add(backup, 3)
    backup.lose_database()
    backup.restore()
    assert numbers(backup) == [1, 2, 3]


def test_doctor_notices_failing_and_overdue_copies(backup: Backup, monkeypatch: pytest.MonkeyPatch) -> None:
    def found() -> list[str]:
        return [fault.what for fault in doctor.CHECKS["backup"]()]

    with psycopg.connect(backup.postgres.url("postgres", "vertex_app", PASSWORD), autocommit=True) as connection:
        monkeypatch.setattr(queries, "connection", connection)
        assert found() == []  # other means may back up this server

        slots = "SELECT pg_create_physical_replication_slot('taken' || n) FROM generate_series(1, 9) AS n"
        ask(backup.postgres, slots)
        backup.start()
        until(found, ["the last database backup failed, and no backup has completed"])
        assert "all replication slots are in use" in backup.log
        ask(backup.postgres, "SELECT pg_drop_replication_slot('taken1')")
        until(lambda: bool(backup.copies) and found(), [])

        [copy], old = backup.copies, datetime.now(UTC) - timedelta(days=2, minutes=1)
        copy.rename(copy.with_name(f"{old:%Y%m%dT%H%M%SZ}"))
        until(found, [f"the daily database backup is overdue: the latest backup is from {old:%Y-%m-%d %H:%M} UTC"])
