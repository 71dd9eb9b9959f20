"""A move on workers that get at most a tenth of a core each, against the same move at full speed.

A worker is stopped whenever it has used up its CPU time, like a container with a CPU limit. The same 2-of-3 ECDSA keys
move there and back, at full speed before and after the throttled move. CPU time covers all processes, less their idle
load.
"""

import re
import signal
import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass

import httpx

from cluster.cluster import Cluster
from cluster.peers import introduce
from cluster.process import Child
from cluster.steady import steadily
from cluster.vertex import WORKER, Vertex
from tests.tools.bench import bulk_moves, service
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.processes import cpu_seconds

PARTIES = 4
KEYS = 50
CORES = 0.1  # of each worker
BURST, CHECK_EVERY = 0.1, 0.02  # the CPU seconds that an idle worker can save up, and the seconds between checks
COUNTED_AFTER = 6.0  # seconds after which the workers have published their metrics
RUNS_BAR, CPU_BAR = 1.2, 1.3
_RUNS = re.compile(r'^vertex_phase_seconds_count\{kind="reshare",phase="compute"\} (\S+)', re.MULTILINE)


@dataclass(frozen=True)
class Usage:
    """What the cluster has used, in total or for one move."""

    seconds: float
    cpu: float
    protocol_runs: float
    lost_leases: int

    def __sub__(self, before: "Usage") -> "Usage":
        return Usage(*(value - vars(before)[name] for name, value in vars(self).items()))


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the protocol runs per session, and the CPU ratio. Raise RuntimeError unless all keys move."""
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    bulk_moves.move(vertices, bulk_moves.generate(vertices[:3], "ecdsa", 1))
    keys, moves = bulk_moves.generate(vertices[:3], "ecdsa", KEYS), []
    time.sleep(COUNTED_AFTER)
    idle = sum(service.idle_load().values())
    for is_throttled in (False, True, False):
        say(f"moving {KEYS} keys {'on throttled workers' if is_throttled else 'at full speed'}")
        before = _usage(vertices)
        with throttled(vertices) if is_throttled else nullcontext():
            bulk_moves.move(vertices, keys)
        time.sleep(COUNTED_AFTER)
        moves.append(_usage(vertices) - before)
        vertices[2], vertices[3] = vertices[3], vertices[2]
    yield from _figures(*moves, idle=idle)


def _figures(first: Usage, slow: Usage, last: Usage, *, idle: float) -> Iterator[Figure]:
    more = {"lost leases": slow.lost_leases, "seconds": slow.seconds, "first move seconds": first.seconds}
    yield Figure("throttled move, protocol runs per session", slow.protocol_runs / (PARTIES * KEYS), "", RUNS_BAR, more)
    used = slow.cpu - idle * slow.seconds
    ratios = [used / (move.cpu - idle * move.seconds) for move in (first, last)]
    more = {"min": min(ratios), "max": max(ratios), "with idle load": 2 * slow.cpu / (first.cpu + last.cpu)}
    yield Figure("throttled move, cpu ratio to full speed", statistics.mean(ratios), "", CPU_BAR, more)


class _Quota:
    """The CPU time that one worker may still use. It is measured, so other load on the host doesn't reduce it."""

    def __init__(self, worker: Child, cores: float) -> None:
        self._worker, self._cores, self._left = worker, cores, 0.0
        self._checked_at, self._used = time.monotonic(), cpu_seconds(worker.pid)

    def enforce(self) -> None:
        now, used = time.monotonic(), cpu_seconds(self._worker.pid)
        self._left = min(BURST, self._left + self._cores * (now - self._checked_at) - (used - self._used))
        self._checked_at, self._used = now, used
        self._worker.send(signal.SIGCONT if self._left > 0 else signal.SIGSTOP)


@contextmanager
def throttled(vertices: Sequence[Vertex], cores: float = CORES) -> Iterator[None]:
    """Limit the worker of each of these vertices to `cores` during the block."""
    workers = [vertex.children[WORKER] for vertex in vertices]
    quotas = [_Quota(worker, cores) for worker in workers]

    def enforce_quotas() -> None:
        for quota in quotas:
            quota.enforce()

    try:
        with steadily(enforce_quotas, pause=CHECK_EVERY) as checks:
            yield
    finally:
        for worker in workers:
            worker.send(signal.SIGCONT)
    if checks.errors:
        raise checks.errors[0]


def _usage(vertices: Sequence[Vertex]) -> Usage:
    lost = sum(vertex.children[WORKER].log.read_text().count("lease_lost") for vertex in vertices)
    return Usage(time.monotonic(), sum(service.cpu_of_children().values()), sum(map(_protocol_runs, vertices)), lost)


def _protocol_runs(vertex: Vertex) -> float:
    """Return how often a vertex has begun or replayed the protocol of a reshare."""
    url, headers = f"{vertex.url}/metrics", {"Authorization": vertex.metrics_token}
    return sum(map(float, _RUNS.findall(httpx.get(url, headers=headers, timeout=60, trust_env=False).text)))
