"""The cluster: servers, relays and n vertices that start and stop together."""

import fcntl
import json
import os
import shutil
import tempfile
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Self, TextIO

import redis

from cluster.database import Databases
from cluster.embedded import EmbeddedServers, ExistingServers, Servers, open_servers
from cluster.process import Child, StartError, base_env, manage, python, run
from cluster.relay import Relay
from cluster.vertex import Vertex, WorkerMode

# The folder with the code that the processes run: a checkout, or site-packages. Nothing is written there.
CHECKOUT = Path(__file__).resolve().parent.parent
READY_TIMEOUT = 300.0
MIGRATE_TIMEOUT = 300.0
MAX_PARTIES = 32
MAX_RELAYS = 4
# Database connections of all vertices together. PostgreSQL allows 200, but tests and migrations need some too.
CONNECTIONS = 160
# A cluster has production's defaults, including its rate limits, except that one person can decide.
COMMON_SETTINGS = {
    "VERTEX_ALLOWED_HOSTS": "127.0.0.1,localhost",
    "VERTEX_INSECURE_HTTP": "1",
    "VERTEX_TWO_PERSON": "0",
    "VERTEX_DEBUG": "0",
}
# Pass these as `settings` to get all of production's defaults.
PRODUCTION = {"VERTEX_TWO_PERSON": "1"}
# The value that lifts a rate limit. Calls are still counted, so benchmarks include the time for that.
UNLIMITED = "100000000/min"


def check_settings(settings: Mapping[str, str], run_dir: Path) -> None:
    """Raise StartError if a vertex would refuse these settings. No server is needed or contacted."""
    placeholders = {
        "DATABASE_URL": "postgresql://check@%2Fnonexistent/check",
        "REDIS_URL": "unix:///nonexistent",
        "VERTEX_SECRET_KEY": "this-key-only-lets-the-settings-load",
        "VERTEX_PUBLIC_URL": "http://127.0.0.1",
    }
    log = run_dir / "settings.log"
    log.unlink(missing_ok=True)
    env = base_env() | COMMON_SETTINGS | placeholders | dict(settings)
    run("the settings check", python("-c", "import vertex.settings"), timeout=60, log=log, env=env, cwd=CHECKOUT)


def lock_run_dir(run_dir: Path) -> TextIO:
    """Create a cluster's folder, and lock it until the returned file is closed. Raise StartError if that fails."""
    try:
        run_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        lock = (run_dir / "lock").open("a")
    except OSError as error:
        raise StartError(f"{run_dir.resolve()} can't be written ({error.strerror}): use another folder") from error
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        lock.close()
        raise StartError(f"another cluster is running in {run_dir}: stop it first") from None
    return lock


def write_private(path: Path, text: str) -> Path:
    """Write a file with secrets (mode 600) atomically, and return its path."""
    descriptor, temporary = tempfile.mkstemp(dir=path.parent)  # only the owner can read it
    with os.fdopen(descriptor, "w") as file:
        file.write(text)
    return Path(temporary).replace(path)


class Cluster:
    """A context manager that runs a cluster. Use it in the main thread, because its processes end with that thread.

    * `run_dir`: the folder for keystores and logs. Keystores and logs of an earlier cluster are deleted.
    * `settings`: environment variables for all vertices, such as `PRODUCTION` or `{"VERTEX_RATE": UNLIMITED}`.
    * `relays`: the number of relays. All vertices may use all of them, and the first is their default.
    * `operators`: whether the consoles get accounts. Without them, vertices start a third faster.
    * `worker_mode`: how new vertices run their workers.
    * `say`: a function that prints a line about the progress.
    """

    vertex_type: type[Vertex] = Vertex
    relay_type: type[Relay] = Relay
    servers_type: type[EmbeddedServers] = EmbeddedServers

    def __init__(
        self,
        parties: int,
        run_dir: Path,
        *,
        servers: Servers | None = None,
        settings: Mapping[str, str] | None = None,
        relays: int = 1,
        operators: bool = True,
        worker_mode: WorkerMode = "plain",
        say: Callable[[str], None] = lambda _: None,
    ) -> None:
        if not 1 <= parties <= MAX_PARTIES:
            raise ValueError(f"parties must be 1 to {MAX_PARTIES}")
        if not 1 <= relays <= MAX_RELAYS:
            raise ValueError(f"relays must be 1 to {MAX_RELAYS}")
        self.run_dir = run_dir.resolve()
        self.vertices: list[Vertex] = []
        self.relays: list[Relay] = []
        self._parties, self._relay_count = parties, relays
        self._existing_servers = servers
        self._extra = dict(settings or {})
        self._operators = operators
        self.worker_mode = worker_mode
        self._say = say
        self._made = 0
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        with self._stack:
            self._start()
            self._stack = self._stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def _start(self) -> None:
        begun = time.monotonic()
        for log in list(self.run_dir.glob("vertices/*/logs/web.log")):  # other folders there are the user's
            shutil.rmtree(log.parents[1], ignore_errors=True)
        self.run_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.servers = self._existing_servers or open_servers(os.environ, embedded=self.servers_type)
        if isinstance(self.servers, ExistingServers):
            self.servers.check()
        self.databases = Databases(self.servers)
        if self._existing_servers is None:
            self._stack.callback(self.servers.close)
        if self._existing_servers is not None or not self.servers.ephemeral:
            self._stack.callback(self.databases.drop_all)
        self.databases.prepare()
        for number in range(self._relay_count):
            name = f"relay{number + 1}" if number else "relay"
            self.relays.append(self.relay_type(self.servers.redis_url(number), self.run_dir, CHECKOUT, name))
            self._stack.callback(self.relays[-1].stop)
            self.relays[-1].start()
        self.relay = self.relays[0]
        self._say(f"{time.monotonic() - begun:5.1f} s  servers and relay are up")
        self._migrate()
        self._say(f"{time.monotonic() - begun:5.1f} s  database migrated")
        self._stack.callback(self._remove_keystores)
        self._stack.callback(self._stop_vertices)
        for _ in range(self._parties):
            self._new_vertex()
        self.wait_ready()
        self._say(f"{time.monotonic() - begun:5.1f} s  {self._parties} vertices are ready")

    def _migrate(self) -> None:
        self._migrate_database(self.databases.template_url)

    def _migrate_database(self, owner_url: str) -> None:
        run(
            "migrate",
            manage(CHECKOUT, "migrate", "--no-input", "--skip-checks"),
            timeout=MIGRATE_TIMEOUT,
            log=self.run_dir / "migrate.log",
            env=base_env()
            | {
                "DATABASE_URL": owner_url,
                "REDIS_URL": self.servers.redis_url(0),
                "VERTEX_SECRET_KEY": "this-key-only-lets-the-settings-load",
                "VERTEX_APP_ROLE": self.databases.role,
                "VERTEX_DB_POOL": "0",
            },
            cwd=CHECKOUT,
        )

    def _new_vertex(self, settings: Mapping[str, str] | None = None) -> Vertex:
        number, index = divmod(self._made, 26)
        name = chr(ord("a") + index) + (str(number + 1) if number else "")
        self._made += 1
        vertex = self.vertex_type(
            name=name,
            directory=self.run_dir / "vertices" / name,
            database_url=self.databases.create(name),
            redis_url=self.servers.redis_url(len(self.relays) - 1 + self._made),
            settings=self._settings() | self.settings_of(name) | dict(settings or {}),
            checkout=CHECKOUT,
        )
        vertex.worker_mode = self.worker_mode
        self.vertices.append(vertex)
        vertex.start()
        if self._operators:
            vertex.create_operators()
        return vertex

    def settings_of(self, name: str) -> dict[str, str]:
        """Return extra settings for one vertex. Subclasses override this."""
        return {}

    def _settings(self) -> dict[str, str]:
        pools = 3 if self.worker_mode == "supervised" else 2  # `web`, the worker, and its successor
        further = ",".join(f"127.0.0.1:{relay.port}={relay.api_key}" for relay in self.relays[1:])
        return {
            **({"VERTEX_RELAY_ALLOWED": further} if further else {}),
            "VERTEX_RELAY_URL": self.relay.url,
            "VERTEX_RELAY_API_KEY": self.relay.api_key,
            "VERTEX_APP_ROLE": self.databases.role,
            **COMMON_SETTINGS,
            "VERTEX_DB_POOL": str(max(2, min(8, CONNECTIONS // (pools * self._parties)))),
            **self._extra,
        }

    def wait_ready(self, timeout: float = READY_TIMEOUT) -> None:
        """Wait until every vertex is ready. Raise StartError if one ends, or none gets ready for `timeout` seconds."""
        deadline = time.monotonic() + timeout
        waiting = list(self.vertices)
        while waiting:
            for vertex in list(waiting):
                for child in vertex.dead:
                    raise StartError(f"{child.name} exited with status {child.popen.returncode}:\n{child.tail()}")
                if vertex.operators_made and vertex.ready:
                    waiting.remove(vertex)
                    deadline = time.monotonic() + timeout
            if waiting and time.monotonic() > deadline:
                raise StartError(f"not ready after {timeout:.0f} s: {', '.join(vertex.name for vertex in waiting)}")
            time.sleep(0.1 if waiting else 0)

    def vertex(self, name: str) -> Vertex:
        return next(vertex for vertex in self.vertices if vertex.name == name)

    def add_vertex(self, settings: Mapping[str, str] | None = None) -> Vertex:
        """Start another vertex with a new name, and return it when it is ready. `settings` are for this vertex only."""
        vertex = self._new_vertex(settings)
        self.wait_ready()
        return vertex

    def destroy_vertex(self, name: str) -> None:
        """Kill a vertex's processes and destroy its database, Redis database and keystore."""
        vertex = self.vertex(name)
        self.vertices.remove(vertex)
        vertex.destroy()
        self.databases.drop(name)
        with redis.Redis.from_url(vertex.redis_url) as client:
            client.flushdb()

    def owner_url(self, name: str) -> str:
        """Return the URL of a vertex's database for the role that owns the tables."""
        return self.databases.owner_url(name)

    @property
    def dead(self) -> list[Child]:
        """All processes that ended unexpectedly."""
        relays = [relay.child for relay in self.relays if relay.child and not relay.child.running]
        return relays + [child for vertex in self.vertices for child in vertex.dead]

    def _stop_vertices(self) -> None:
        for vertex in self.vertices:
            vertex.terminate()
        for vertex in self.vertices:
            vertex.stop()

    def _remove_keystores(self) -> None:
        """Remove the keystores, because they contain secrets and are useless without the vertices' databases."""
        for vertex in self.vertices:
            shutil.rmtree(vertex.keystore, ignore_errors=True)

    def write_description(self, example: Mapping[str, str] | None = None) -> Path:
        """Write `cluster.json` (mode 600) atomically and return its path. `example` describes the example keys."""
        assert self.relay.child is not None
        description = {
            "relay": self.relay.url,
            "relay_api_key": self.relay.api_key,
            "relay_metrics_token": self.relay.metrics_token,
            "relay_pid": self.relay.child.pid,
            "relays": [relay.describe() for relay in self.relays],
            "vertices": [vertex.describe() for vertex in self.vertices],
            **({"example": dict(example)} if example else {}),
        }
        return self.write_private("cluster.json", json.dumps(description, indent=2) + "\n")

    def write_private(self, name: str, text: str) -> Path:
        """Write a file with secrets that is deleted when the cluster stops, and return its path."""
        path = write_private(self.run_dir / name, text)
        self._stack.callback(path.unlink, missing_ok=True)
        return path
