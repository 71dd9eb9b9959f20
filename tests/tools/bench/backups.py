"""The CPU time of ECDSA refreshes with and without automatic backups.

Three clusters run side by side: one with backups, one without, and one that stays idle. The first two refresh in each
turn, and take turns to go first. A cluster's cost is that of all its processes and servers, less that of the idle one
in the same seconds. An earlier idle period would not do, because the idle load of a turn exceeds the cost of a refresh,
and changes with the machine's speed.
"""

import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import mean

from cluster.cluster import UNLIMITED, Cluster
from cluster.peers import VertexShare, call, introduce, listed, make_key, new_user, wait_for_names, wait_until
from cluster.vertex import Vertex
from tests.tools.bench import processes
from tests.tools.bench.figures import Figure, say, standard_error

PARTIES = 3
CASES = ((1, 20), (8, 3))  # the keys that are refreshed one after the other in a turn, and the number of turns
BAR = 1.1
_TAIL = 16.0  # seconds after a turn's last refresh, in which the files are replaced
_LATE_WORK = 20.0  # further seconds after the last turn, because the reports about erasures follow half a minute later


class WithBackups(Cluster):
    """A cluster whose vertices have a backup directory."""

    def settings_of(self, name: str) -> dict[str, str]:
        (directory := self.run_dir / f"{name}-backups").mkdir(exist_ok=True)
        key = "09" + "00" * 31  # the base point of X25519, because nobody opens these files
        return {
            "VERTEX_BACKUP": "encrypted",
            "VERTEX_BACKUP_PUBLIC_KEY": key,
            "VERTEX_BACKUP_DIRECTORY": str(directory),
        }


CLUSTER = WithBackups


@dataclass(frozen=True, eq=False)
class _Side:
    """A running cluster, and the ids of the processes that were started for it."""

    cluster: Cluster
    roots: set[int]

    def cpu(self) -> float:
        return sum(process.cpu for process in processes.descendants(self.roots))


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the ratio for each case, with its standard error."""
    with ExitStack() as stack:
        backed_up = _Side(cluster, processes.children())
        plain, idle = (_start_like(cluster, stack) for _ in range(2))
        for side in backed_up, plain, idle:
            introduce(side.cluster)
        for vertex in cluster.vertices:
            wait_until(partial(_approve_backups, vertex), "the decision about backups", every=0.5)
        most = max(count for count, _ in CASES)
        keys = {side: _new_keys(side.cluster.vertices, most) for side in (backed_up, plain)}
        _turn(cluster, [keys[backed_up][0], keys[plain][0]])  # the first refresh loads code
        time.sleep(_LATE_WORK)
        for count, turns in CASES:
            costs, used = {side: list[float]() for side in keys}, {side: side.cpu() for side in (*keys, idle)}
            for number in range(1, turns + 1):
                order = (backed_up, plain) if number % 2 else (plain, backed_up)
                _turn(cluster, [key for side in order for key in keys[side][:count]])
                time.sleep(_LATE_WORK if number == turns else 0)
                before, used = used, {side: side.cpu() for side in used}
                load = used[idle] - before[idle]
                for side, listed_costs in costs.items():
                    listed_costs.append((used[side] - before[side] - load) / count)
                say(f"with {costs[backed_up][-1]:.2f} s, without {costs[plain][-1]:.2f} s, idle {load:.2f} s")
            yield _ratio(count, costs[backed_up], costs[plain])


def _ratio(count: int, with_backups: Sequence[float], without: Sequence[float]) -> Figure:
    details = {"with_ms": 1000 * mean(with_backups), "without_ms": 1000 * mean(without), "n": count * len(without)}
    details["standard error"] = standard_error(with_backups, without)
    ratio = mean(with_backups) / mean(without)
    return Figure(f"CPU of a refresh with backups, {count} in a row", ratio, "times", BAR, details)


def _start_like(cluster: Cluster, stack: ExitStack) -> _Side:
    """Start a cluster that differs from this one only in having no backups."""
    others, folder = processes.children(), Path(stack.enter_context(tempfile.TemporaryDirectory()))
    plain = Cluster(
        PARTIES, folder, settings={"VERTEX_RATE": UNLIMITED}, operators=False, worker_mode=cluster.worker_mode
    )
    return _Side(stack.enter_context(plain), processes.children() - others)


def _approve_backups(vertex: Vertex) -> bool:
    for decision in listed(vertex, "/decisions?kind=automatic_backups"):
        return bool(call(vertex, f"POST /decisions/{decision['decision_id']}/approve", {}))
    return False


def _new_keys(vertices: Sequence[Vertex], count: int) -> list[VertexShare]:
    owners = [new_user(vertex) for vertex in vertices]
    keys = [make_key(vertices, "ecdsa", api_keys=owners) for _ in range(count)]
    for share in (share for shares in keys for share in shares):
        wait_for_names(share)
    return [shares[0] for shares in keys]


def _turn(backed_up: Cluster, keys: Sequence[VertexShare]) -> None:
    """Refresh keys, and wait until the cluster with backups has replaced their files."""
    prefixes = [key.public_key[:16] for key in keys if key.vertex in backed_up.vertices]

    def files() -> list[Path]:
        return [file for prefix in prefixes for file in backed_up.run_dir.glob(f"*-backups/{prefix}-*")]

    wait_until(lambda: len(files()) == PARTIES * len(prefixes), "one file for each share")
    old = files()
    for key in keys:
        call(key.vertex, "POST /ecdsa/refresh", {"key_id": key.public_key}, token=key.api_key)
    time.sleep(_TAIL)
    wait_until(lambda: not any(file.exists() for file in old), "the deletion of the old files")
