"""Tests that restore a PostgreSQL database from its backup after it was lost, several times in a row."""

import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.image.engine import EngineError, call, free_ports
from tests.image.installation import Installation, until_holds


class Database:
    """An installation's PostgreSQL and its backup service."""

    def __init__(self, installation: Installation) -> None:
        self.installation = installation
        until_holds(self._answers)

    def run(self, statement: str) -> str:
        [postgres] = self.installation.containers("postgres")
        return call("exec", postgres, "psql", "-U", "vertex_owner", "-d", "vertex", "-Atc", statement)

    def _answers(self) -> bool:
        try:
            return self.run("SELECT NOT pg_is_in_recovery()").strip() == "t"
        except (EngineError, ValueError):
            return False

    def wait_for_backup(self) -> None:
        """Wait until the backup has a complete copy of the database and all later changes."""
        timeline = self.run("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)").strip()
        [backup] = self.installation.containers("backup")
        complete = f"/backup/{timeline}-*/whole/*/base.tar.gz"
        until_holds(lambda: call("exec", backup, "find", "/backup", "-path", complete) != "")
        written = self.run("SELECT pg_current_wal_lsn()").strip()
        received = f"SELECT bool_or(flush_lsn >= '{written}') FROM pg_stat_replication"
        until_holds(lambda: self.run(received).strip() == "t")

    def lose_newest_copy(self) -> None:
        """Delete the copy that was made after the last restore, to simulate a failure before the copy is complete."""
        [backup] = self.installation.containers("backup")
        call("exec", backup, "sh", "-c", "rm -rf $(ls -d /backup/*/whole | tail -n 1)/*")

    def lose_and_restore(self, *until: str) -> None:
        """Kill PostgreSQL, delete its data, and restore them from the backup."""
        [postgres] = self.installation.containers("postgres")
        call("exec", postgres, "sh", "-c", "rm -rf $PGDATA/base")
        call("kill", postgres)
        self.installation.compose("run", "--rm", "restore", *until)
        call("start", postgres)
        until_holds(self._answers)


@pytest.fixture
def database(image: None, tmp_path: Path) -> Iterator[Database]:
    init = (
        "run",
        "--rm",
        "--user",
        "0",
        "--volume",
        f"{tmp_path}:/here",
        "--workdir",
        "/here",
        "vertex",
        "manage.py",
        "init",
    )
    url = f"https://127.0.0.1:{free_ports(1)}"
    call(*init, "relay", "relay", "--url", url, "--vertex", "lost")
    people = ("--operator", "ann", "--operator", "ben", "--copied")
    call(*init, "vertex", "lost", "--name", "lost", "--url", url, "--relay", "relay/vertices/lost.json", *people)
    installation = Installation(tmp_path / "lost")
    try:
        for volume in installation.external_volumes:
            call("volume", "create", volume)
        installation.compose("up", "--detach", "postgres", "backup")
        yield Database(installation)
    finally:
        installation.remove()


def test_restore_service_that_an_up_starts_changes_nothing(database: Database) -> None:
    """Naming the service has the same effect as a Compose version that ignores profiles."""
    database.wait_for_backup()
    installation = database.installation
    call("stop", *installation.containers("postgres"))  # otherwise `restore` would refuse for that reason
    installation.compose("--profile", "restore", "up", "--detach", "restore")
    [restore] = installation.containers("restore", stopped_too=True)
    assert call("wait", restore).strip() == "1"
    assert "nothing was restored" in call("logs", restore, errors_too=True)


def test_every_restore_brings_back_what_was_committed_before_it(database: Database) -> None:
    database.run("CREATE TABLE numbers (number int)")
    database.run("INSERT INTO numbers VALUES (1)")
    database.wait_for_backup()
    database.lose_and_restore()
    assert database.run("SELECT number FROM numbers ORDER BY 1").split() == ["1"]

    database.run("INSERT INTO numbers VALUES (2)")
    database.wait_for_backup()
    time.sleep(1)
    before = datetime.now(UTC)
    time.sleep(1)
    database.run("INSERT INTO numbers VALUES (3)")
    database.wait_for_backup()
    database.lose_and_restore(before.isoformat(sep=" "))
    assert database.run("SELECT number FROM numbers ORDER BY 1").split() == ["1", "2"]

    database.run("INSERT INTO numbers VALUES (4)")
    database.wait_for_backup()
    database.lose_newest_copy()
    database.lose_and_restore()
    assert database.run("SELECT number FROM numbers ORDER BY 1").split() == ["1", "2", "4"]
