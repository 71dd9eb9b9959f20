"""The main job: the CPU time and the SQL statements of a reshare in a room, from its approval to `clean`.

One party of a 2-of-3 ECDSA key is replaced, and two old holders confirm the deletion. The figures are sums over all
processes of the four vertices and the relay, less their idle load. The same protocol runs in memory at the same time.
"""

import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from threading import Event

import psycopg

from cluster.caller import Party, User
from cluster.cluster import Cluster
from cluster.in_memory import Run, run
from mpc.hashing import TH
from mpc.identity import Identity
from mpc.protocol import SystemRng
from mpc.reshare import ReshareConfig, reshare
from tests.tools.bench import cpu, queries, service
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.rest import Bench, confirm, reshare_of, until
from tests.tools.bench.service import cpu_of_children
from tests.tools.bench.statements import StatementCounter

PARTIES = 4  # vertices a, b, c hold the old shares of a key; a, b, d the new ones
# Move EACH keys, one after the other, and repeat this ROUNDS times.
ROUNDS, EACH = 3, 4
BETWEEN = 2.0  # seconds between two runs in memory
POLL = 0.1  # seconds between two queries, which count as CPU time of PostgreSQL
BAR = 8.0


@dataclass(frozen=True)
class Cost:
    """The CPU seconds for each moved key, by process, and those of the protocol in memory at the same time."""

    used: Mapping[str, float]
    in_memory: float

    @property
    def total(self) -> float:
        return sum(self.used.values())

    @property
    def ratio(self) -> float:
        return self.total / self.in_memory


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the CPU time of a reshare, its ratio to the time in memory, and its statements if they can be counted."""
    vertices = cluster.vertices[:PARTIES]
    with ExitStack() as stack:
        urls = [cluster.owner_url(vertex.name) for vertex in vertices]  # the owner's statements are not counted
        databases = [stack.enter_context(psycopg.connect(url, autocommit=True)) for url in urls]
        bench = Bench([User.at(vertex) for vertex in vertices], stack.enter_context(ThreadPoolExecutor(PARTIES)))
        replace_party(bench, databases, new_key(bench, databases))
        idle, statements = service.idle_load(), StatementCounter(databases, cluster.databases.role)

        def move_one() -> dict[str, float]:
            old = new_key(bench, databases)
            with statements.counting():
                return cpu_of(partial(replace_party, bench, databases, old), 1, idle)

        say(f"CPU of {ROUNDS * EACH} reshares over REST and in memory, at the same time")
        yield from cost_figures("2-of-3", BAR, [cost_of([move_one] * EACH) for _ in range(ROUNDS)])
    if counts := statements.counts:
        yield Figure(
            "move statements 2-of-3", statistics.median(counts), "", more={"min": min(counts), "max": max(counts)}
        )


def new_key(bench: Bench, databases: list[psycopg.Connection]) -> list[Party]:
    """Generate a 2-of-3 key at the first three vertices, and wait until they have no work left."""
    _, holders = bench.keygen()
    wait_for_shares(queries.has_ended, databases, [party.key_id for party in holders])
    return holders


def replace_party(bench: Bench, databases: list[psycopg.Connection], old: list[Party]) -> None:
    """Move a key from the third vertex to the fourth, and wait until no vertex has work left."""
    _, new = bench.reshare(old, bench.prepare_reshare(old, threshold=2))
    wait_for_shares(queries.may_confirm, databases, [party.key_id for party in old])
    for party in old[:2]:  # the third holder follows by itself, and would then refuse a confirmation
        confirm(party, reshare_of(party))
    wait_for_shares(queries.has_ended, databases, [party.key_id for party in [*old, new[-1]]])


def cost_figures(name: str, bar: float, rounds: Sequence[Cost]) -> Iterator[Figure]:
    """Yield the CPU time for each key, and its ratio to the time in memory."""
    ratios = [each.ratio for each in rounds]
    in_memory = 1000 * statistics.mean(each.in_memory for each in rounds)
    more = {"min": min(ratios), "max": max(ratios), "in memory ms": in_memory}
    yield cpu_figure(f"move cpu {name}", rounds)
    yield Figure(f"move ratio {name}", statistics.median(ratios), "", bar, more)


def cpu_figure(name: str, rounds: Sequence[Cost]) -> Figure:
    """Return the mean CPU time for each key, in total and by process."""
    spent = {kind: 1000 * seconds for kind, seconds in _mean([each.used for each in rounds]).items()}
    return Figure(name, sum(spent.values()), "ms", more=spent)


def _mean(used: Sequence[Mapping[str, float]]) -> dict[str, float]:
    mean: defaultdict[str, float] = defaultdict(float)
    for each in used:
        for kind, seconds in each.items():
            mean[kind] += seconds / len(used)
    return mean


def cost_of(moves: Sequence[Callable[[], dict[str, float]]]) -> Cost:
    """Run these moves one after the other, and the protocol in memory beside them."""
    parties = [Identity(TH("bench", bytes((number,)))) for number in range(PARTIES)]
    keys = cpu.run_keygen(sorted(parties[:3], key=lambda one: one.public), 2).results
    moved = Event()
    with ThreadPoolExecutor(1) as pool:
        in_memory = pool.submit(_in_memory_until, moved, parties, keys)
        try:
            used = [move() for move in moves]
        finally:
            moved.set()
    cost = Cost(_mean(used), statistics.mean(in_memory.result()))
    say(f"in memory: {1000 * cost.in_memory:.0f} ms")
    return cost


def _in_memory_until(end: Event, parties: list[Identity], keys: cpu.Results) -> list[float]:
    """Run the protocol in memory every few seconds, on the cores that the cluster keeps busy. Return its CPU times."""
    times: list[float] = []
    while not times or not end.wait(BETWEEN):
        times.append(sum(_run_move(parties, keys).cpu.values()))
    return times


def cpu_of(move: Callable[[], None], keys: int, idle: Mapping[str, float]) -> dict[str, float]:
    """Return the CPU seconds of a move for each of its keys, by process.

    `idle` is the load of the idle cluster, which doesn't count.
    """
    begun, before = time.monotonic(), cpu_of_children()
    move()
    seconds, after = time.monotonic() - begun, cpu_of_children()
    return {kind: (after[kind] - before.get(kind, 0.0) - idle.get(kind, 0.0) * seconds) / keys for kind in after}


def wait_for_shares(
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
