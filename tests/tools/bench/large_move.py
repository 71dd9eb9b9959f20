"""A move of 2,500 Ed25519 keys against one of 250, under `vertex worker`, while another key signs once a second.

Each move is one request and runs once. The smaller one comes first, before the other keys exist. CPU time covers all
processes, less the load that the signatures cause without a move. Each worker replacement is reported separately, at
the cost of a worker's first start. The machine's speed is sampled during both moves, because it can drift.
"""

import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from uuid import uuid4

from cluster.cluster import Cluster
from cluster.peers import VertexShare, allow, call, introduce, make_key, wait_for_names
from cluster.steady import steadily
from cluster.vertex import Vertex
from tests.tools.bench import bulk_moves, cpu
from tests.tools.bench.figures import Figure, quantile, say
from tests.tools.bench.processes import descendants

PARTIES = 4  # the keys' holders, and the vertex that replaces the last of them
WORKER_MODE = "supervised"
SMALL, LARGE = 250, 2_500
IDLE, SIGN_EVERY, SAMPLE_EVERY = 20.0, 1.0, 3.0  # seconds
CPU_BAR, MEMORY_BAR, SIGNATURE_BAR = 1.2, 1.3, 5.0


@dataclass
class Period:
    """The measurements of one move, or of the idle cluster."""

    seconds: float = 0.0
    cpu: float = 0.0
    signatures: list[float] = field(default_factory=list)  # the seconds that each took
    failed_calls: int = 0
    retried_attempts: int = 0
    peak_memory: int = 0  # bytes of the largest worker
    new_workers: set[int] = field(default_factory=set)
    yardsticks: list[float] = field(default_factory=list)


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the figures of each move, and then their ratios. Raise RuntimeError unless all keys move."""
    worker_start = statistics.median(process.cpu for process in descendants() if process.kind == "worker")
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    other = _signing_key(vertices[:-1])
    with _measured(other) as idle:
        time.sleep(IDLE)
    periods, costs = [], []
    for count in (SMALL, LARGE):
        keys = bulk_moves.generate(vertices[:-1], "ed25519", count)
        with _measured(other) as period:
            period.retried_attempts = bulk_moves.move(vertices, keys)
        cost = _cpu_per_key(count, period, idle, worker_start)
        periods.append(period)
        costs.append(cost.value)
        yield cost
    small, large = periods
    slowdown = statistics.median(large.yardsticks) / statistics.median(small.yardsticks)
    yield Figure("large move ratio cpu per key", costs[1] / costs[0], "", CPU_BAR, {"yardstick ratio": slowdown})
    yield Figure("large move ratio peak worker memory", large.peak_memory / small.peak_memory, "", MEMORY_BAR)
    lone = statistics.median(idle.signatures)
    ratios = [seconds / lone for seconds in large.signatures]
    more = {"n": len(ratios), "p25": quantile(ratios, 0.25), "p75": quantile(ratios, 0.75), "idle ms": 1000 * lone}
    yield Figure("large move ratio signature to idle", statistics.median(ratios), "", SIGNATURE_BAR, more)
    yield Figure("large move failed calls", small.failed_calls + large.failed_calls, "", 0)


def _cpu_per_key(count: int, period: Period, idle: Period, worker_start: float) -> Figure:
    replacements = len(period.new_workers) * worker_start
    used = period.cpu - replacements - idle.cpu / idle.seconds * period.seconds
    more = {
        "minutes": period.seconds / 60,
        "retried attempts": period.retried_attempts,
        "replacements": len(period.new_workers),
        "replacements ms per key": 1000 * replacements / count,
        "peak worker MB": period.peak_memory / 1e6,
        "signature p50 ms": 1000 * statistics.median(period.signatures),
    }
    return Figure(f"move cpu per key, {count} keys", 1000 * used / count, "ms", more=more)


def _signing_key(holders: Sequence[Vertex]) -> VertexShare:
    shares = make_key(holders)
    for share in shares:
        allow(share, [holder.name for holder in holders], {}, sign_anything=True)
        wait_for_names(share)
    _sign(shares[0])
    return shares[0]


def _sign(share: VertexShare) -> float:
    begun, body = time.monotonic(), {"key_id": share.public_key, "msg": uuid4().hex, "hash_algo": "sha256"}
    call(share.vertex, "POST /ecdsa/sign", body, token=share.api_key)
    return time.monotonic() - begun


@contextmanager
def _measured(signing_key: VertexShare) -> Iterator[Period]:
    period, begun, before = Period(), time.monotonic(), descendants()

    def sample() -> None:
        workers = [process for process in descendants() if process.kind == "worker"]
        period.peak_memory = max(period.peak_memory, *(worker.memory for worker in workers))
        period.new_workers |= {worker.pid for worker in workers} - {process.pid for process in before}
        period.yardsticks.append(cpu.yardstick().value)

    with (
        steadily(lambda: period.signatures.append(_sign(signing_key)), pause=SIGN_EVERY) as calls,
        steadily(sample, pause=SAMPLE_EVERY) as samples,
    ):
        yield period
    if samples.errors:
        raise samples.errors[0]
    for error in calls.errors[:5]:
        say(f"a call failed: {error}")
    period.seconds, period.failed_calls = time.monotonic() - begun, len(calls.errors)
    period.cpu = sum(process.cpu for process in descendants()) - sum(process.cpu for process in before)
