"""`python -m tests.tools.bench.sustained FOLDER…`: signatures a second of running clusters, measured in turns.

Each folder has the `cluster.json` of a `make cluster PARTIES=3`. Run that in two checkouts to compare two versions.
"""

import argparse
import asyncio
import json
import os
import re
import signal
import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import AsyncExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from itertools import combinations, cycle, islice
from pathlib import Path
from typing import Any, Self
from urllib.parse import urlsplit

import uvloop

from cluster.caller import Refused, new_room
from tests.tools.bench.figures import Figure, quantile, say

CLIENTS = (1, 8, 32, 64)
_LENGTH = re.compile(rb"content-length: (\d+)", re.IGNORECASE)
_RETRY_AFTER = re.compile(rb"retry-after: (\d+)", re.IGNORECASE)


class Busy(Refused):
    """A refusal with the status 429 or 503, and the seconds after which to retry the request."""

    def __init__(self, call: str, status: int, answer: Any, retry_after: int) -> None:
        super().__init__(call, status, answer)
        self.retry_after = retry_after


class Connection:
    """A connection to a vertex. It does little, because clients and vertices share the cores."""

    def __init__(self, url: str, token: str) -> None:
        self._url, self._token = urlsplit(url), token

    async def __aenter__(self) -> Self:
        self._reader, self._writer = await asyncio.open_connection(self._url.hostname, self._url.port)
        return self

    async def __aexit__(self, *_: object) -> None:
        self._writer.close()

    async def call(self, route: str, **fields: Any) -> Any:
        """Make a call and return the JSON of the answer. Raise Refused if the status is not 200."""
        body = json.dumps(fields)
        headers = f"Host: {self._url.netloc}\r\nAuthorization: {self._token}\r\nContent-Type: application/json"
        self._writer.write(f"{route} HTTP/1.1\r\n{headers}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        head = await self._reader.readuntil(b"\r\n\r\n")
        status, answer = int(head[9:12]), json.loads(await self._reader.readexactly(int(_LENGTH.findall(head)[0])))
        if status in (429, 503) and (seconds := _RETRY_AFTER.search(head)):
            raise Busy(route, status, answer, int(seconds[1]))
        if status != 200:
            raise Refused(route, status, answer)
        return answer


@dataclass
class LoadTimes:
    """The results of some turns: their total duration, the seconds of each signature, and the number of failed ones."""

    seconds: float = 0.0
    signed: list[float] = field(default_factory=list)
    failed: int = 0


class Signers:
    """The three parties of a new 2-of-3 ECDSA key in a running cluster."""

    def __init__(self, folder: Path) -> None:
        self._parties = json.loads((folder / "cluster.json").read_text())["vertices"][:3]
        self.listeners = {party["pids"]["listen"] for party in self._parties}
        self._creates_rooms = False
        uvloop.run(self._generate_key())

    async def _generate_key(self) -> None:
        for party in self._parties:
            async with Connection(party["url"], party["admin_token"]) as admin:
                party.update(await admin.call("GET /admin/create-user"))
        async with AsyncExitStack() as stack:
            connections = await self._connect(stack, self._parties)
            for party, connection in connections:
                party.update(await connection.call("GET /ecdsa/create"))
            quorum = {"num_parties": 3, "threshold": 2, "keygen_ids": [each["keygen_id"] for each in self._parties]}
            with suppress(Refused):
                return await self._together(connections, "POST /ecdsa/keygen", **quorum)
            self._creates_rooms = True  # this vertex needs a call that creates the room
            return await self._together(connections, "POST /ecdsa/keygen", **quorum)

    async def sign(self, turns: LoadTimes, *, clients: int, seconds: float) -> None:
        """Let clients sign one message after the other, with all three quorums. Add the results to `turns`."""
        begun, quorums = time.monotonic(), islice(cycle(combinations(self._parties, 2)), clients)
        await asyncio.gather(*(self._sign_until(begun + seconds, quorum, turns) for quorum in quorums))
        turns.seconds += time.monotonic() - begun

    async def _sign_until(self, end: float, quorum: Sequence[Any], turns: LoadTimes) -> None:
        async with AsyncExitStack() as stack:
            connections = await self._connect(stack, quorum)
            while (begun := time.monotonic()) < end:
                try:
                    await self._together(connections, "POST /ecdsa/sign", msg="68656c6c6f", hash_algo="sha256")
                    turns.signed.append(time.monotonic() - begun)
                except Refused:
                    turns.failed += 1

    async def _connect(self, stack: AsyncExitStack, parties: Sequence[Any]) -> list[tuple[Any, Connection]]:
        return [(each, await stack.enter_async_context(Connection(each["url"], each["api_key"]))) for each in parties]

    async def _together(self, connections: list[tuple[Any, Connection]], route: str, **fields: Any) -> None:
        """Make the same call at all these parties. Raise Refused if one refuses, RuntimeError if answers differ."""
        size = len(connections)
        room = new_room(size)
        if self._creates_rooms:
            room = await connections[0][1].call("POST /create-room", room_size=size)
        calls = [connection.call(route, key_id=party["key_id"], **room, **fields) for party, connection in connections]
        answers = await asyncio.gather(*calls, return_exceptions=True)
        for answer in answers:
            if isinstance(answer, BaseException):
                raise answer
        if answers.count(answers[0]) != size:
            raise RuntimeError("the parties returned different answers")


def measure(folders: Sequence[Path], *, clients: Sequence[int], rounds: int, seconds: float) -> Iterator[Figure]:
    """Yield the signatures a second of each cluster. `ratio` and `p50 ratio` compare it with the first cluster."""
    clusters = [Signers(folder) for folder in folders]
    for number in clients:
        say(f"{number} clients sign")
        results = [LoadTimes() for _ in clusters]
        for cluster in clusters:  # let it start its threads and open its connections
            uvloop.run(cluster.sign(LoadTimes(), clients=number, seconds=seconds / 4))
        for cluster, turns in list(zip(clusters, results, strict=True)) * rounds:
            with _suspended({pid for other in clusters for pid in other.listeners} - cluster.listeners):
                uvloop.run(cluster.sign(turns, clients=number, seconds=seconds))
        first = results[0]
        for folder, turns in zip(folders, results, strict=True):
            rate, median = len(turns.signed) / turns.seconds, statistics.median(turns.signed)
            more = {"cluster": str(folder), "failed": turns.failed, "ratio": rate * first.seconds / len(first.signed)}
            more |= {"p50": 1000 * median, "p99": 1000 * quantile(turns.signed, 0.99)}
            more |= {"p50 ratio": median / statistics.median(first.signed)}
            yield Figure(f"signatures with {number} clients", rate, "/s", more=more)


@contextmanager
def _suspended(pids: set[int]) -> Iterator[None]:
    """Suspend processes, so that the periodic work of one cluster doesn't slow the other down."""
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
        time.sleep(1.5 if pids else 0)  # let them catch up before their own turn


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.sustained", description=__doc__)
    parser.add_argument("folders", type=Path, nargs="+")
    parser.add_argument("--clients", type=int, nargs="+", default=CLIENTS, help="numbers of clients that sign at once")
    parser.add_argument("--rounds", type=int, default=3, help="number of turns of each cluster")
    parser.add_argument("--seconds", type=float, default=8.0, help="duration of a turn")
    for figure in measure(**vars(parser.parse_args())):
        figure.show()


if __name__ == "__main__":
    main()
