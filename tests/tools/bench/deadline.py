"""The time and CPU with which a large move cleans up after its deadline, on workers with a tenth of a core each.

Every old share has the record of a backup, whose destruction nobody states. So the move of 2-of-3 Ed25519 keys deals,
and then waits. The databases' times are then set back by a week, and the workers throttled as in `throttled`.
"""

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from datetime import UTC, datetime

import psycopg

from cluster.caller import Caller
from cluster.cluster import Cluster
from cluster.peers import call, introduce
from cluster.vertex import Vertex
from tests.tools.bench import bulk_moves, queries, service
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.throttled import throttled

PARTIES = 4
KEYS = 250
POLL = 5.0  # seconds


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the seconds until no vertex has a new share or a session left. Raise RuntimeError if that stalls."""
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    keys, since = bulk_moves.generate(vertices[:3], "ed25519", KEYS), datetime.now(UTC)
    with ExitStack() as stack:
        databases = [stack.enter_context(psycopg.connect(each.database_url, autocommit=True)) for each in vertices]
        for database in databases:
            queries.record_exports(database)
        user = stack.enter_context(closing(Caller(vertices[0].url, keys.api_key)))
        user.start("/moves", {"from": vertices[2].name, "to": vertices[3].name})
        _deal(vertices, databases, since)
        say("the deadline passes")
        began, cpu = time.monotonic(), sum(service.cpu_of_children().values())
        with throttled(vertices):
            for database in databases:
                queries.pass_deadlines(database)
            _wait_for_clean_up(databases)
        more = {"cpu seconds per key": (sum(service.cpu_of_children().values()) - cpu) / KEYS, "keys": KEYS}
        if any(queries.active_keys(database) != keys.public_keys for database in databases[:3]):
            raise RuntimeError("Not all old shares are active again.")
        yield Figure("clean-up after a move's deadline", time.monotonic() - began, "s", None, more)


def _deal(vertices: Sequence[Vertex], databases: Sequence[queries.Connection], since: datetime) -> None:
    stall = _Stall()
    while (dealt := min(map(queries.ready_deletions, databases))) < 3 * KEYS:
        for vertex, database in zip(vertices, databases, strict=True):
            for move_id in queries.undecided_moves(database, since):
                call(vertex, f"POST /moves/{move_id}/approve", {})
        stall.check(f"{dealt // 3} keys are dealt")


def _wait_for_clean_up(databases: Sequence[queries.Connection]) -> None:
    stall = _Stall()
    while any(left := [count for database in databases for count in queries.remains_of_aborts(database)]):
        stall.check(f"open reshares, unended ones and sessions at each vertex: {left}")


class _Stall:
    """A wait that fails if its progress stays the same for `bulk_moves.STALL` seconds."""

    def __init__(self) -> None:
        self._progress, self._since = "", time.monotonic()

    def check(self, progress: str) -> None:
        if progress != self._progress:
            self._progress, self._since = progress, time.monotonic()
            say(progress)
        elif time.monotonic() - self._since > bulk_moves.STALL:
            raise RuntimeError(f"No progress for {bulk_moves.STALL:.0f} seconds: {progress}")
        time.sleep(POLL)
