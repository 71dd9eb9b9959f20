"""The connection of one request, as its view sees it: whether the client still waits, and whether it got the answer."""

import asyncio
from collections.abc import Awaitable, Callable
from enum import Enum, auto

LINK = "vertex.link"  # key in the WSGI environment
_TURNS = 8  # turns of the event loop after which a socket's end has reached `receive`
_LATE = 1.0  # seconds for which a thread waits for the event loop


class LinkState(Enum):
    OPEN = auto()
    GONE = auto()  # the client has closed the connection before the answer
    ANSWERED = auto()  # the answer was handed to a connection that was still open


class Link:
    """A connection whose end the server doesn't report, as under WSGI. Its client counts as waiting."""

    state = LinkState.OPEN

    def catch_up(self) -> None:
        """Wait until `state` shows all that had happened before this call. Raise TimeoutError if that takes long."""

    def after_answer(self, work: Callable[[], None]) -> None:
        """Have a thread do something once `state` is final. The view calls this last."""
        self.state = LinkState.ANSWERED
        work()


class WatchedLink(Link):
    """A connection of the ASGI server. It costs nothing until a view calls one of its methods."""

    def __init__(self, receive: Callable[[], Awaitable[object]]) -> None:
        self._loop, self._receive = asyncio.get_running_loop(), receive
        self._watch: asyncio.Task[None] | None = None
        self.work: Callable[[], None] | None = None

    def catch_up(self) -> None:
        asyncio.run_coroutine_threadsafe(self._catch_up(), self._loop).result(_LATE)

    def after_answer(self, work: Callable[[], None]) -> None:
        self.work = work

    async def begin_answer(self) -> None:
        """Make `state` final. Call this just before the answer is sent."""
        await self._catch_up()
        if self.state is LinkState.OPEN:
            self.state = LinkState.ANSWERED

    async def _catch_up(self) -> None:
        self._watch = self._watch or self._loop.create_task(self._wait_for_end())
        for _ in range(_TURNS):
            await asyncio.sleep(0)

    async def _wait_for_end(self) -> None:
        await self._receive()  # the body was read, so this returns when the client has left or the answer is sent
        if self.state is LinkState.OPEN:
            self.state = LinkState.GONE
