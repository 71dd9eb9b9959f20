"""The CPU time per key of a move that is split into several plans, against a move with one plan.

Both move 2-of-3 ECDSA keys through one vertex, in alternating order. All processes count, less their idle load.
This part also counts the steps of a plan with one key, at all vertices together.
"""

import statistics
import time
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

import psycopg

from cluster.cluster import Cluster
from cluster.peers import introduce
from cluster.vertex import Vertex
from tests.tools.bench import bulk_moves, queries, service
from tests.tools.bench.figures import Figure

PARTIES = 4
ROUNDS = 3
ONE_PLAN, PLANS, EACH_PLAN = 20, 6, 10
BAR, STEPS_BAR = 1.2, 45


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the median ratio of the rounds. The same keys move back and forth."""
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    warm_up, few, many = (
        bulk_moves.generate(vertices[:3], "ecdsa", count) for count in (2, ONE_PLAN, PLANS * EACH_PLAN)
    )
    bulk_moves.move(vertices, warm_up)
    yield _steps_of_one_key(vertices)
    idle = sum(service.idle_load().values())
    one, several = list[float](), list[float]()
    turns = [(one, few, ONE_PLAN), (several, many, EACH_PLAN)]
    for _ in range(ROUNDS):
        for costs, keys, size in turns:
            costs.append(_cpu_per_key(vertices, keys, size, idle))
        turns.reverse()
        vertices[2], vertices[3] = vertices[3], vertices[2]
    ratios = [split / whole for whole, split in zip(one, several, strict=True)]
    more = {"min": min(ratios), "max": max(ratios), "one plan ms": 1000 * statistics.median(one)}
    name = f"cpu per key, {PLANS} plans of {EACH_PLAN} to one of {ONE_PLAN}"
    yield Figure(name, statistics.median(ratios), "", BAR, more)


def _steps_of_one_key(vertices: Sequence[Vertex]) -> Figure:
    counts = []
    for _ in range(ROUNDS):
        key, since = bulk_moves.generate(vertices[:3], "ecdsa", 1), datetime.now(UTC)
        bulk_moves.move(vertices, key)
        counts.append(sum(_plan_steps(vertex, since) for vertex in vertices))
    more = {"min": min(counts), "max": max(counts)}
    return Figure("steps of a plan with one key", statistics.median(counts), "", STEPS_BAR, more)


def _plan_steps(vertex: Vertex, since: datetime) -> int:
    with psycopg.connect(vertex.database_url) as connection:
        return queries.plan_steps(connection, since)


def _cpu_per_key(vertices: Sequence[Vertex], keys: bulk_moves.Keys, size: int, idle: float) -> float:
    begun, before = time.monotonic(), sum(service.cpu_of_children().values())
    bulk_moves.move(vertices, keys, keys_per_request=size)
    used = sum(service.cpu_of_children().values()) - before
    return (used - idle * (time.monotonic() - begun)) / len(keys.public_keys)
