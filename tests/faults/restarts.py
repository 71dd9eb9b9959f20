"""Three vertices, and the outages of everything that the first of them needs: its processes, servers and relay."""

import json
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path
from typing import Any

import redis

from cluster import peers
from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers, Postgres, Valkey, until
from cluster.process import Child
from cluster.relay import Relay
from cluster.rundir import RunDir
from cluster.vertex import LISTEN, PROCESSES, WEB, WORKER, Vertex

STOP_TIMEOUT = 40.0  # seconds that a process gets to end its work after SIGTERM


class SeparateServers(EmbeddedServers):
    """The servers of one vertex, and another Valkey for the relay."""

    def __init__(self) -> None:
        super().__init__(tmpfs=True)
        run_dir = RunDir(tmpfs=True)
        self._stop.callback(run_dir.remove)
        self.relay_redis = Valkey(run_dir)
        self._stop.callback(self.relay_redis.stop)
        self.relay_redis.start()

    def redis_url(self, number: int) -> str:
        return (self.redis if number else self.relay_redis).url(number)


class Partners(Cluster):
    """Vertices whose names begin with b."""

    def _start(self) -> None:
        self._made = 1
        super()._start()
        self.relay.stop()  # they use the first vertex's


class Network:
    """The peers a, b and c, which run until `stack` closes. The servers of b and c never fail."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        self.servers = stack.enter_context(SeparateServers())
        first = stack.enter_context(Cluster(1, folder / "first", servers=self.servers, operators=False))
        self.relay, [self.a] = first.relay, first.vertices
        relay = {"VERTEX_RELAY_URL": self.relay.url, "VERTEX_RELAY_API_KEY": self.relay.api_key}
        servers = stack.enter_context(EmbeddedServers(tmpfs=True))
        others = stack.enter_context(Partners(2, folder / "others", servers=servers, settings=relay, operators=False))
        self.vertices = [self.a, *others.vertices]
        peers.introduce(first, self.vertices)

    @property
    def children(self) -> list[Child]:
        """The processes of all vertices, and the relay."""
        assert self.relay.child is not None
        return [self.relay.child, *(vertex.children[process] for vertex in self.vertices for process in PROCESSES)]

    @property
    def pids(self) -> dict[str, int]:
        """The ids of the processes that run, by their names."""
        return {child.name: child.pid for child in self.children if child.running}

    @contextmanager
    def logged(self) -> Iterator[dict[str, list[dict[str, Any]]]]:
        """Yield a dictionary that gets the lines which each process has logged during the block."""
        sizes = {child.name: child.log.stat().st_size for child in self.children}
        lines: dict[str, list[dict[str, Any]]] = {}
        yield lines
        for child in self.children:
            text = child.log.read_bytes()[sizes[child.name] :].decode().rpartition("\n")[0]
            lines[child.name] = [json.loads(line) if line[:1] == "{" else {"text": line} for line in text.splitlines()]


@contextmanager
def process_away(vertex: Vertex, process: str, *, killed: bool = False) -> Iterator[None]:
    child = vertex.children[process]
    if killed:
        child.kill()
    else:
        child.terminate()
        child.popen.wait(STOP_TIMEOUT)
    try:
        yield
    finally:
        vertex.restart(process)


@contextmanager
def server_away(server: Postgres | Valkey | Relay) -> Iterator[None]:
    """Stop a server for the block. A Valkey loses its data."""
    server.stop()
    try:
        yield
    finally:
        server.start()


@contextmanager
def away_with_its_data(server: Valkey) -> Iterator[None]:
    with redis.Redis.from_url(server.url(0)) as client:
        dump = Path(client.config_get("dir")["dir"], "dump.rdb")
        client.config_set("save", "3600 1")  # so that it saves when it stops
    with server_away(server):
        assert dump.exists()
        yield
    dump.unlink()


@contextmanager
def full(server: Valkey) -> Iterator[None]:
    with redis.Redis.from_url(server.url(0)) as client:
        client.config_set("maxmemory", 1)
        try:
            yield
        finally:
            client.config_set("maxmemory", 0)


@contextmanager
def emptied(server: Valkey) -> Iterator[None]:
    """Delete all data before and after the block. No connection breaks, so nothing announces the loss."""
    with redis.Redis.from_url(server.url(0)) as client:
        client.flushall()
        yield
        client.flushall()


@contextmanager
def worker_starts_without(server: Postgres | Valkey, vertex: Vertex) -> Iterator[None]:
    with server_away(server):
        vertex.restart(WORKER)
        worker = vertex.children[WORKER]
        size = worker.log.stat().st_size
        until(lambda: b"work_interrupted" in worker.log.read_bytes()[size:], worker)
        yield


Outage = Callable[[Network], AbstractContextManager[None]]
# For each outage: the process that it restarts, if any, and the block during which it lasts.
OUTAGES: dict[str, tuple[str | None, Outage]] = {
    "web": ("a web", lambda net: process_away(net.a, WEB)),
    "web_killed": ("a web", lambda net: process_away(net.a, WEB, killed=True)),
    "worker": ("a worker", lambda net: process_away(net.a, WORKER)),
    "worker_killed": ("a worker", lambda net: process_away(net.a, WORKER, killed=True)),
    "listen": ("a listen", lambda net: process_away(net.a, LISTEN)),
    "postgres": (None, lambda net: server_away(net.servers.postgres)),
    "postgres_at_start": ("a worker", lambda net: worker_starts_without(net.servers.postgres, net.a)),
    "redis_kept": (None, lambda net: away_with_its_data(net.servers.redis)),
    "redis_lost": (None, lambda net: server_away(net.servers.redis)),
    "redis_full": (None, lambda net: full(net.servers.redis)),
    "redis_at_start": ("a worker", lambda net: worker_starts_without(net.servers.redis, net.a)),
    "relay": ("relay", lambda net: server_away(net.relay)),
    "relay_redis_kept": (None, lambda net: away_with_its_data(net.servers.relay_redis)),
    "relay_redis_lost": (None, lambda net: server_away(net.servers.relay_redis)),
    "relay_redis_emptied": (None, lambda net: emptied(net.servers.relay_redis)),
    "relay_redis_full": (None, lambda net: full(net.servers.relay_redis)),
}
