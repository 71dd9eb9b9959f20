"""A move of 2-of-3 ECDSA keys on workers with a thirtieth of a core each, at which a whole batch may time out."""

import time
from collections.abc import Iterator

from cluster.cluster import Cluster
from cluster.peers import introduce
from tests.tools.bench import bulk_moves
from tests.tools.bench.figures import Figure
from tests.tools.bench.throttled import throttled

PARTIES = 4
KEYS = 30
CORES = 1 / 30


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the seconds that the move takes. Raise RuntimeError unless all keys move."""
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    keys = bulk_moves.generate(vertices[:3], "ecdsa", KEYS)
    began = time.monotonic()
    with throttled(vertices, CORES):
        retries = bulk_moves.move(vertices, keys)
    yield Figure("starved move", time.monotonic() - began, "s", None, {"keys": KEYS, "retried attempts": retries})
