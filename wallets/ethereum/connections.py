"""HTTP to the chains' nodes: one thread with an event loop in each process, and kept-alive connections to each node.

A node's URL is a secret. So this module uses httpx2's transport, which logs no URL, keeps no cookie and follows no
redirect. No text of a library's error leaves it.
"""

import asyncio
import os
import ssl
import threading
import time
from base64 import b64encode
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any
from weakref import WeakSet

import httpx2

from vertex import certificate_faults

CONNECTIONS = 64  # to one node from one process; further requests wait for one of them
MAX_REQUESTS = 4_096  # that one process has not finished at one node
MAX_ANSWER = 10 << 20  # bytes
LONG_ANSWER = 64 << 10  # bytes; shorter answers don't count towards `MAX_HELD`, so long ones can't displace them
MAX_HELD = 64 << 20  # bytes of one node's long answers in the memory of one process
SILENT = "did not respond in time"
_ONE_CONNECTION = httpx2.Limits(max_connections=1, keepalive_expiry=30)
_CLOSED = (httpx2.ReadError, httpx2.WriteError, httpx2.RemoteProtocolError)


@dataclass(eq=False, repr=False)
class HttpReply:
    """A node's HTTP answer. If there is none, `problem` continues a sentence that begins with "the node"."""

    status: int = 0
    body: bytearray = field(default_factory=bytearray)
    problem: str = ""


def post(url: str, trust: ssl.SSLContext, body: bytes, *, deadline: float) -> Future[HttpReply]:
    """Start a request and return at once. The future never raises, and ends by `deadline` (`time.monotonic`)."""
    loop, pool = _process.pool_of(url, trust)
    if pool.places.acquire(blocking=False):
        return asyncio.run_coroutine_threadsafe(pool.post(body, deadline), loop)
    refused: Future[HttpReply] = Future()
    refused.set_result(HttpReply(problem="has too many earlier requests still pending"))
    return refused


def basic_token(url: httpx2.URL) -> str:
    """Return the user and password of a URL as the header Authorization has them, or "" if it names none."""
    return b64encode(f"{url.username}:{url.password}".encode()).decode() if url.userinfo else ""


class _Pool:
    """The connections to one node. Only the loop's thread calls its methods.

    Each connection has a transport of its own, because httpx2's pool compares every request with every connection.
    """

    def __init__(self, url: str, trust: ssl.SSLContext) -> None:
        self.places = threading.Semaphore(MAX_REQUESTS)
        self._url, self._trust = httpx2.URL(url), trust
        # Refuse compressed answers, because a few bytes could expand to very many before their length is checked.
        self._headers = {"Content-Type": "application/json", "Accept-Encoding": "identity", "User-Agent": "vertex"}
        if token := basic_token(self._url):
            self._headers["Authorization"] = f"Basic {token}"
        self._turns = asyncio.Semaphore(CONNECTIONS)
        self._idle: list[httpx2.AsyncHTTPTransport] = []
        self._long: WeakSet[HttpReply] = WeakSet()

    async def post(self, body: bytes, deadline: float) -> HttpReply:
        """Send a request, and return the answer or the reason why there is none."""
        try:
            if (left := deadline - time.monotonic()) <= 0:
                return HttpReply(problem=SILENT)
            async with asyncio.timeout(left), self._turns:
                reply = await self._exchange(self._idle.pop(), body) if self._idle else None
                reply = reply or await self._exchange(self._new_transport(), body)
                return reply or HttpReply(problem=_problem(httpx2.ReadError("")))
        except Exception as error:  # TLS and name look-ups raise errors that httpx2 doesn't translate
            return HttpReply(problem=_problem(error))
        finally:
            self.places.release()

    def _new_transport(self) -> httpx2.AsyncHTTPTransport:
        return httpx2.AsyncHTTPTransport(verify=self._trust, trust_env=False, limits=_ONE_CONNECTION)

    async def _exchange(self, transport: httpx2.AsyncHTTPTransport, body: bytes) -> HttpReply | None:
        """Return the answer, or None if the connection was kept from an earlier request and turns out to be closed."""
        is_new = is_reusable = False

        async def trace(event: str, details: dict[str, Any]) -> None:
            nonlocal is_new
            is_new |= event.startswith("connection.connect_tcp")

        request = httpx2.Request("POST", self._url, headers=self._headers, content=body, extensions={"trace": trace})
        try:
            try:
                response = await transport.handle_async_request(request)
            except _CLOSED:
                if is_new:
                    raise
                return None
            reply = await self._read(response)
            is_reusable = not reply.problem
            return reply
        finally:
            if is_reusable:
                self._idle.append(transport)
            else:
                await transport.aclose()

    async def _read(self, response: httpx2.Response) -> HttpReply:
        reply = HttpReply(response.status_code)
        try:
            async for chunk in response.aiter_raw():
                reply.body += chunk
                if len(reply.body) > MAX_ANSWER:
                    return HttpReply(problem=f"sent a response larger than {MAX_ANSWER >> 20} MiB")
                if len(reply.body) > LONG_ANSWER:
                    self._long.add(reply)
                    if sum(len(request.body) for request in self._long) > MAX_HELD:
                        return HttpReply(problem="sent too many large responses at once")
        except BaseException:
            reply.body.clear()  # the traceback keeps this frame until the next garbage collection
            raise
        finally:
            await response.aclose()
        return reply


def _problem(error: Exception) -> str:
    if isinstance(error, TimeoutError):
        return SILENT
    if problem := certificate_faults.problem_in(error):
        return f"can't be queried because its {problem}"
    return (
        "closed the connection before sending a complete response" if isinstance(error, _CLOSED) else "can't be reached"
    )


class _Loop(asyncio.SelectorEventLoop):
    """An event loop that looks up each name once at a time, so that one hanging name can't occupy all threads."""

    def __init__(self) -> None:
        super().__init__()
        self.set_default_executor(ThreadPoolExecutor(64, thread_name_prefix="resolve-node"))
        self._lookups: dict[object, asyncio.Task[Any]] = {}

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        key = (host, port, *options.items())

        def forget(lookup: asyncio.Task[Any]) -> None:
            del self._lookups[key]
            lookup.exception()  # asyncio logs an error that nothing has fetched

        if key not in self._lookups:
            self._lookups[key] = self.create_task(super().getaddrinfo(host, port, **options))
            self._lookups[key].add_done_callback(forget)
        lookup = self._lookups[key]
        await asyncio.wait([lookup])  # if this request is cancelled, the look-up continues for the others
        return lookup.result()


class _Process:
    """The loop and the pools of this process."""

    def __init__(self, parent: "_Process | None" = None) -> None:
        self._parent = parent  # never collected, because closing its connections would disturb the parent process
        self._lock = threading.Lock()
        self._loop: _Loop | None = None
        self._pools: dict[tuple[str, ssl.SSLContext], _Pool] = {}

    def pool_of(self, url: str, trust: ssl.SSLContext) -> tuple[_Loop, _Pool]:
        """Return the running loop and a node's pool. The first call starts the thread."""
        with self._lock:
            if self._loop is None:
                loop = _Loop()
                threading.Thread(target=loop.run_forever, name="chain-nodes", daemon=True).start()
                self._loop = loop
            if (url, trust) not in self._pools:
                self._pools[url, trust] = _Pool(url, trust)
            return self._loop, self._pools[url, trust]


def _begin_anew() -> None:
    global _process  # noqa: PLW0603
    _process = _Process(_process)


_process = _Process()
os.register_at_fork(after_in_child=_begin_anew)
