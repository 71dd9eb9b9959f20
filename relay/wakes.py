"""Signals that wake waiting requests when a message or an event arrives. Redis sends them to each relay process.

A request first registers for signals, then reads from Redis, then sleeps, so it misses no signal.

If the connection to Redis breaks, signals are lost, but no messages. Every request reads from Redis once more before it
answers.
"""

import asyncio
import logging
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Self

from redis.asyncio import Redis
from redis.exceptions import RedisError

from relay.errors import Refusal
from relay.http import ClientDisconnected, Receive
from relay.wire import Joined

CHANNEL = "relay:wake"
QUIET = 5.0  # seconds without a signal after which Redis gets a ping, and in which it must answer
RECONNECT = 0.5  # seconds between attempts to subscribe again

log = logging.getLogger("relay")


class Waiter:
    """One waiting request. Use it in a `with` block, which raises ClientDisconnected if the client has disconnected.

    Read the request's body first, because the waiter discards it.

    `disconnected` is True if the client has closed the connection during `sleep`. `joined` is set when the room of a
    joining party is full. `signals` has the names of the rooms and inboxes that have woken the request."""

    def __init__(self, receive: Receive) -> None:
        self._receive, self._woken = receive, False
        self._sleep: asyncio.Future[None] | None = None
        self._watcher: asyncio.Task[None] | None = None
        self.disconnected = False
        self.joined: Joined | None = None
        self.signals: set[str] = set()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error: object, *_: object) -> None:
        if self._watcher is not None:
            self._watcher.cancel()
        if self.disconnected and error is None:
            raise ClientDisconnected

    def wake(self) -> None:
        self._woken = True
        if self._sleep is not None and not self._sleep.done():
            self._sleep.set_result(None)

    def reset(self) -> None:
        """Forget earlier signals. Call this before reading from Redis, so that later signals end the next `sleep`."""
        self._woken = self.disconnected

    async def sleep(self, seconds: float, *, unwatched: float = 0.0) -> None:
        """Sleep until a signal comes or `seconds` are over. Watch the client's connection after `unwatched` seconds."""
        if self._woken:
            return
        loop = asyncio.get_running_loop()
        self._sleep = loop.create_future()
        timer: asyncio.TimerHandle

        def watch() -> None:
            nonlocal timer
            self._watcher = self._watcher or loop.create_task(self._watch_connection())
            timer = loop.call_later(seconds - unwatched, self.wake)

        timer = loop.call_later(min(seconds, unwatched), watch)
        try:
            await self._sleep
        finally:
            timer.cancel()

    async def _watch_connection(self) -> None:
        while (await self._receive())["type"] != "http.disconnect":
            pass
        self.disconnected = True
        self.wake()


class Wakes:
    """The waiting requests of this process, by room or inbox. An API key may have at most `max_waiters` of them."""

    def __init__(self, redis: Redis, max_waiters: int) -> None:
        self._redis, self._max = redis, max_waiters
        self._counts: Counter[str] = Counter()
        self._waiters: defaultdict[str, set[Waiter]] = defaultdict(set)
        self.subscribed = asyncio.Event()
        self.changes = 0
        """Increases when a room of signatures may have changed in Redis, so that processes read its state again."""
        self.ending = False
        """True when the process is about to end, so no request may wait any more."""

    def end(self) -> None:
        """Wake all waiting requests, so that they answer at once with the messages and events that exist."""
        self.ending = True
        self._wake_all()

    @contextmanager
    def waiting(self, api_key: str, name: str, waiter: Waiter) -> Iterator[None]:
        if self._counts[api_key] >= self._max:
            raise Refusal("too_many_waiting")
        self._counts[api_key] += 1
        self._waiters[name].add(waiter)
        try:
            yield
        finally:
            self._counts[api_key] -= 1
            self._waiters[name].discard(waiter)
            if not self._waiters[name]:
                del self._waiters[name]

    def count_waiting(self) -> int:
        """Return the number of waiting requests. One request may wait in several rooms."""
        return len({waiter for waiters in self._waiters.values() for waiter in waiters})

    def wake(self, name: str, joined: Joined | None = None) -> None:
        for waiter in self._waiters.get(name, ()):
            waiter.joined = joined
            waiter.signals.add(name)
            waiter.wake()

    async def run(self) -> None:
        """Wake requests for each signal from Redis, until cancelled."""
        while True:
            try:
                await self._listen()
            except (RedisError, OSError) as error:
                log.warning("lost the subscription to wake signals: %s", type(error).__name__)
            except Exception:  # without this task, the process would never be ready again
                log.exception("lost the subscription to wake signals")
            self.subscribed.clear()
            await asyncio.sleep(RECONNECT)

    async def _listen(self) -> None:
        async with self._redis.pubsub() as pubsub:
            await pubsub.subscribe(CHANNEL)
            is_pinged = False
            while True:
                item = await pubsub.get_message(timeout=QUIET)
                if item is None and is_pinged:
                    raise TimeoutError
                is_pinged = item is None
                if item is None:
                    await pubsub.ping()
                elif item["type"] == "message":
                    for name in item["data"].decode().split(" "):
                        self.changes += name == "changed"
                        self.wake(name)
                elif item["type"] == "subscribe":  # earlier signals may have been lost, so wake all requests
                    self.subscribed.set()
                    self.changes += 1
                    self._wake_all()

    def _wake_all(self) -> None:
        for name, waiters in self._waiters.items():
            for waiter in waiters:
                waiter.signals.add(name)
                waiter.wake()
