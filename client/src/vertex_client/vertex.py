"""Clients of one vertex, blocking and asynchronous. Every route of its API is a method."""

import asyncio
import copy
import time
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from os import PathLike
from typing import Any, Self, TypedDict, TypeVar, Unpack

import httpx

from vertex_client import arguments
from vertex_client.access import TIMEOUT, Access
from vertex_client.answers import Begun, Move, Operation, Page
from vertex_client.calls import Asynchronous, Blocking, Call
from vertex_client.decoding import read
from vertex_client.exchange import Exchange, Pause, exchange
from vertex_client.routes import Routes
from vertex_client.waiting import has_ended, respond_async, start_and_wait
from vertex_client.watching import MoveWatch, OperationProgress, OperationWatch

T = TypeVar("T")

POLL = 0.5  # seconds between two requests for an operation's state


class Options(TypedDict, total=False):
    """Options of a client. `timeout`: seconds that an answer may take. `retries`: how often a call may be repeated.
    `retry_for`: seconds from its start in which it is repeated more often than that. By default this is `timeout`, but
    at most 90. If you give `retries`, the default is 0.
    `allow_http`: send tokens unencrypted to other machines too. `ca_file`: a PEM file with the vertex's certificate or
    that of its authority, which the client then trusts instead of the usual authorities."""

    timeout: float
    retries: int
    retry_for: float
    allow_http: bool
    ca_file: str | PathLike[str] | None


class _Client(Routes):
    """The base of `Vertex` and `AsyncVertex`. Its `repr` doesn't show the tokens."""

    def __init__(self, access: Access) -> None:
        self.access = access

    @property
    def url(self) -> str:
        """The address of the vertex."""
        return self.access.url

    def with_retry_for(self, seconds: float) -> Self:
        """Return a client with another value of the option `retry_for`. It shares this client's connections."""
        other = copy.copy(self)
        other.access = replace(self.access, retry_for=seconds)
        return other

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.url!r})"


def _access(url: str, api_key: str | None, admin_token: str | None, options: Options) -> Access:
    """Return the access with these options, and with the default of `retry_for`."""
    access = Access(url, api_key, admin_token, **options)
    if "retries" in options or "retry_for" in options:
        return access
    return replace(access, retry_for=min(access.timeout, TIMEOUT))


def _begins(call: Call[Any], seconds: int | None) -> Call[Begun]:
    return replace(call, prefer=respond_async(seconds), read=read(Begun))


def _following(call: Call[Page[T]], page: Page[T]) -> Call[Page[T]] | None:
    """Return the call of the next page, if there is one."""
    return None if page.next is None else replace(call, path=page.next, query={})  # `page.next` contains the query


class Vertex(_Client, Blocking):
    """A blocking client of a vertex. Any thread may call it. Close it, or use it in a `with`."""

    def __init__(
        self,
        url: str,
        api_key: str | None = None,
        admin_token: str | None = None,
        *,
        transport: httpx.BaseTransport | None = None,
        **options: Unpack[Options],
    ) -> None:
        """Create a client. Raises ValueError for a bad URL, and for http:// to another machine without `allow_http`."""
        super().__init__(_access(url, api_key, admin_token, options))
        self._transport: object = transport  # may also be asynchronous, as httpx.MockTransport is
        self._http = httpx.Client(transport=transport, verify=self.access.trust(transport))

    def send(self, call: Call[T]) -> T:
        """Send a call, such as `Vertex.create("ecdsa")`, and return its answer."""
        return self._run(exchange(self.access, call))

    def _run(self, steps: Exchange[T]) -> T:
        outcome: Any = None
        while True:
            try:
                step = steps.send(outcome)
            except StopIteration as stop:
                answer: T = stop.value
                return answer
            outcome = self._do(step)

    def _do(self, step: httpx.Request | Pause) -> httpx.Response | httpx.TransportError | None:
        if isinstance(step, Pause):
            time.sleep(step.seconds)
            return None
        try:
            return self._http.send(step)
        except httpx.TransportError as error:
            return error

    def each(self, call: Call[Page[T]]) -> Iterator[T]:
        """Yield all results of a list, page by page: `vertex.each(Vertex.keys())`."""
        following: Call[Page[T]] | None = call
        while following is not None:
            page = self.send(following)
            yield from page.results
            following = _following(call, page)

    def begin(self, call: Call[Any], *, seconds: int | None = None) -> Begun:
        """Start a call that runs a protocol, but don't wait for its end. `seconds` is the protocol's time limit."""
        return self.send(_begins(call, seconds))

    def wait_for(self, call: Call[T], *, seconds: float, timeout: float | None = None) -> T:
        """Start a call like `begin`, and return its answer once it has ended, for example after approvals.

        The vertex ends the call after `seconds`. Raises VertexError if the call fails, and StillPending if it goes on
        after `timeout`, by default a little more than `seconds`. The same call with the same Idempotency-Key resumes.
        """
        return self._run(start_and_wait(self.access, call, seconds, timeout))

    def wait_for_operation(self, operation_id: str, *, timeout: float = TIMEOUT) -> Operation:
        """Wait until an operation is done, and return it.

        Raises VertexError if the operation failed, and TimeoutError after `timeout` seconds.
        """
        timeout = arguments.wait("timeout", timeout)
        deadline = time.monotonic() + timeout
        call = Vertex.operation(operation_id)
        while not has_ended(operation := self._run(exchange(self.access, call, deadline))):
            if time.monotonic() > deadline:
                raise TimeoutError(f"operation {operation_id} is not done after {timeout:.0f} s; wait for it again")
            time.sleep(POLL)
        return operation

    def watch(self, operation_id: str, *, timeout: float | None = None) -> Iterator[OperationProgress]:
        """Yield the progress of an operation, and again at each change. The last progress has the result.

        Raises VertexError if the operation fails, and StillPending after `timeout` seconds. The operation then goes on.
        """
        watch = OperationWatch(self.access, operation_id, timeout)
        while (progress := self._run(watch.next_change())) is not None:
            yield progress

    def watch_move(self, move_id: str, *, timeout: float | None = None) -> Iterator[Move]:
        """Yield a move, and again at each change, until it is done or has failed. Any of its vertices can be asked.

        Raises StillPending after `timeout` seconds. The move then goes on.
        """
        watch = MoveWatch(self.access, move_id, timeout)
        while (move := self._run(watch.next_change())) is not None:
            yield move

    def asynchronous(self) -> "AsyncVertex":
        """Return an asynchronous client of the same vertex. Raise TypeError if its `transport` is blocking."""
        if isinstance(self._transport, httpx.AsyncBaseTransport):
            return AsyncVertex(**vars(self.access), transport=self._transport)
        if self._transport is not None:
            raise TypeError(
                "Quorum and asynchronous() can't use your blocking transport, with its proxy and certificates: "
                "give an asynchronous transport to AsyncVertex, and use AsyncQuorum"
            )
        return AsyncVertex(**vars(self.access))

    def close(self) -> None:
        """Close the connections."""
        self._http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncVertex(_Client, Asynchronous):
    """An asynchronous client of a vertex. Close it, or use it in an `async with`."""

    def __init__(
        self,
        url: str,
        api_key: str | None = None,
        admin_token: str | None = None,
        *,
        transport: httpx.AsyncBaseTransport | None = None,
        **options: Unpack[Options],
    ) -> None:
        """Create a client. Raises ValueError for a bad URL, and for http:// to another machine without `allow_http`."""
        super().__init__(_access(url, api_key, admin_token, options))
        self._http = httpx.AsyncClient(transport=transport, verify=self.access.trust(transport))

    async def send(self, call: Call[T]) -> T:
        """Send a call, such as `AsyncVertex.create("ecdsa")`, and return its answer."""
        return await self._run(exchange(self.access, call))

    async def _run(self, steps: Exchange[T]) -> T:
        outcome: Any = None
        while True:
            try:
                step = steps.send(outcome)
            except StopIteration as stop:
                answer: T = stop.value
                return answer
            outcome = await self._do(step)

    async def _do(self, step: httpx.Request | Pause) -> httpx.Response | httpx.TransportError | None:
        if isinstance(step, Pause):
            await asyncio.sleep(step.seconds)
            return None
        try:
            return await self._http.send(step)
        except httpx.TransportError as error:
            return error

    async def each(self, call: Call[Page[T]]) -> AsyncIterator[T]:
        """Yield all results of a list, page by page: `vertex.each(AsyncVertex.keys())`."""
        following: Call[Page[T]] | None = call
        while following is not None:
            page = await self.send(following)
            for result in page.results:
                yield result
            following = _following(call, page)

    async def begin(self, call: Call[Any], *, seconds: int | None = None) -> Begun:
        """Start a call that runs a protocol, but don't wait for its end. `seconds` is the protocol's time limit."""
        return await self.send(_begins(call, seconds))

    async def wait_for(self, call: Call[T], *, seconds: float, timeout: float | None = None) -> T:
        """Start a call like `begin`, and return its answer once it has ended, for example after approvals.

        The vertex ends the call after `seconds`. Raises VertexError if the call fails, and StillPending if it goes on
        after `timeout`, by default a little more than `seconds`. The same call with the same Idempotency-Key resumes.
        """
        return await self._run(start_and_wait(self.access, call, seconds, timeout))

    async def wait_for_operation(self, operation_id: str, *, timeout: float = TIMEOUT) -> Operation:
        """Wait until an operation is done, and return it.

        Raises VertexError if the operation failed, and TimeoutError after `timeout` seconds.
        """
        timeout = arguments.wait("timeout", timeout)
        deadline = time.monotonic() + timeout
        call = AsyncVertex.operation(operation_id)
        while not has_ended(operation := await self._run(exchange(self.access, call, deadline))):
            if time.monotonic() > deadline:
                raise TimeoutError(f"operation {operation_id} is not done after {timeout:.0f} s; wait for it again")
            await asyncio.sleep(POLL)
        return operation

    async def watch(self, operation_id: str, *, timeout: float | None = None) -> AsyncIterator[OperationProgress]:
        """Yield the progress of an operation, and again at each change. The last progress has the result.

        Raises VertexError if the operation fails, and StillPending after `timeout` seconds. The operation then goes on.
        """
        watch = OperationWatch(self.access, operation_id, timeout)
        while (progress := await self._run(watch.next_change())) is not None:
            yield progress

    async def watch_move(self, move_id: str, *, timeout: float | None = None) -> AsyncIterator[Move]:
        """Yield a move, and again at each change, until it is done or has failed. Any of its vertices can be asked.

        Raises StillPending after `timeout` seconds. The move then goes on.
        """
        watch = MoveWatch(self.access, move_id, timeout)
        while (move := await self._run(watch.next_change())) is not None:
            yield move

    async def close(self) -> None:
        """Close the connections."""
        await self._http.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
