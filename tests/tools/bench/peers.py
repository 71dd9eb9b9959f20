"""Signatures of a 2-of-3 ECDSA key through one vertex, compared with calls that name a room.

Both kinds of call use the same key and policy, and take turns, so other work on the machine affects them alike.
"""

import asyncio
import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from itertools import count
from typing import Any

import uvloop

from cluster.caller import new_room
from cluster.cluster import Cluster
from cluster.peers import VertexShare, allow, introduce, make_key
from cluster.vertex import Vertex
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.payments import RULES, check_signature, payment
from tests.tools.bench.sustained import Connection

PARTIES = 3
CLIENTS = 32
# Each kind of call has ROUNDS turns of TURN seconds. With many clients they are longer, because clients end unevenly.
ROUNDS, TURN = 10, 0.75
BUSY_ROUNDS, BUSY_TURN = 4, 5.0
LONE_BAR, BUSY_BAR = 1.6, 1.5


@dataclass
class CallTimes:
    """The turns of one kind of call: their total seconds, the seconds of each signature, and what was signed."""

    seconds: float = 0.0
    times: list[float] = field(default_factory=list)
    signed: list[tuple[dict[str, str], Any]] = field(default_factory=list)

    @property
    def median(self) -> float:
        """The median time of a signature, in ms."""
        return 1000 * statistics.median(self.times)

    @property
    def rate(self) -> float:
        """Signatures a second."""
        return len(self.times) / self.seconds


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the figures of a lone signature and of many clients.

    Raise Refused if a call fails, and RuntimeError if a signature is wrong.
    """
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    key = PeersKey(vertices)
    say("a lone signature, with a room and through one vertex, in turns")
    room, through = key.compare(clients=1, rounds=ROUNDS, seconds=TURN)
    yield Figure("peers sign p50 ratio 2-of-3", through.median / room.median, "", LONE_BAR, _medians(room, through))
    say(f"{CLIENTS} clients sign with one key, in turns")
    room, through = key.compare(clients=CLIENTS, rounds=BUSY_ROUNDS, seconds=BUSY_TURN)
    more = {"room /s": room.rate, "through /s": through.rate} | _medians(room, through)
    yield Figure(f"peers rate ratio, {CLIENTS} clients", through.rate / room.rate, "", BUSY_BAR, more, at_least=True)


def _medians(room: CallTimes, through: CallTimes) -> dict[str, float]:
    return {"room p50": room.median, "through p50": through.median, "n": min(len(room.times), len(through.times))}


class PeersKey:
    """A new key of three vertices. They are peers, and let the first one ask for payments."""

    def __init__(self, vertices: Sequence[Vertex]) -> None:
        self._shares, self._nonces = make_key(vertices), count()
        for share in self._shares:
            allow(share, [vertices[0].name], RULES)

    def compare(self, *, clients: int, rounds: int, seconds: float) -> tuple[CallTimes, CallTimes]:
        """Return the turns of calls with a room, and those of calls through one vertex. Verify all signatures."""
        room, through = CallTimes(), CallTimes()
        for kinds in [(CallTimes(), CallTimes())] + [(room, through)] * rounds:  # the first round only warms up
            for turns, called in zip(kinds, (self._shares[:2], self._shares[:1]), strict=True):
                uvloop.run(self._turn(turns, called, clients, seconds))
        for fields, signature in room.signed + through.signed:
            check_signature(self._shares[0].public_key, fields, signature)
        return room, through

    async def _turn(self, turns: CallTimes, called: Sequence[VertexShare], clients: int, seconds: float) -> None:
        async with AsyncExitStack() as stack:
            connected = [
                {
                    each.key_id: await stack.enter_async_context(Connection(each.vertex.url, each.api_key))
                    for each in called
                }
                for _ in range(clients)
            ]
            begun = time.monotonic()
            await asyncio.gather(*(self._sign_until(begun + seconds, each, turns) for each in connected))
            turns.seconds += time.monotonic() - begun

    async def _sign_until(self, end: float, connections: dict[str, Connection], turns: CallTimes) -> None:
        """Sign one payment after the other. `connections` are by key id; with more than one, the calls name a room."""
        while (begun := time.monotonic()) < end:
            fields = payment(next(self._nonces))
            body = fields | (new_room(len(connections)) if len(connections) > 1 else {})
            calls = [each.call("POST /ecdsa/sign", key_id=key_id, **body) for key_id, each in connections.items()]
            signatures = await asyncio.gather(*calls)
            turns.times.append(time.monotonic() - begun)
            turns.signed += [(fields, signature) for signature in signatures]
