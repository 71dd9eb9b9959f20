"""CPU time of moving many keys to another vertex, in all processes, compared with the protocol in memory.

The keys are moved twice: by a client that calls all vertices with rooms, and through one vertex.
"""

import resource
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from itertools import chain

import psycopg
from vertex_client import Quorum
from vertex_client.config import load

from cluster.cluster import Cluster
from cluster.peers import VertexShare, call, introduce, make_key, wait_for_names
from cluster.process import base_env, python, spawn
from tests.tools.bench import queries
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.reshare import PARTIES, POLL, Cost, cost_figures, cost_of, cpu_figure, cpu_of, wait_for_shares
from tests.tools.bench.rest import until
from tests.tools.bench.service import idle_load

AT_ONCE = 100  # keys that are moved with one decision
AT_ONCE_BAR, THROUGH_BAR = 3.0, 1.15
TAIL = 2.0  # seconds after a move of many keys in which its last letters and receipts still count
CLIENT_TIMEOUT = 1800  # seconds


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the CPU time for each 2-of-3 ECDSA key, first with rooms and then through one vertex, and the ratios.

    The times are sums over all four parties. A move begins with the first call, and ends when no vertex has work left.
    """
    vertices = cluster.vertices[:PARTIES]
    with ExitStack() as stack:
        databases = [stack.enter_context(psycopg.connect(each.database_url, autocommit=True)) for each in vertices]
        say(f"CPU of {AT_ONCE} keys moved with rooms and in memory, at the same time")
        with_rooms = cost_of([partial(_move_many, cluster, databases, _generate(cluster, databases), idle_load())])
        servers = {kind: seconds for kind, seconds in with_rooms.used.items() if kind != "client"}
        yield from cost_figures(f"2-of-3, {AT_ONCE} at once", AT_ONCE_BAR, [replace(with_rooms, used=servers)])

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
        yield cpu_figure(f"move cpu with the client, {AT_ONCE} {way}", [cost])
    more = {"unscaled": through.total / with_rooms.total}
    yield Figure("move ratio through one vertex to rooms", through.ratio / with_rooms.ratio, "", THROUGH_BAR, more)


def _generate(cluster: Cluster, databases: list[psycopg.Connection]) -> list[list[VertexShare]]:
    """Generate `AT_ONCE` keys at the first three vertices, for the user of `vertex-client`. Return their shares."""
    holders = cluster.vertices[:3]
    with Quorum(load(cluster=cluster.write_description().parent)) as quorum:
        api_keys = [quorum.vertices[vertex.name].access.api_key or "" for vertex in holders]
    with ThreadPoolExecutor(PARTIES) as pool:
        keys = list(pool.map(lambda _: make_key(holders, api_keys=api_keys), range(AT_ONCE)))
    for shares in keys:
        wait_for_shares(queries.has_ended, databases, [share.key_id for share in shares])
    return keys


def _move_many(
    cluster: Cluster,
    databases: list[psycopg.Connection],
    shares: list[list[VertexShare]],
    idle: Mapping[str, float],
    *options: str,
) -> dict[str, float]:
    """Run `vertex-client move` with these options, and approve at each vertex. Return the CPU seconds for each key.

    The fourth vertex replaces the third. Raise RuntimeError unless all keys have moved.
    """
    keys = [first.public_key for first, *_ in shares]
    vertices, since = cluster.vertices[:PARTIES], datetime.now(UTC)
    command = python("-m", "vertex_client", "--cluster", cluster.run_dir, "move", *keys, *options)
    leaver, joiner = vertices[2:]
    command += ["--from", leaver.name, "--to", joiner.name, "--timeout", str(CLIENT_TIMEOUT)]
    environment = base_env()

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
    used = cpu_of(move, len(keys), idle) | {"client": (_cpu_of_ended_children() - before) / len(keys)}
    held = [len(queries.active_keys(database).intersection(keys)) for database in databases]
    if held != [0 if vertex is leaver else len(keys) for vertex in vertices]:
        raise RuntimeError(f"not every key has moved: the vertices hold {held} of them")
    return used


def _cpu_of_ended_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
