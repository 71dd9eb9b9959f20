"""A move of many keys through one vertex on an overloaded machine. It may be slow, but no attempt may fail."""

import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from functools import partial

import psycopg

from cluster.bench import queries
from cluster.bench.figures import Figure, say
from cluster.caller import Caller
from cluster.cluster import Cluster
from cluster.peers import VertexShare, approve_plan, introduce, make_key, new_user, wait_for_names, wait_until
from cluster.process import base_env, python, spawn
from cluster.vertex import Vertex

PARTIES = 3  # the Ed25519 2-of-2 keys move from a and b to a and c; each process has 8 connections
KEYS, LOOPS = 100, 8
PATIENCE = 1800.0  # seconds


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the failed attempts, and the errors about busy pools. Raise RuntimeError unless all keys have moved."""
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    say(f"{KEYS} keys are made")
    tokens = [new_user(vertex) for vertex in vertices[:2]]
    with ThreadPoolExecutor(4) as pool:
        keys = list(pool.map(lambda _: make_key(vertices[:2], "ed25519", api_keys=tokens), range(KEYS)))
    for shares in keys:
        for share in shares:
            wait_for_names(share)
    say(f"they move beside {LOOPS} busy loops")
    since, begun = datetime.now(UTC), time.monotonic()
    with ExitStack() as stack:
        for _ in range(LOOPS):
            loop = spawn("loop", python("-c", "while True: pass"), log=cluster.run_dir / "loops.log", env=base_env())
            stack.callback(loop.wait, 10)
            stack.callback(loop.terminate)
        _move(keys[0][0], vertices)
    seconds, failed, held = time.monotonic() - begun, [], []
    for vertex in vertices:
        with psycopg.connect(vertex.database_url) as database:
            failed.append(queries.repeated_attempts(database, since))
            held.append(len(queries.active_keys(database) & {shares[0].public_key for shares in keys}))
    if held != [KEYS, 0, KEYS]:
        raise RuntimeError(f"not every key has moved: the vertices hold {held} of them")
    yield Figure(f"failed attempts, {KEYS} keys beside {LOOPS} busy loops", max(failed), "", 0, {"seconds": seconds})
    logs = [log.read_text() for vertex in vertices for log in vertex.log_dir.glob("*.log")]
    yield Figure("log lines about a busy pool", sum(log.count("VERTEX_DB_POOL") for log in logs), "", 0)


def _move(share: VertexShare, vertices: Sequence[Vertex]) -> None:
    """Move all keys of a share's user from the second vertex to the third, and wait until no vertex has work left."""
    since, wait = datetime.now(UTC), partial(wait_until, every=1.0, patience=PATIENCE)
    with closing(Caller(share.vertex.url, share.api_key)) as user:
        move = user.call("POST", "/moves", {"from": vertices[1].name, "to": vertices[2].name}, expected=202)
    for vertex in vertices:
        wait(partial(approve_plan, vertex, move["move_id"]), f"the decision at {vertex.name}")
    for vertex in vertices:
        with psycopg.connect(vertex.database_url, autocommit=True) as database:
            wait(partial(queries.is_at_rest, database, since), f"the end of the move at {vertex.name}")
