"""Moves of many keys through one vertex, in which one company replaces another."""

import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass
from datetime import UTC, datetime

import psycopg

from cluster.caller import Caller
from cluster.peers import call, make_key, new_user, wait_for_names
from cluster.vertex import Vertex
from tests.tools.bench import queries
from tests.tools.bench.figures import say

STALL = 600.0  # seconds without progress after which a move counts as failed
_REPORT_EVERY = 30.0  # seconds


@dataclass(frozen=True)
class Keys:
    """All keys of one API user at the first vertex."""

    api_key: str
    public_keys: frozenset[str]


def generate(holders: Sequence[Vertex], scheme: str, count: int) -> Keys:
    """Generate keys with a threshold of two, for a new user at each holder."""
    say(f"generating {count} keys")
    tokens = [new_user(vertex) for vertex in holders]
    with ThreadPoolExecutor(8) as pool:
        keys = list(pool.map(lambda _: make_key(holders, scheme, api_keys=tokens), range(count)))
    for shares in keys:
        for share in shares:
            wait_for_names(share)
    return Keys(tokens[0], frozenset(shares[0].public_key for shares in keys))


def move(vertices: Sequence[Vertex], keys: Keys, *, keys_per_request: int | None = None, poll: float = 1.0) -> int:
    """Move keys from the last vertex but one to the last, approve everywhere, and wait until no vertex has work left.

    Ask the databases every `poll` seconds. Return the number of attempts that were retried. Raise RuntimeError unless
    all keys have moved.
    """
    *staying, leaver, joiner = vertices
    since, public_keys = datetime.now(UTC), sorted(keys.public_keys)
    selections: list[dict[str, list[str]]] = [{}]
    if size := keys_per_request:
        selections = [{"key_ids": public_keys[start : start + size]} for start in range(0, len(public_keys), size)]
    with ExitStack() as stack:
        databases = [stack.enter_context(psycopg.connect(each.database_url, autocommit=True)) for each in vertices]
        user = stack.enter_context(closing(Caller(vertices[0].url, keys.api_key)))
        for selection in selections:
            user.start("/moves", {"from": leaver.name, "to": joiner.name, **selection})
        _approve_until_done(vertices, databases, since, poll)
        held = [len(queries.active_keys(database) & keys.public_keys) for database in databases]
        if held != [len(public_keys)] * len(staying) + [0, len(public_keys)]:
            raise RuntimeError(f"Not all {len(public_keys)} keys have moved. The vertices hold {held} of them.")
        return max(queries.repeated_attempts(database, since) for database in databases)


def _approve_until_done(
    vertices: Sequence[Vertex], databases: Sequence[queries.Connection], since: datetime, poll: float
) -> None:
    def is_done() -> bool:
        for vertex, database in zip(vertices, databases, strict=True):
            for move_id in queries.undecided_moves(database, since):
                call(vertex, f"POST /moves/{move_id}/approve", {})
        return all(queries.is_at_rest(database, since) for database in databases)

    held, progressed_at, reported_at = 0, time.monotonic(), time.monotonic()
    while not is_done():
        time.sleep(poll)
        if (now := time.monotonic()) - reported_at > _REPORT_EVERY:
            before, held, reported_at = held, len(queries.active_keys(databases[-1])), now
            say(f"{vertices[-1].name} holds {held} keys")
            if held > before:
                progressed_at = now
            elif now - progressed_at > STALL:
                raise RuntimeError(f"No key has moved for {STALL:.0f} seconds.")
