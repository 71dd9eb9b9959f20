"""deploy/backup.sh and a real PostgreSQL, without containers. Only the script's paths and names are replaced."""

import os
import shutil
import signal
import subprocess
from pathlib import Path
from typing import Any

import psycopg

from cluster.cluster import CHECKOUT
from cluster.embedded import Postgres
from cluster.process import Child, spawn
from cluster.server_programs import server_programs
from tests.vertices.outside import until

SCRIPT = CHECKOUT / "deploy/backup.sh"
PASSWORD = "the-password-of-the-backup"


def ask(postgres: Postgres, statement: str, database: str = "postgres") -> Any:
    """Run a statement as the owner. Return the first value of its result, or None if there is none."""
    with psycopg.connect(postgres.url(database), autocommit=True) as connection:
        cursor = connection.execute(statement)
        row = cursor.fetchone() if cursor.description else None
        return row[0] if row else None


def data_of(postgres: Postgres) -> Path:
    return Path(ask(postgres, "SHOW data_directory"))


class Backup:
    """The services `backup` and `restore` of one server. Their files are in `folder`."""

    def __init__(self, postgres: Postgres, folder: Path) -> None:
        self.postgres, self.data = postgres, data_of(postgres)
        self.volume, self._folder = folder / "volume", folder
        self._child: Child | None = None
        self.volume.mkdir(parents=True)
        (folder / "bin").mkdir()
        (folder / "password").write_text(PASSWORD)
        self._env = {"PATH": f"{folder / 'bin'}:{server_programs().postgres}:/usr/bin:/bin", "PGDATA": str(self.data)}
        self._write_script()
        self._shadow("sleep", f"exec {shutil.which('sleep')} 0.2")
        self.copy_with('"$@"')
        self._add_roles()

    def _write_script(self) -> None:
        script, owner = SCRIPT.read_text(), self.data.stat()
        for written, here in {
            "/run/secrets/backup_password": '"$HERE"/password',
            "/tmp/errors": '"$HERE"/errors',
            " /backup": ' "$HERE"/volume',
            "-/backup": "-$HERE/volume",
            '"/backup': '"$HERE/volume',
            "-h postgres": f"-h {self.data.parent}",
            "postgres:postgres": f"{owner.st_uid}:{owner.st_gid}",
        }.items():
            assert written in script
            script = script.replace(written, here)
        assert "/backup/" not in script
        (self._folder / "backup.sh").write_text(script)
        self._env["HERE"] = str(self._folder)

    def _add_roles(self) -> None:
        owner = psycopg.conninfo.conninfo_to_dict(self.postgres.url("postgres"))
        env = self._env | {
            "PGHOST": owner["host"],
            "PGPASSWORD": owner["password"],
            "POSTGRES_USER": owner["user"],
            "POSTGRES_DB": "postgres",
            "VERTEX_APP_PASSWORD": PASSWORD,
            "VERTEX_BACKUP_PASSWORD": PASSWORD,
        }
        subprocess.run(["bash", "-e", CHECKOUT / "deploy/roles.sh"], env=env, check=True, capture_output=True)

    def _shadow(self, program: str, commands: str) -> None:
        path = self._folder / "bin" / program
        path.write_text(f"#!/bin/bash\n{commands}\n")
        path.chmod(0o700)

    def copy_with(self, arguments: str) -> None:
        """Change the arguments of pg_basebackup. `arguments` is shell text, in which "$@" are those of the script."""
        self._shadow(
            "pg_basebackup", f'echo $$ >"$HERE/pid"; exec {server_programs().postgres}/pg_basebackup {arguments}'
        )

    def start(self) -> None:
        (self._folder / "backup.log").unlink(missing_ok=True)
        command = ["env", "--default-signal=INT", "bash", self._folder / "backup.sh", "keep"]
        self._child = spawn("backup", command, log=self._folder / "backup.log", env=self._env)

    def stop(self) -> None:
        if self._child is not None:
            self._child.kill()
            self._child = None

    def terminate(self, number: int) -> int:
        """Send a stop signal, as a container engine does, and return the exit code."""
        self._child.terminate(number)
        return self._child.popen.wait(60)

    @property
    def log(self) -> str:
        return (self._folder / "backup.log").read_text()

    @property
    def copies(self) -> list[Path]:
        """The complete copies, the oldest first."""
        return sorted(self.volume.glob("*/whole/*Z"))

    def start_and_copy(self) -> None:
        """Start the service, and wait until it has made a copy."""
        before = len(self.copies)
        self.start()
        until(lambda: len(self.copies), before + 1)

    def start_and_copy_across_checkpoints(self) -> None:
        """Start the service, and suspend its copy until the server has deleted the WAL with which the copy began."""
        self.copy_with('"$@" --max-rate=16M --status-interval=1')
        self.start()
        until(lambda: ask(self.postgres, "SELECT backup_streamed > 2e6 FROM pg_stat_progress_basebackup"), True)
        copying = int((self._folder / "pid").read_text())
        os.kill(copying, signal.SIGSTOP)  # its child, which streams the WAL, continues
        first = ask(self.postgres, "SELECT pg_walfile_name(redo_lsn) FROM pg_control_checkpoint()")

        def is_deleted() -> bool:
            for statement in ("SELECT pg_switch_wal()", "CHECKPOINT"):
                ask(self.postgres, statement)
            self.wait_for_changes()
            return not (self.data / "pg_wal" / first).exists()

        until(is_deleted, True)
        assert self.copies == []
        os.kill(copying, signal.SIGCONT)
        until(lambda: bool(self.copies) or "pg_basebackup: error" in self.log, True)
        assert "pg_basebackup: error" not in self.log, self.log
        self.copy_with('"$@"')

    def wait_for_changes(self) -> None:
        """Wait until the service has stored all that was committed."""
        written = ask(self.postgres, "SELECT pg_current_wal_flush_lsn()")
        stored = f"SELECT flush_lsn >= '{written}' FROM pg_stat_replication WHERE application_name = 'pg_receivewal'"
        until(lambda: ask(self.postgres, stored), True)

    def lose_database(self) -> None:
        """Crash PostgreSQL, stop the service, and delete the data with its parent folder, which a new volume lacks."""
        self.postgres.abandon()
        self.stop()
        shutil.rmtree(self.data.parent)

    def run_restore(self, *time: str, stdin: int = subprocess.PIPE) -> subprocess.CompletedProcess[str]:
        """Run the service `restore`. `compose run` gives it a pipe or a terminal, and `compose up` /dev/null."""
        command = ["bash", self._folder / "backup.sh", "restore", *time]
        return subprocess.run(command, env=self._env, stdin=stdin, capture_output=True, text=True, check=False)

    def restore(self, *time: str, stdin: int = subprocess.PIPE) -> None:
        """Restore the database, start PostgreSQL, and wait for the end of its recovery."""
        done = self.run_restore(*time, stdin=stdin)
        assert done.returncode == 0, done.stderr
        self.postgres.start()
        until(lambda: ask(self.postgres, "SELECT pg_is_in_recovery()"), False)
