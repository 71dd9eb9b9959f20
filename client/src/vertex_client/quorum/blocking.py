"""The blocking client of several vertices. It runs AsyncQuorum in a thread of its own."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Mapping
from concurrent.futures import CancelledError
from contextlib import closing
from threading import Lock, Thread
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from vertex_client.quorum.quorum import AsyncQuorum
from vertex_client.vertex import Vertex

P = ParamSpec("P")
T = TypeVar("T")


def _waits(
    method: Callable[Concatenate[AsyncQuorum, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate["Quorum", P], T]:
    def run(self: "Quorum", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self.run(method(self.asynchronous, *args, **kwargs))

    return _like(run, method)


def _iterates(
    method: Callable[Concatenate[AsyncQuorum, P], AsyncIterator[T]],
) -> Callable[Concatenate["Quorum", P], Iterator[T]]:
    def run(self: "Quorum", /, *args: P.args, **kwargs: P.kwargs) -> Iterator[T]:
        steps = method(self.asynchronous, *args, **kwargs)
        while True:
            try:
                step = self.run(_next(steps))
            except StopAsyncIteration:
                return
            yield step

    return _like(run, method)


async def _next(steps: AsyncIterator[T]) -> T:
    return await anext(steps)


def _like(run: Callable[P, T], method: Callable[..., Any]) -> Callable[P, T]:
    run.__name__, run.__qualname__ = method.__name__, f"Quorum.{method.__name__}"
    run.__doc__ = method.__doc__
    run.__wrapped__ = method  # type: ignore[attr-defined]  # for inspect.signature
    return run


def _run(loop: asyncio.AbstractEventLoop) -> None:
    """Run an event loop until it is stopped, then close it."""
    with closing(loop):
        loop.run_forever()


class Quorum:
    """A blocking client of several vertices, by name. Any thread may call it. Close it, or use it in a `with`.

    `vertices` are the blocking clients of the single vertices. `close` closes them too."""

    def __init__(self, vertices: Mapping[str, Vertex]) -> None:
        self.vertices = dict(vertices)
        self.asynchronous = AsyncQuorum({name: vertex.asynchronous() for name, vertex in vertices.items()})
        self._lock = Lock()  # protects `_loop` and `_closed`
        self._loop: asyncio.AbstractEventLoop | None = None
        self._closed = False

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine in the client's thread and return its result. Raises RuntimeError if the client is closed."""
        with self._lock:
            if self._closed:
                work.close()
                raise RuntimeError("this client is closed: create a new one")
            if self._loop is None:  # a thread started in `__init__` would be missing after a fork
                self._loop = asyncio.new_event_loop()
                Thread(target=_run, args=(self._loop,), name="vertex-client", daemon=True).start()
            future = asyncio.run_coroutine_threadsafe(work, self._loop)
        try:
            return future.result()
        except CancelledError:
            raise RuntimeError("this client was closed while the call was waiting") from None
        finally:
            future.cancel()  # end the call if a KeyboardInterrupt has ended the wait for it

    def add(self, name: str, vertex: Vertex) -> None:
        """Add the client of a vertex under this name."""
        self.vertices[name] = vertex
        self.asynchronous.vertices[name] = vertex.asynchronous()

    def remove(self, name: str) -> None:
        """Remove a vertex, and close its clients."""
        self.vertices.pop(name).close()
        self.run(self.asynchronous.vertices.pop(name).close())

    create = _waits(AsyncQuorum.create)
    keygen = _waits(AsyncQuorum.keygen)
    import_key = _waits(AsyncQuorum.import_key)
    rename = _waits(AsyncQuorum.rename)
    create_users = _waits(AsyncQuorum.create_users)
    keys = _waits(AsyncQuorum.keys)
    find = _waits(AsyncQuorum.find)
    reload = _waits(AsyncQuorum.reload)
    sign = _waits(AsyncQuorum.sign)
    batch_sign = _waits(AsyncQuorum.batch_sign)
    derive = _waits(AsyncQuorum.derive)
    refresh = _waits(AsyncQuorum.refresh)
    approve_reshare = _waits(AsyncQuorum.approve_reshare)
    reshare = _waits(AsyncQuorum.reshare)
    keys_at = _waits(AsyncQuorum.keys_at)
    move = _iterates(AsyncQuorum.move)
    proof = _iterates(AsyncQuorum.proof)
    confirm = _waits(AsyncQuorum.confirm)
    waive = _waits(AsyncQuorum.waive)
    abort = _waits(AsyncQuorum.abort)
    unfinished_reshares = _waits(AsyncQuorum.unfinished_reshares)
    progress = _waits(AsyncQuorum.progress)
    watch = _iterates(AsyncQuorum.watch)
    copy_receipts = _waits(AsyncQuorum.copy_receipts)

    def close(self) -> None:
        """Close all connections. Calls that wait in other threads raise RuntimeError."""
        with self._lock:
            self._closed, loop, self._loop = True, self._loop, None
        if loop is not None:
            asyncio.run_coroutine_threadsafe(self._end(), loop).result()
            loop.call_soon_threadsafe(loop.stop)
        for vertex in self.vertices.values():
            vertex.close()

    async def _end(self) -> None:
        calls = asyncio.all_tasks() - {asyncio.current_task()}
        for call in calls:
            call.cancel()
        await asyncio.gather(*calls, return_exceptions=True)
        await self.asynchronous.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(self.vertices)})"
