"""The move of many keys to another vertex, as when a company leaves, while other keys sign."""

import statistics
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from threading import Event

import psycopg
from vertex_client import Key, Quorum
from vertex_client.config import load

from cluster.bench import queries
from cluster.bench.cpu import yardstick
from cluster.bench.figures import Figure, quantile, say
from cluster.cluster import Cluster

PARTIES = 4  # vertices a, b, c hold the old shares; a, b, d the new ones
KEYS = 1_000


def measure(cluster: Cluster, *, sign_every: float = 0.0) -> Iterator[Figure]:
    """Yield the time in which all keys move with one decision at each vertex, and the time in which a key can't sign.

    A 2-of-3 key can't sign from the second vote to delete an old share until two new shares are active.
    Meanwhile, another key begins a signature every `sign_every` seconds, or as soon as the last one has ended.
    """
    with ExitStack() as stack:
        quorum = stack.enter_context(Quorum(load(cluster=cluster.write_description().parent)))
        names = [vertex.name for vertex in cluster.vertices[:PARTIES]]
        pool = stack.enter_context(ThreadPoolExecutor(PARTIES))
        say(f"{KEYS} keys are generated")
        other, *keys = pool.map(lambda _: quorum.keygen("ecdsa", 2, names[:3]), range(KEYS + 1))
        yield yardstick()
        moved, signed = Event(), list[float]()
        signing = pool.submit(_sign_until, moved, sign_every, quorum, other, signed)
        say("they move, while another key signs")
        begun = time.monotonic()
        try:
            move_all(quorum, keys, names[2], names[3])
        finally:
            moved.set()
        minutes = (time.monotonic() - begun) / 60
        signing.result()
        yield Figure(f"move {KEYS} keys", minutes, "min", more={"signed meanwhile": len(signed)})
        yield Figure("sign rest p50 beside a move", 1000 * statistics.median(signed), "ms")
        pauses = _pauses(keys, [vertex.database_url for vertex in cluster.vertices[:PARTIES]])
        more = {"n": len(pauses), "p50": statistics.median(pauses), "max": max(pauses)}
        yield Figure("pause p95 of a moved key", quantile(pauses, 0.95), "ms", more=more)
        yield yardstick()


def _sign_until(end: Event, every: float, quorum: Quorum, key: Key, signed: list[float]) -> None:
    while not end.is_set():
        begun = time.monotonic()
        quorum.sign(key, b"a payment")
        signed.append(time.monotonic() - begun)
        end.wait(every - signed[-1])


def move_all(quorum: Quorum, keys: Sequence[Key], leaving: str, joining: str) -> None:
    """Move keys from one vertex to another. Approve the move at each vertex."""
    for progress in quorum.move(keys, leaving, joining):
        say(f"{dict(progress.stages)} {list(progress.failures.values())[:1]}")
        for name in progress.undecided:
            vertex = quorum.vertices[name]
            for line in vertex.moves().results:
                if line.state == "waiting":
                    vertex.approve_move(line.move_id)


def _pauses(keys: Sequence[Key], databases: Sequence[str]) -> list[float]:
    """Return the time (ms) in which neither the old nor the new quorum of a key could sign, for each key."""
    votes: dict[bytes, list[float]] = {}
    active: dict[bytes, list[float]] = {}
    for url in databases:
        with psycopg.connect(url) as database:
            for query, times in ((queries.vote_times, votes), (queries.activation_times, active)):
                for public_key, at in query(database):
                    times.setdefault(bytes(public_key), []).append(at.timestamp())
    moved = [bytes.fromhex(key.public_key) for key in keys]
    return [1000 * max(0.0, sorted(active[each])[1] - sorted(votes[each])[1]) for each in moved]
