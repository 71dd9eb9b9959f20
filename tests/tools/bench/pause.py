"""The time in which a 2-of-3 ECDSA key can't sign while one party is replaced, in lone signatures of the same run."""

import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import closing
from datetime import UTC, datetime
from itertools import count, cycle

import psycopg

from cluster.caller import Caller
from cluster.cluster import Cluster
from cluster.peers import allow, introduce, make_key, move_key, wait_for_names
from cluster.steady import steadily
from cluster.vertex import Vertex
from tests.tools.bench import queries
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.payments import RULES, check_signature, payment

PARTIES = 4
MOVES, LONE = 9, 20  # the measured moves, and the lone signatures before each
BAR = 20.0
_IDLE_AFTER = 5.0  # seconds after a move in which the vertices still exchange receipts and statements


class MovingKey:
    """A key whose third party alternates between the last two of four vertices."""

    def __init__(self, cluster: Cluster, vertices: Sequence[Vertex]) -> None:
        introduce(cluster, vertices)
        shares = make_key(vertices[:3])
        for share in shares:
            allow(share, [vertices[0].name], RULES)
            wait_for_names(share)
        self._vertices, self._share = vertices, shares[0]
        self._nonces, self._joiners = count(), cycle([vertices[3], vertices[2]])
        self._user = Caller(vertices[0].url, self._share.api_key)
        self.failed = 0  # calls during moves

    def close(self) -> None:
        self._user.close()

    def sign(self) -> float:
        """Sign through the first vertex, and return the seconds that it took."""
        key, fields, begun = self._share.public_key, payment(next(self._nonces)), time.monotonic()
        check_signature(key, fields, self._user.post("/ecdsa/sign", {"key_id": key, **fields}))
        return time.monotonic() - begun

    def move(self) -> float:
        """Replace the third party while a caller signs, and return the pause in seconds."""
        begun, new = datetime.now(UTC), [each.name for each in (*self._vertices[:2], next(self._joiners))]
        with steadily(self.sign) as calls:
            move_key(self._share, "ecdsa", self._vertices, parties=new, new_threshold=2)
            calls.wait_for_next()
        self.failed += len(calls.errors)
        return _pause(self._vertices, begun, calls.ends)


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the time from any vertex's first erasure until a steady caller has the new quorum's first signature."""
    lone, pauses = list[float](), list[float]()
    with closing(MovingKey(cluster, cluster.vertices[:PARTIES])) as key:
        say(f"{MOVES} times one party is replaced, while a caller signs")
        for _ in range(1 + MOVES):  # the first only warms up
            time.sleep(_IDLE_AFTER)
            lone += [key.sign() for _ in range(LONE)]
            pauses.append(key.move())
    pause, signature = statistics.median(pauses[1:]), statistics.median(lone[LONE:])
    more = {"pause ms": 1000 * pause, "longest ms": 1000 * max(pauses[1:]), "signature ms": 1000 * signature}
    yield Figure("pause of a move, in lone signatures", pause / signature, "", BAR, more | {"failed calls": key.failed})


def _pause(vertices: Sequence[Vertex], since: datetime, signed: Sequence[float]) -> float:
    """Return the seconds from the first erasure to the first answer after the first vertex's new share has signed."""
    erasures = []
    for vertex in vertices:
        with psycopg.connect(vertex.database_url) as database:
            erasures += queries.erasure_times(database, since)
    with psycopg.connect(vertices[0].database_url) as database:
        released = queries.first_release(database, since).timestamp()
    return min(end for end in signed if end > released) - min(erasures).timestamp()
