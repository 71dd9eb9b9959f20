"""Tests against a real PgBouncer, with the configuration of docs/run/availability.md."""

import os
import re
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

import psycopg
import pytest
from django.db import OperationalError, connection

from cluster.embedded import Postgres, until
from cluster.ports import reserve_port
from cluster.process import spawn
from cluster.rundir import RunDir, server_user
from node import doctor, server_checks
from tests import packages
from tests.drill.site import Replica
from tests.faults.wire import Address, Wire
from tests.vertex.servers import database_address, database_url, read_only_database, using_database
from vertex import locks, postgres, queries
from vertex.postgres import queries as sessions
from vertex.postgres import rows, watch

pytestmark = [pytest.mark.long, pytest.mark.django_db(transaction=True)]

MANUAL = Path(__file__).parents[2] / "docs/run/availability.md"
WRITE = "DELETE FROM keys_operation WHERE false"


@contextmanager
def pooler(address: Address, user: str, password: str, **changes: str) -> Iterator[int]:
    """Run a PgBouncer in front of a server, and yield its port. It has the documented settings with these changes."""
    packages.need("pgbouncer")
    [block] = re.findall(r"```ini\n(pool_mode.*?)```", MANUAL.read_text(), re.DOTALL)
    documented = dict(line.split(" = ") for line in block.replace("vertex_app", user).splitlines())
    run_dir, port = RunDir(tmpfs=True), reserve_port()
    home, log = run_dir.make("pgbouncer", user=server_user()), run_dir.path / "log"
    own = {"listen_addr": "127.0.0.1", "listen_port": port, "unix_socket_dir": "", "auth_file": "users"}
    lines = "".join(f"{name} = {value}\n" for name, value in (own | documented | changes).items())
    with Wire(address) as server:
        (home / "users").write_text(f'"{user}" "{password}"\n')
        (home / "ini").write_text(f"[databases]\n* = host=127.0.0.1 port={server.port}\n[pgbouncer]\n{lines}")
        child = spawn("pgbouncer", ["/usr/sbin/pgbouncer", "ini"], log=log, env={}, cwd=home, user=server_user())
        try:
            until(lambda: "process up" in log.read_text(), child)
            yield port
        finally:
            child.kill()
            child.wait(10)
            run_dir.remove()


@contextmanager
def pgbouncer(query: str = "", **changes: str) -> Iterator[Any]:
    """Put a PgBouncer in front of the thread's database."""
    user, password = connection.settings_dict["USER"], connection.settings_dict["PASSWORD"]
    with (
        pooler(database_address(), user, password, **changes) as port,
        using_database(database_url(port, query=query)) as database,
    ):
        yield database


@pytest.mark.parametrize(
    ("query", "mode"), [("", "force_generic_plan"), ("?options=-c%20plan_cache_mode%3Dauto", "auto")]
)
def test_session_gets_the_plan_mode_and_the_keepalives(query: str, mode: str) -> None:
    with pgbouncer(query, ignore_startup_parameters="options" if query else ""):
        assert rows.fetch("SHOW plan_cache_mode") == [(mode,)]
        assert rows.execute("SELECT FROM pg_settings WHERE name LIKE 'tcp%' AND source = 'session'") == 4


def test_each_kind_of_connection_passes_a_pooler_that_refuses_startup_options() -> None:
    with pgbouncer() as database:
        queries.ping()
        server = database.connection._watch.server
        with closing(locks.ProcessLock(1)) as lock, closing(watch.connect_briefly(server)) as brief:
            assert lock.try_take()
            assert sessions.working_sessions(brief)
        assert list(server_checks.pooler_faults()) == []
        with pytest.raises(psycopg.OperationalError, match="unsupported startup parameter"):
            psycopg.connect(server, options="-c tcp_keepalives_idle=10")


def test_next_client_of_a_session_inherits_no_lock_and_no_prepared_statement() -> None:
    with pgbouncer(default_pool_size="1") as database:
        for _ in range(2):
            assert not rows.execute("SELECT FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()")
            queries.lock(1)
            database.close()
            database.close_pool()


def test_ending_an_abandoned_session_spares_the_next_client_of_its_process() -> None:
    with pgbouncer(default_pool_size="1") as database:
        queries.ping()
        first = database.connection._watch
        database.close()
        database.close_pool()
        with closing(watch.connect_briefly(first.server)) as following:
            assert following.execute("SELECT pg_backend_pid()").fetchone() == first.session[:1]
            sessions.end_sessions(following, [first.session])
            assert following.execute("SELECT 1").fetchone() == (1,)


def test_long_statement_outlasts_a_full_pool(monkeypatch: pytest.MonkeyPatch) -> None:
    # Only this test checks, and it shortens only the wait for an answer that the full pool never gives.
    check = watch.check
    monkeypatch.setattr(watch, "check", lambda: None)
    monkeypatch.setattr(watch._Brief, "wait", lambda self, gen, **_: psycopg.Connection.wait(self, gen, 0.01, 0.01))
    with pgbouncer(default_pool_size="1") as database:
        queries.ping()
        ours = database.connection._watch
        with ours:  # as if a statement ran
            for _ in range(watch.STRIKES + 2):
                check()
            assert ours.strikes > watch.STRIKES
        assert database.connection.execute("SELECT 1").fetchone() == (1,)


def test_pgbouncer_soon_probes_an_idle_client() -> None:
    with pgbouncer() as database:
        queries.ping()
        ours = f"0100007F:{database.connection.info.port:04X}"

        def timers() -> list[str]:
            sockets = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
            return [each[5] for each in sockets if each[1] == ours and each[3] == "01"]

        while (timer := timers()[0]).startswith("01"):  # the last answer is not acknowledged yet
            pass
    kind, ticks = timer.split(":")
    assert (kind, int(ticks, 16) <= postgres.IDLE * os.sysconf("SC_CLK_TCK")) == ("02", True)


FAULTS = {
    "documented": ({}, []),
    "transaction mode": ({"pool_mode": "transaction"}, ["set its pool_mode = session"]),
    "transaction mode in turns": (
        {"pool_mode": "transaction", "server_round_robin": "1", "min_pool_size": "3"},
        ["set its pool_mode = session"],
    ),
    "no keepalives": (
        {"tcp_keepidle": "0", "tcp_user_timeout": "0"},
        ["set in pgbouncer.ini: tcp_keepidle = 10, tcp_user_timeout = 25000"],
    ),
    "late keepalives": ({"tcp_keepidle": "7200"}, ["set in pgbouncer.ini: tcp_keepidle = 10"]),
    "keepalives off": ({"tcp_keepalive": "0"}, ["set in pgbouncer.ini: tcp_keepalive = 1"]),
    "hidden settings": ({"tcp_keepidle": "0", "stats_users": ""}, []),
}


@pytest.mark.parametrize(("changes", "mends"), FAULTS.values(), ids=FAULTS)
def test_doctor_names_the_wrong_settings(changes: dict[str, str], mends: list[str]) -> None:
    with pgbouncer(**changes):
        assert [
            fault.mend for fault in doctor.CHECKS["database"]() if "pool" in fault.mend or "ini" in fault.mend
        ] == mends


def test_doctor_finds_no_fault_without_a_pooler() -> None:
    assert list(server_checks.pooler_faults()) == []


def test_server_that_pgbouncer_first_found_read_only_is_used_once_it_is_writable() -> None:
    with pgbouncer():
        with read_only_database(), pytest.raises(OperationalError, match="read-only"):
            queries.ping()
        assert rows.execute(WRITE) == 0


@pytest.fixture
def pooled_pair() -> Iterator[tuple[Postgres, Replica, str]]:
    """A primary, its streaming replica, and a URL that lists the PgBouncer of each."""
    with ExitStack() as stack:
        folders, hosts = [RunDir(tmpfs=True), RunDir(tmpfs=True)], []
        for folder in folders:
            stack.callback(folder.remove)

        def start(server: Postgres) -> None:
            stack.callback(server.abandon)
            server.start()
            port = stack.enter_context(pooler(f"{server._home}/.s.PGSQL.5432", server.OWNER, "secret"))
            hosts.append(f"127.0.0.1:{port}")
            # From its first client on, PgBouncer announces the role that the server has now.
            psycopg.connect(f"postgresql://{server.OWNER}:secret@{hosts[-1]}/postgres").close()

        start(primary := Postgres(folders[0], password="secret"))
        start(replica := Replica(folders[1], primary))
        yield primary, replica, f"postgresql://{primary.OWNER}:secret@{','.join(hosts)}/postgres"


def test_switchover_is_followed_with_a_pgbouncer_on_each_host(pooled_pair: tuple[Postgres, Replica, str]) -> None:
    primary, replica, url = pooled_pair
    with using_database(url) as database:
        rows.execute("CREATE TABLE numbers AS SELECT 1 AS number")
        database.close()
        primary.stop()
        (primary._home / "data/standby.signal").touch()
        primary.start()
        with pytest.raises(OperationalError, match="read-only"):
            queries.ping()
        replica.promote()
        assert rows.fetch("UPDATE numbers SET number = number + 1 RETURNING number") == [(2,)]
        with closing(locks.ProcessLock(1)) as lock:
            assert lock.try_take()


def test_new_primary_is_found_while_the_first_pgbouncer_has_no_server(pooled_pair, monkeypatch):
    """The connection's own timeout must end the wait. The watch would take much longer."""
    abandoned, cut = [], watch.Watch.cut
    monkeypatch.setattr(watch.Watch, "cut", lambda self: (abandoned.append(self), cut(self)))
    primary, replica, url = pooled_pair
    primary.stop()
    replica.promote()
    with using_database(f"{url}?connect_timeout=2"):
        assert rows.fetch("SELECT pg_is_in_recovery()") == [(False,)]
    assert abandoned == []


def test_replica_does_not_hide_why_the_primary_is_unusable(pooled_pair):
    primary, _, url = pooled_pair
    primary.stop()
    with using_database(f"{url}?connect_timeout=2"), pytest.raises(OperationalError, match="read-only; another host"):
        queries.ping()
