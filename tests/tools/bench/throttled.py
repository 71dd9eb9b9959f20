"""A move on workers that get at most a tenth of a core each, against the same move at full speed.

Each worker is stopped for 0.9 s of each second, and they run one after the other. The same 2-of-3 ECDSA keys move
there and back, at full speed before and after the throttled move. CPU time covers all processes, less their idle load.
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
from cluster.steady import steadily
from cluster.vertex import WORKER, Vertex
from tests.tools.bench import bulk_moves, service
from tests.tools.bench.figures import Figure, say

PARTIES = 4
KEYS = 50
PERIOD, RUNNING = 1.0, 0.1  # seconds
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


@contextmanager
def throttled(vertices: Sequence[Vertex]) -> Iterator[None]:
    """Stop and continue the workers of these vertices in turns during the block."""
    workers = [vertex.children[WORKER] for vertex in vertices]

    def run_each_briefly() -> None:
        """Only one runs at a time, so that each gets a whole core for its turn."""
        for worker in workers:
            worker.send(signal.SIGCONT)
            time.sleep(RUNNING)
            worker.send(signal.SIGSTOP)
        time.sleep(max(0, PERIOD - RUNNING * len(workers)))

    try:
        for worker in workers:
            worker.send(signal.SIGSTOP)
        with steadily(run_each_briefly, pause=0.001):
            yield
    finally:
        for worker in workers:
            worker.send(signal.SIGCONT)


def _usage(vertices: Sequence[Vertex]) -> Usage:
    lost = sum(vertex.children[WORKER].log.read_text().count("lease_lost") for vertex in vertices)
    return Usage(time.monotonic(), sum(service.cpu_of_children().values()), sum(map(_protocol_runs, vertices)), lost)


def _protocol_runs(vertex: Vertex) -> float:
    """Return how often a vertex has begun or replayed the protocol of a reshare."""
    url, headers = f"{vertex.url}/metrics", {"Authorization": vertex.metrics_token}
    return sum(map(float, _RUNS.findall(httpx.get(url, headers=headers, timeout=60, trust_env=False).text)))
