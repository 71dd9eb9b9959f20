"""The time in which a 2-of-3 ECDSA key can't sign while one party is replaced, in lone signatures of the same run."""

import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import closing
from datetime import UTC, datetime
from itertools import count

import psycopg

from cluster.bench import queries
from cluster.bench.figures import Figure, say
from cluster.bench.payments import RULES, check_signature, payment
from cluster.caller import Caller
from cluster.cluster import Cluster
from cluster.peers import allow, introduce, make_key, move_key, wait_for_names
from cluster.steady import steadily
from cluster.vertex import Vertex

PARTIES = 4
MOVES, LONE = 9, 20  # the measured moves, and the lone signatures before each
BAR = 20.0
_IDLE_AFTER = 5.0  # seconds after a move in which the vertices still exchange receipts and statements


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the time from any vertex's first erasure until a steady caller has the new quorum's first signature."""
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    shares, nonces = make_key(vertices[:3]), count()
    for share in shares:
        allow(share, [vertices[0].name], RULES)
        wait_for_names(share)
    key, lone, pauses, failed = shares[0], list[float](), list[float](), 0
    with closing(Caller(key.vertex.url, key.api_key)) as user:

        def sign() -> float:
            fields, begun = payment(next(nonces)), time.monotonic()
            check_signature(key.public_key, fields, user.post("/ecdsa/sign", {"key_id": key.public_key, **fields}))
            return time.monotonic() - begun

        say(f"{MOVES} times one party is replaced, while a caller signs")
        for number in range(1 + MOVES):  # the first only warms up
            time.sleep(_IDLE_AFTER)
            lone += [sign() for _ in range(LONE)]
            begun, new = datetime.now(UTC), [each.name for each in (*vertices[:2], vertices[3 - number % 2])]
            with steadily(sign) as calls:
                move_key(key, "ecdsa", vertices, parties=new, new_threshold=2)
                calls.wait_for_next()
            pauses.append(_pause(vertices, begun, calls.ends))
            failed += len(calls.errors)
    pause, signature = statistics.median(pauses[1:]), statistics.median(lone[LONE:])
    more = {"pause ms": 1000 * pause, "longest ms": 1000 * max(pauses[1:]), "signature ms": 1000 * signature}
    yield Figure("pause of a move, in lone signatures", pause / signature, "", BAR, more | {"failed calls": failed})


def _pause(vertices: Sequence[Vertex], since: datetime, signed: Sequence[float]) -> float:
    """Return the seconds from the first erasure to the first answer after the first vertex's new share has signed."""
    erasures = []
    for vertex in vertices:
        with psycopg.connect(vertex.database_url) as database:
            erasures += queries.erasure_times(database, since)
    with psycopg.connect(vertices[0].database_url) as database:
        released = queries.first_release(database, since).timestamp()
    return min(end for end in signed if end > released) - min(erasures).timestamp()
