"""A cluster whose processes can be ordered to kill or suspend themselves.

Each vertex reaches the relay through a faulty proxy of its own.
"""

import resource
import shutil
import signal
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers, Servers
from cluster.process import Child, python
from cluster.vertex import PROCESSES, WEB, WORKER, Vertex
from tests.faults.arming import ready
from tests.faults.disks import KEYSTORE_SIZE, TMPFS, Disk, DiskServers, unmount, variant
from tests.faults.proxy import Proxy

SECOND = "second worker"
# Seconds. LEASE must exceed VERTEX_PEER_TIMEOUT, or an initiator loses its lease before a peer counts as silent.
SWEEP, LEASE, STORE_BY = 1.5, 3.0, 60
SETTINGS = {
    "VERTEX_SWEEP": str(SWEEP),
    "VERTEX_LEASE": str(LEASE),
    "VERTEX_STORE_BY": str(STORE_BY),
    "VERTEX_LOG_LEVEL": "INFO",
    "VERTEX_DB_POOL": "4",
}


@dataclass(slots=True)
class FaultyVertex(Vertex):
    """A vertex for fault tests.

    `prefix`: for each process, the words to put before its command line when it starts, such as `faketime`.
    `disk`: the keystore's own disk, or None if it has none.
    """

    prefix: dict[str, list[str]] = field(default_factory=dict, repr=False)
    disk: Disk | None = field(default=None, init=False, repr=False)

    def __post_init__(self) -> None:
        if variant() == TMPFS:
            self.disk = Disk(self.keystore.parent, KEYSTORE_SIZE)
        Vertex.__post_init__(self)  # super() does not work here, because a dataclass with slots is a new class

    @property
    def keystore(self) -> Path:
        """The directory of the keystore. A separate disk contains only this directory and the file that fills the
        disk.
        """
        return self.directory / "disk" / "keystore"

    @property
    def orders(self) -> Path:
        """The directory with the orders that make this vertex's processes kill or suspend themselves."""
        return self.directory / "orders"

    def command(self, process: str, argv: list[str | Path]) -> list[str | Path]:
        if process in (*PROCESSES, SECOND):
            self.orders.mkdir(exist_ok=True)
            argv = python("-m", "tests.faults.armed", self.orders, *argv[1:])
        return [*self.prefix.get(process, []), *argv]

    def start_second_worker(self) -> None:
        """Start another worker that uses the same queues, database and keystore as the first."""
        first = self.children.pop(WORKER, None)
        try:
            self.restart(WORKER)
            self.children[SECOND] = self.children[WORKER]
        finally:
            if first is not None:
                self.children[WORKER] = first

    def works(self, process: str) -> bool:
        """Return whether a process runs and has reported that it is ready. `web` makes no report, so it counts as ready
        when it runs.
        """
        child = self.children.get(process)
        if child is None or not child.running:
            return False
        return process == WEB or ready(self.orders, child.pid)

    def fill_disk(self) -> None:
        """Make all writes to the keystore fail. Call this again after files were deleted or a worker was started."""
        if self.disk is not None:
            self.disk.fill()
        else:
            self._limit_workers(0)

    def free_disk(self) -> None:
        """Allow writes to the keystore again, after `fill_disk`."""
        if self.disk is not None:
            self.disk.free()
        else:
            self._limit_workers(None)

    def _limit_workers(self, bytes_: int | None) -> None:
        for process in (WORKER, SECOND):
            if process in self.children:
                limit_files(self.children[process].pid, bytes_)


def limit_files(pid: int, bytes_: int | None) -> None:
    """Limit the size of the files that a running process may write (RLIMIT_FSIZE). A larger write fails with EFBIG,
    much like a write to a full disk, which fails with ENOSPC.
    """
    _, hard = resource.prlimit(pid, resource.RLIMIT_FSIZE)
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (hard if bytes_ is None else bytes_, hard))


class FaultyCluster(Cluster):
    """A cluster in which each vertex reaches the relay through a faulty proxy. `seed` determines the proxies' random
    disturbances.
    """

    vertex_type = FaultyVertex
    servers_type = DiskServers

    def __init__(
        self,
        parties: int,
        run_dir: Path,
        *,
        seed: int,
        servers: Servers | None = None,
        settings: Mapping[str, str] = SETTINGS,
        say: Callable[[str], None] = lambda _: None,
    ) -> None:
        super().__init__(parties, run_dir, servers=servers, settings=settings, operators=False, say=say)
        self._seed = seed
        self.proxies: dict[str, Proxy] = {}

    def _start(self) -> None:
        self._stack.callback(self._unmount)  # called when the cluster closes, after the vertices have stopped
        super()._start()

    def _unmount(self) -> None:
        for disk in (self.run_dir / "vertices").glob("*/disk"):
            unmount(disk)

    def settings_of(self, name: str) -> dict[str, str]:
        proxy = Proxy(lambda _: self.relay.port, self._seed + len(self.proxies))
        proxy.start()
        self._stack.callback(proxy.stop)
        self.proxies[name] = proxy
        return {"VERTEX_RELAY_URL": proxy.url}

    def faulty(self, name: str) -> FaultyVertex:
        vertex = self.vertex(name)
        assert isinstance(vertex, FaultyVertex)
        return vertex

    @property
    def embedded(self) -> EmbeddedServers | None:
        """The embedded servers, which tests may stop, or None if the test run has not started the servers itself."""
        return self.servers if isinstance(self.servers, EmbeddedServers) else None

    def snapshot(self, name: str, label: str) -> "Snapshot":
        """Copy a vertex's database and keystore. The vertex must have no running worker."""
        keystore = self.vertex(name).directory / f"keystore-{label}"
        shutil.copytree(self.vertex(name).keystore, keystore)
        return Snapshot(self.databases.copy(name, label), keystore)

    def restore(self, name: str, snapshot: "Snapshot", *, keystore: bool) -> None:
        """Replace a vertex's database by the copy, and if `keystore` is true also its keystore. None of the vertex's
        processes may run.
        """
        self.databases.put_back(name, snapshot.database)
        if keystore:
            target = self.vertex(name).keystore
            shutil.rmtree(target)
            shutil.copytree(snapshot.keystore, target)

    def forget(self, snapshot: "Snapshot") -> None:
        self.databases.drop_copy(snapshot.database)
        shutil.rmtree(snapshot.keystore, ignore_errors=True)


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A copy of a vertex: the name of the copied database, and the path of the copied keystore."""

    database: str
    keystore: Path


def freeze(child: Child) -> None:
    child.send(signal.SIGSTOP)


def thaw(child: Child) -> None:
    child.send(signal.SIGCONT)


def faketime() -> str | None:
    """Return the path of Debian's faketime, or None if it is not installed."""
    return shutil.which("faketime")
