"""CPU time of moving a key to another vertex, in all processes of the cluster, compared with the protocol in memory.

Many keys are moved twice: by a client that calls all vertices with rooms, and through one vertex.
"""

import resource
import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from itertools import chain
from pathlib import Path
from threading import Event

import psycopg
import vertex_client
from vertex_client import Quorum
from vertex_client.config import load

from cluster.bench import cpu, queries
from cluster.bench.figures import Figure, say
from cluster.bench.rest import Bench, confirm, reshare_of, until
from cluster.bench.service import cpu_of_children, idle_load
from cluster.caller import User
from cluster.cluster import Cluster
from cluster.in_memory import Run, run
from cluster.peers import VertexShare, call, introduce, make_key, wait_for_names
from cluster.process import base_env, python, spawn
from mpc.hashing import TH
from mpc.identity import Identity
from mpc.protocol import SystemRng
from mpc.reshare import ReshareConfig, reshare

PARTIES = 4  # vertices a, b, c hold the old shares of a key; a, b, d the new ones
# Move EACH keys, one after the other, and repeat this ROUNDS times.
ROUNDS, EACH = 3, 4
AT_ONCE = 100  # keys that are then moved with one decision
BETWEEN = 2.0  # seconds between two runs in memory
BAR, AT_ONCE_BAR, THROUGH_BAR = 8.0, 3.0, 1.15
POLL = 0.1  # seconds between two queries, which count as work of PostgreSQL
TAIL = 2.0  # seconds after a move of many keys in which its last letters and receipts still count
CLIENT_TIMEOUT = 1800  # seconds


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
    """Yield the CPU time of moving a 2-of-3 ECDSA key over REST, and its ratio to the time in memory.

    Measure keys that are moved one after the other, then keys that are moved with one decision, first with rooms and
    then through one vertex. The times are sums over all four parties. A move begins with the first call, and ends when
    no vertex has work left.
    """
    vertices = cluster.vertices[:PARTIES]
    with ExitStack() as stack:
        databases = [stack.enter_context(psycopg.connect(each.database_url, autocommit=True)) for each in vertices]
        bench = Bench([User.at(vertex) for vertex in vertices], stack.enter_context(ThreadPoolExecutor(PARTIES)))
        parties = [Identity(TH("bench", bytes((number,)))) for number in range(PARTIES)]
        keys = cpu.run_keygen(sorted(parties[:3], key=lambda one: one.public), 2).results
        cost_of = partial(_cost_of, parties=parties, keys=keys)
        _move_one(bench, databases, {})
        alone = partial(_move_one, bench, databases, idle_load())
        say(f"CPU of {ROUNDS * EACH} moved keys over REST and in memory, at the same time")
        yield from _figures("2-of-3", BAR, [cost_of([alone] * EACH) for _ in range(ROUNDS)])

        say(f"the same for {AT_ONCE} keys at once")
        with_rooms = cost_of([partial(_move_many, cluster, databases, _generate(cluster, databases), idle_load())])
        servers = {kind: seconds for kind, seconds in with_rooms.used.items() if kind != "client"}
        yield from _figures(f"2-of-3, {AT_ONCE} at once", AT_ONCE_BAR, [replace(with_rooms, used=servers)])

        say("the same through one vertex")
        introduce(cluster, vertices)  # only now, so that the move with rooms does no work for peers
        many = _generate(cluster, databases)
        for share in chain.from_iterable(many):
            wait_for_names(share)
        through = cost_of([partial(_move_many, cluster, databases, many, idle_load(), "--through", vertices[0].name)])
        yield from compared(through, with_rooms)


def compared(through: Cost, with_rooms: Cost) -> Iterator[Figure]:
    """Yield the CPU time of both ways to move many keys, the client's included, and their ratio.

    Each time is first divided by that of the protocol in memory beside it, because the machine's speed changes between
    the moves. `unscaled` is the ratio without that correction.
    """
    for way, cost in (("with rooms", with_rooms), ("through one vertex", through)):
        yield _cpu_figure(f"move cpu with the client, {AT_ONCE} {way}", [cost])
    more = {"unscaled": through.total / with_rooms.total}
    yield Figure("move ratio through one vertex to rooms", through.ratio / with_rooms.ratio, "", THROUGH_BAR, more)


def _figures(name: str, bar: float, rounds: Sequence[Cost]) -> Iterator[Figure]:
    """Yield the CPU time for each key, and its ratio to the time in memory."""
    ratios = [each.ratio for each in rounds]
    yield _cpu_figure(f"move cpu {name}", rounds)
    yield Figure(f"move ratio {name}", statistics.median(ratios), "", bar, {"min": min(ratios), "max": max(ratios)})


def _cpu_figure(name: str, rounds: Sequence[Cost]) -> Figure:
    spent = {kind: 1000 * seconds for kind, seconds in _mean([each.used for each in rounds]).items()}
    return Figure(name, sum(spent.values()), "ms", more=spent)


def _mean(used: Sequence[Mapping[str, float]]) -> dict[str, float]:
    mean: defaultdict[str, float] = defaultdict(float)
    for each in used:
        for kind, seconds in each.items():
            mean[kind] += seconds / len(used)
    return mean


def _cost_of(moves: Sequence[Callable[[], dict[str, float]]], *, parties: list[Identity], keys: cpu.Results) -> Cost:
    """Run these moves one after the other, and the protocol in memory beside them."""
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


def _generate(cluster: Cluster, databases: list[psycopg.Connection]) -> list[list[VertexShare]]:
    """Generate `AT_ONCE` keys at the first three vertices, for the user of `vertex-client`. Return their shares."""
    holders = cluster.vertices[:3]
    with Quorum(load(cluster=cluster.write_description().parent)) as quorum:
        api_keys = [quorum.vertices[vertex.name].access.api_key or "" for vertex in holders]
    with ThreadPoolExecutor(PARTIES) as pool:
        keys = list(pool.map(lambda _: make_key(holders, api_keys=api_keys), range(AT_ONCE)))
    for shares in keys:
        _wait_until(queries.has_ended, databases, [share.key_id for share in shares])
    return keys


def _move_many(
    cluster: Cluster,
    databases: list[psycopg.Connection],
    shares: list[list[VertexShare]],
    idle: Mapping[str, float],
    *options: str,
    back: bool = False,
) -> dict[str, float]:
    """Run `vertex-client move` with these options, and approve at each vertex. Return the CPU seconds for each key.

    The fourth vertex replaces the third, or with `back` the reverse. Raise RuntimeError unless all keys have moved.
    """
    keys = [first.public_key for first, *_ in shares]
    vertices, since = cluster.vertices[:PARTIES], datetime.now(UTC)
    command = python("-m", "vertex_client", "--cluster", cluster.run_dir, "move", *keys, *options)
    leaver, joiner = (vertices[3], vertices[2]) if back else (vertices[2], vertices[3])
    command += ["--from", leaver.name, "--to", joiner.name, "--timeout", str(CLIENT_TIMEOUT)]
    environment = base_env() | {"PYTHONPATH": str(Path(vertex_client.__file__).parent.parent)}

    def move() -> None:
        client = spawn("vertex-client", command, log=cluster.run_dir / "client.log", env=environment)
        for vertex, database in zip(vertices, databases, strict=True):
            while client.running and not queries.undecided_moves(database, since):
                time.sleep(POLL)
            for move_id in queries.undecided_moves(database, since):
                call(vertex, f"POST /moves/{move_id}/approve", {})
        client.wait(CLIENT_TIMEOUT)
        if client.popen.returncode:
            raise RuntimeError(f"vertex-client ended with {client.popen.returncode}:\n{client.tail()}")
        for database in databases:
            until(partial(queries.is_at_rest, database, since), poll=POLL)
        time.sleep(TAIL)

    before = _cpu_of_ended_children()
    used = _cpu_of(move, len(keys), idle) | {"client": (_cpu_of_ended_children() - before) / len(keys)}
    held = [len(queries.active_keys(database).intersection(keys)) for database in databases]
    if held != [0 if vertex is leaver else len(keys) for vertex in vertices]:
        raise RuntimeError(f"not every key has moved: the vertices hold {held} of them")
    return used


def _cpu_of_ended_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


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
