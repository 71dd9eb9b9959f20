"""One user's burst of signatures through one vertex: its refusals, its throughput, and another user's signatures.

Three kinds of turn follow each other, so other work on the machine affects them alike. In each, another user signs one
payment after the other with a key of its own: alone, beside `USUAL` callers, and beside `BURST` callers.
"""

import asyncio
import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from itertools import count, cycle, islice
from typing import Any

import uvloop

from cluster.cluster import Cluster
from cluster.peers import VertexShare, allow, call, introduce, make_key, wait_for_names
from cluster.vertex import Vertex
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.payments import RULES, check_signature, payment
from tests.tools.bench.sustained import Busy, Connection

PARTIES = 3
USUAL, BURST = 32, 300  # callers
API_KEYS = 3  # the callers of the burst share these keys of one user
ROUNDS, LONE_TURN, TURN = 3, 2.0, 10.0  # the turns are in seconds
REFUSAL_BAR, OTHER_BAR, RATE_BAR = 1.0, 5.0, 0.8
_nonces = count()


@dataclass
class BurstTimes:
    """The turns of one kind. The lists have the seconds of the other user's signatures, and of the refusals.

    `seconds` and `signed` are the callers' time and signatures, until the last of their accepted calls is answered.
    """

    other: list[float] = field(default_factory=list)
    refusals: list[float] = field(default_factory=list)
    seconds: float = 0.0
    signed: int = 0
    unchecked: list[tuple[str, dict[str, str], Any]] = field(default_factory=list)


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the three ratios. Raise Refused if a call fails, or if the other user is refused."""
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    busy, other = _new_key(vertices), _new_key(vertices)
    made = [call(busy.vertex, "POST /api-keys", {}, token=busy.api_key) for _ in range(API_KEYS - 1)]
    tokens = [busy.api_key, *(each["api_key"] for each in made)]
    say(f"a user signs alone, beside {USUAL} callers and beside {BURST}, in turns")
    uvloop.run(_turn(BurstTimes(), busy, list(islice(cycle(tokens), USUAL)), other, LONE_TURN))  # a warm-up
    lone, usual, burst = BurstTimes(), BurstTimes(), BurstTimes()
    for _ in range(ROUNDS):
        for turns, callers, seconds in ((lone, 0, LONE_TURN), (usual, USUAL, TURN), (burst, BURST, TURN)):
            uvloop.run(_turn(turns, busy, list(islice(cycle(tokens), callers)), other, seconds))
    for signed in lone.unchecked + usual.unchecked + burst.unchecked:
        check_signature(*signed)
    yield from figures(lone, usual, burst)


def figures(lone: BurstTimes, usual: BurstTimes, burst: BurstTimes) -> Iterator[Figure]:
    """Yield the ratios of the medians and of the rates. Raise RuntimeError if the burst had no refusal."""
    if not burst.refusals:
        raise RuntimeError(f"no call of {BURST} callers was refused: lower VERTEX_MAX_WAITERS")
    alone, refusal, beside = (1000 * statistics.median(each) for each in (lone.other, burst.refusals, burst.other))
    more = {"refusal ms": refusal, "lone ms": alone, "n": len(burst.refusals)}
    yield Figure("burst refusal p50, in lone signatures", refusal / alone, "", REFUSAL_BAR, more)
    more = {"ms": beside, f"ms beside {USUAL}": 1000 * statistics.median(usual.other), "n": len(burst.other)}
    yield Figure("burst other user's p50, in lone signatures", beside / alone, "", OTHER_BAR, more)
    few, many = usual.signed / usual.seconds, burst.signed / burst.seconds
    more = {f"{USUAL} callers /s": few, f"{BURST} callers /s": many}
    yield Figure(f"burst rate ratio, {BURST} callers to {USUAL}", many / few, "", RATE_BAR, more, at_least=True)


def _new_key(vertices: Sequence[Vertex]) -> VertexShare:
    shares = make_key(vertices)
    for share in shares:
        allow(share, [vertices[0].name], RULES)
        wait_for_names(share)
    return shares[0]


async def _turn(
    turns: BurstTimes, busy: VertexShare, tokens: Sequence[str], other: VertexShare, seconds: float
) -> None:
    """Let one caller for each token sign with the `busy` key, and the other user with its own."""

    async def sign(connection: Connection, share: VertexShare) -> None:
        fields = payment(next(_nonces))
        signature = await connection.call("POST /ecdsa/sign", key_id=share.key_id, **fields)
        turns.unchecked.append((share.public_key, fields, signature))

    async def caller(connection: Connection) -> float:
        """Sign until the turn ends. Return the time of the last signature."""
        last = begun
        while (asked := time.monotonic()) < end:
            try:
                await sign(connection, busy)
            except Busy as refusal:
                turns.refusals.append(time.monotonic() - asked)
                await asyncio.sleep(refusal.retry_after)
            else:
                turns.signed, last = turns.signed + 1, time.monotonic()
        return last

    async def other_user(connection: Connection) -> float:
        while (asked := time.monotonic()) < end:
            await sign(connection, other)
            turns.other.append(time.monotonic() - asked)
        return begun

    async with AsyncExitStack() as stack:
        own, *many = [
            await stack.enter_async_context(Connection(busy.vertex.url, token)) for token in (other.api_key, *tokens)
        ]
        begun = time.monotonic()
        end = begun + seconds
        turns.seconds += max(await asyncio.gather(other_user(own), *map(caller, many))) - begun
