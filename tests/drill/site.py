"""A vertex with servers of its own, which it reaches through proxies. A drill breaks them, and no other vertex's."""

import subprocess
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

from cluster.cluster import CHECKOUT, Cluster
from cluster.embedded import START_TIMEOUT, EmbeddedServers, Postgres
from cluster.process import manage, run
from cluster.rundir import RunDir
from tests.deploy.copies import ask, data_of
from tests.faults.wire import Wire
from tests.vertices.outside import PATIENCE, Caller, until

# Calls that wait for a failed party end after this time, so that the clients can go on.
SETTINGS = {"VERTEX_SYNC_TIMEOUT": "20"}


def socket_of(postgres: Postgres) -> str:
    return str(data_of(postgres).parent / ".s.PGSQL.5432")


def configure(postgres: Postgres, setting: str, value: str) -> None:
    """Change a setting of a running server, also for its open connections."""
    ask(postgres, f"ALTER SYSTEM SET {setting} = '{value}'")
    ask(postgres, "SELECT pg_reload_conf()")
    until(lambda: ask(postgres, f"SHOW {setting}"), value)


class Replica(Postgres):
    """A streaming replica. Once it has started, its primary confirms a commit only after the replica has stored it."""

    def __init__(self, run_dir: RunDir, primary: Postgres) -> None:
        self._primary = primary
        super().__init__(run_dir)

    def _init(self) -> None:
        self._password = self._primary._password
        source = f"{self._primary.url('postgres')}?application_name=replica"
        command = [self._programs / "pg_basebackup", "-d", source, "-D", self._home / "data", "-R", "-c", "fast"]
        run("replica", command, timeout=START_TIMEOUT, log=self._log, env=self._env, cwd=self._home, user=self.user)

    def start(self) -> None:
        super().start()
        configure(self._primary, "synchronous_standby_names", "replica")
        until(lambda: ask(self._primary, "SELECT sync_state FROM pg_stat_replication"), "sync")

    def promote(self) -> None:
        assert ask(self, "SELECT pg_promote()")


class ProxiedServers(EmbeddedServers):
    """Servers that a vertex reaches through `to_postgres` and `to_redis`. A proxy's target stands for a DNS name."""

    def __init__(self) -> None:
        super().__init__(tmpfs=True)
        self.to_postgres = self._stop.enter_context(Wire(socket_of(self.postgres)))
        self.to_redis = self._stop.enter_context(Wire(("127.0.0.1", self.redis.port)))

    def database_url(self, name: str, *, user: str | None = None, password: str | None = None) -> str:
        return _through(self.to_postgres, super().database_url(name, user=user, password=password))

    def redis_url(self, number: int) -> str:
        return _through(self.to_redis, super().redis_url(number))


def _through(wire: Wire, url: str) -> str:
    parts = urlsplit(url)
    return parts._replace(netloc=f"{parts.netloc.rpartition('@')[0]}@127.0.0.1:{wire.port}").geturl()


class Site:
    """The vertex and its servers. It uses the relay of `others`, and runs until `stack` closes."""

    def __init__(self, stack: ExitStack, others: Cluster, folder: Path) -> None:
        self._stack = stack
        self.servers = stack.enter_context(ProxiedServers())
        self.postgres: Postgres = self.servers.postgres  # the primary
        relay = {"VERTEX_RELAY_URL": others.relay.url, "VERTEX_RELAY_API_KEY": others.relay.api_key}
        cluster = stack.enter_context(Cluster(1, folder, servers=self.servers, settings=SETTINGS | relay))
        [self.vertex] = cluster.vertices

    def add_replica(self) -> Replica:
        run_dir = RunDir(tmpfs=True)
        self._stack.callback(run_dir.remove)
        replica = Replica(run_dir, self.postgres)
        self._stack.callback(replica.abandon)
        self._stack.callback(self.postgres.abandon)  # without its replica, it would confirm no commit
        replica.start()
        return replica

    def ask(self, statement: str) -> object:
        """Run a statement in the vertex's database on the primary."""
        return ask(self.postgres, statement, self.vertex.database_url.rpartition("/")[2])

    def manage(self, command: str) -> subprocess.CompletedProcess[str]:
        """Run a command with the settings of a worker."""
        how = {"env": self.vertex.worker_env, "cwd": CHECKOUT, "timeout": PATIENCE}
        return subprocess.run(manage(CHECKOUT, command), capture_output=True, text=True, check=False, **how)

    def faults(self) -> set[str]:
        """Return the lines in which `doctor` names a fault. A local vertex always has some, such as missing TLS."""
        done = self.manage("doctor")
        assert "Traceback" not in done.stderr, done.stderr
        return {line for line in done.stdout.splitlines() if ": WRONG. " in line}

    def unready(self) -> list[str]:
        """Return the parts that /health/ready names as failing."""
        answer = Caller(self.vertex.url, None).call("GET /health/ready")
        if answer.status == 200:
            return []
        assert answer.error == (503, "not_ready")
        return answer.body["err_msg"].removeprefix("not ready: ").split(", ")
