"""Fixtures with a real relay, which runs in a process of its own with a Redis database that no other test uses."""

import os
import re
import secrets
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import redis

from cluster.relay import Relay as Server
from relay.client import Joined, Relay, RelayRefused

CHECKOUT = Path(__file__).parents[2]
# These limits are low enough to be reached by a test.
LOW_LIMITS = {
    "RELAY_MAX_ROOM_SIZE": "4",
    "RELAY_MAX_MESSAGE": "1000",
    "RELAY_MAX_BODY": "3000",
    "RELAY_MAX_MESSAGES": "5",
    "RELAY_MAX_ROOM_BYTES": "5000",
    "RELAY_MAX_BYTES": "6000",
    "RELAY_MAX_ANSWER": "1500",
    "RELAY_MAX_ROOMS": "3",
    "RELAY_MAX_WAITERS": "1",
}


class LimitedServer(Server):
    """A relay with the given limits and a second API key."""

    def __init__(self, redis_url: str, log_dir: Path, limits: dict[str, str]) -> None:
        super().__init__(redis_url, log_dir, CHECKOUT)
        self.other_api_key = secrets.token_hex(24)
        # Without a token the relay stores no counts in Redis, whose keys other tests compare.
        self._env["RELAY_METRICS_TOKEN"] = ""
        self._env |= limits | {"RELAY_API_KEYS": f"{self.api_key},{self.other_api_key}"}
        self._waiting = log_dir / f"waiting-{secrets.token_hex(4)}"
        self._env["WAITING"] = str(self._waiting)

    def command(self, argv: list[Any]) -> list[Any]:
        self._waiting.write_bytes(b"")
        return ["tests.relay.patient" if word == "server" else word for word in argv]

    def until_waiting(self, count: int) -> None:
        """Wait until exactly this number of requests are in a long wait."""
        while self._waiting.stat().st_size != count:
            time.sleep(0.005)


def _serve(redis_url: str, log_dir: Path, limits: dict[str, str]) -> Iterator[LimitedServer]:
    server = LimitedServer(redis_url, log_dir, limits)
    server.start()
    yield server
    server.stop()


@pytest.fixture
def no_repeats_to_the_relay() -> None:
    """Keep the client's repetitions, which the tests of other folders turn off."""


@pytest.fixture(scope="session")
def relay_redis_url() -> str:
    url, number = re.fullmatch(r"(.*)/(\d*)", os.environ["REDIS_URL"]).groups()
    return f"{url}/{int(number or 0) + 8}"


@pytest.fixture(scope="session")
def server(relay_redis_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[LimitedServer]:
    yield from _serve(relay_redis_url, tmp_path_factory.mktemp("relay"), {})


@pytest.fixture(scope="session")
def tight_server(relay_redis_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[LimitedServer]:
    yield from _serve(relay_redis_url, tmp_path_factory.mktemp("tight"), LOW_LIMITS)


@pytest.fixture
def memory(relay_redis_url: str) -> Iterator[redis.Redis]:
    """A client of the relay's Redis database, which is empty at the start of each test.

    At the end of the test all rooms end, so that no process keeps their messages."""
    with redis.Redis.from_url(relay_redis_url) as client:
        client.flushdb()
        yield client
    while JOINED:
        party, room = JOINED.pop()
        with suppress(RelayRefused):
            party.relay.done(room, party=party.id)


@pytest.fixture
def relay(server: Server, memory: redis.Redis) -> Relay:
    return Relay(server.url, server.api_key)


@pytest.fixture
def tight(tight_server: Server, memory: redis.Redis) -> Relay:
    return Relay(tight_server.url, tight_server.api_key)


@pytest.fixture
def other_tight(tight_server: LimitedServer, memory: redis.Redis) -> Relay:
    """The same relay as `tight`, used with another API key."""
    return Relay(tight_server.url, tight_server.other_api_key)


@pytest.fixture
def stranger(server: LimitedServer, memory: redis.Redis) -> Relay:
    """The same relay as `relay`, used with another API key."""
    return Relay(server.url, server.other_api_key)


def identity() -> str:
    return secrets.token_hex(32)


JOINED: "list[tuple[Party, str]]" = []
"""The parties that have joined rooms in this test."""


@dataclass
class Party:
    """A party with an inbox of its own."""

    relay: Relay
    id: str = field(default_factory=identity)
    inbox: str = field(default_factory=identity)

    def join(self, room: str, **other: Any) -> Joined:
        defaults = {"inbox": self.inbox, "kind": "sign", "until": int(time.time()) + 60, "min_size": 1, "max_size": 9}
        joined = self.relay.join(room, party=self.id, **(defaults | other))
        JOINED.append((self, room))
        return joined


def room_of(*parties: Party, size: int = 0, **options: Any) -> str:
    """Create a room, let these parties join it, and return its id. By default, the room has no place for others."""
    room = parties[0].relay.create_room(size or len(parties))
    for party in parties:
        party.join(room, **options)
    return room


@pytest.fixture
def pool() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(4) as pool:
        yield pool


@pytest.fixture
def alice(relay: Relay) -> Party:
    return Party(relay)


@pytest.fixture
def bob(relay: Relay) -> Party:
    return Party(relay)


@pytest.fixture
def carol(relay: Relay) -> Party:
    return Party(relay)
