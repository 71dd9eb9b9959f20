"""CPU time of moving a key to another vertex, in all processes of the cluster, compared with the protocol in memory."""

import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from threading import Event

import psycopg
from vertex_client import Key, Quorum
from vertex_client.config import load

from cluster.bench import cpu, queries
from cluster.bench.client import User
from cluster.bench.company import move_all
from cluster.bench.figures import Figure, say
from cluster.bench.memory import Run, run
from cluster.bench.rest import Bench, confirm, reshare_of, until
from cluster.bench.service import cpu_of_children, idle_load
from cluster.cluster import Cluster
from mpc.hashing import TH
from mpc.identity import Identity
from mpc.protocol import SystemRng
from mpc.reshare import ReshareConfig, reshare

PARTIES = 4  # vertices a, b, c hold the old shares of a key; a, b, d the new ones
# Move EACH keys, one after the other, and repeat this ROUNDS times.
ROUNDS, EACH = 3, 4
AT_ONCE = 100  # keys that are then moved with one decision
BETWEEN = 2.0  # seconds between two runs in memory
BAR, AT_ONCE_BAR = 8.0, 3.0
POLL = 0.1  # seconds between two queries, which count as work of PostgreSQL


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the CPU time of moving a 2-of-3 ECDSA key over REST, and its ratio to the time in memory.

    Measure keys that are moved one after the other, then keys that are moved with one decision. The times are sums over
    all four parties. A move begins with the first call, and ends when no vertex has work left.
    """
    vertices = cluster.vertices[:PARTIES]
    with ExitStack() as stack:
        databases = [stack.enter_context(psycopg.connect(each.database_url, autocommit=True)) for each in vertices]
        bench = Bench([User.at(vertex) for vertex in vertices], stack.enter_context(ThreadPoolExecutor(PARTIES)))
        quorum = stack.enter_context(Quorum(load(cluster=cluster.write_description().parent)))
        parties = [Identity(TH("bench", bytes((number,)))) for number in range(PARTIES)]
        keys = cpu.run_keygen(sorted(parties[:3], key=lambda one: one.public), 2).results
        _move_one(bench, databases, {})
        idle = idle_load()
        say(f"CPU of {ROUNDS * EACH} moved keys over REST and in memory, at the same time")
        alone = partial(_move_one, bench, databases, idle)
        yield from _compared("2-of-3", BAR, ROUNDS, [alone] * EACH, parties, keys)
        say(f"the same for {AT_ONCE} keys at once")
        names = [vertex.name for vertex in vertices]
        with ThreadPoolExecutor(PARTIES) as pool:
            many = list(pool.map(lambda _: quorum.keygen("ecdsa", 2, names[:3]), range(AT_ONCE)))
        for key in many:
            _wait_until(queries.has_ended, databases, [key.at(name).key_id for name in names[:3]])
        together = partial(_move_many, quorum, names, many, databases, idle)
        yield from _compared(f"2-of-3, {AT_ONCE} at once", AT_ONCE_BAR, 1, [together], parties, keys)


def _compared(
    name: str,
    bar: float,
    rounds: int,
    moves: list[Callable[[], dict[str, float]]],
    parties: list[Identity],
    keys: cpu.Results,
) -> Iterator[Figure]:
    """Yield the CPU time for each key of these moves, which are repeated, and its ratio to the time in memory."""
    spent: defaultdict[str, float] = defaultdict(float)
    ratios = []
    for _ in range(rounds):
        moved = Event()
        with ThreadPoolExecutor(1) as pool:
            in_memory = pool.submit(_in_memory_until, moved, parties, keys)
            try:
                used = [move() for move in moves]
            finally:
                moved.set()
        alone = statistics.mean(in_memory.result())
        say(f"in memory: {1000 * alone:.0f} ms")
        ratios.append(sum(sum(each.values()) for each in used) / len(used) / alone)
        for each in used:
            for kind, seconds in each.items():
                spent[kind] += 1000 * seconds / (rounds * len(used))
    yield Figure(f"move cpu {name}", sum(spent.values()), "ms", more=dict(spent))
    yield Figure(f"move ratio {name}", statistics.median(ratios), "", bar, {"min": min(ratios), "max": max(ratios)})


def _in_memory_until(end: Event, parties: list[Identity], keys: cpu.Results) -> list[float]:
    """Run the protocol in memory every few seconds, on the cores that the cluster keeps busy. Return its CPU times."""
    times: list[float] = []
    while not times or not end.wait(BETWEEN):
        times.append(sum(_run_move(parties, keys).cpu.values()))
    return times


def _move_one(bench: Bench, databases: list[psycopg.Connection], idle: Mapping[str, float]) -> dict[str, float]:
    """Generate a key and move it from the third vertex to the fourth. Return the CPU seconds by process."""
    _, old = bench.keygen()
    _wait_until(queries.has_ended, databases, [party.key_id for party in old])

    def move() -> None:
        _, new = bench.reshare(old, threshold=2)
        _wait_until(queries.may_confirm, databases, [party.key_id for party in old])
        for party in old:
            confirm(party, reshare_of(party))
        _wait_until(queries.has_ended, databases, [party.key_id for party in [*old, new[-1]]])

    return _cpu_of(move, 1, idle)


def _move_many(
    quorum: Quorum, names: list[str], keys: list[Key], databases: list[psycopg.Connection], idle: Mapping[str, float]
) -> dict[str, float]:
    """Move keys with one decision at each vertex. Return the CPU seconds for each key."""
    *old, joining = names

    def move() -> None:
        move_all(quorum, keys, old[-1], joining)
        moved = quorum.keys()
        joined = {key.public_key: key.at(joining) for key in moved if joining in key.names}
        for key in keys:
            _wait_until(
                queries.has_ended, databases, [*(key.at(name).key_id for name in old), joined[key.public_key].key_id]
            )

    return _cpu_of(move, len(keys), idle)


def _cpu_of(move: Callable[[], None], keys: int, idle: Mapping[str, float]) -> dict[str, float]:
    """Return the CPU seconds of a move for each of its keys, by process.

    `idle` is the load of the idle cluster, which doesn't count.
    """
    begun, before = time.monotonic(), cpu_of_children()
    move()
    seconds, after = time.monotonic() - begun, cpu_of_children()
    return {kind: (after[kind] - before.get(kind, 0.0) - idle.get(kind, 0.0) * seconds) / keys for kind in after}


def _wait_until(
    query: Callable[[psycopg.Connection, str], bool], databases: list[psycopg.Connection], key_ids: list[str]
) -> None:
    """Wait until the query returns true for each share. The shares are at the first vertices, in order."""
    for key_id, database in zip(key_ids, databases, strict=False):
        until(partial(query, database, key_id), poll=POLL)


def _run_move(parties: list[Identity], keys: cpu.Results) -> Run:
    """Run the protocol that replaces the third party by the fourth, in memory."""
    new = tuple(sorted(parties[number].public for number in (0, 1, 3)))

    def config(role: str) -> ReshareConfig:
        return ReshareConfig(
            room="bench",
            size=PARTIES,
            scheme="ecdsa",
            new_identities=new,
            new_t=2,
            store_by=120,
            vote_by=604_800,
            role=role,  # type: ignore[arg-type]
            deals=role != "joining",
        )

    roles = ("existing", "existing", "departing", "joining")
    return run(
        {
            party.public: reshare(
                party, config(role), keys[party.public].share if role != "joining" else None, SystemRng()
            )
            for party, role in zip(parties, roles, strict=True)
        }
    )
