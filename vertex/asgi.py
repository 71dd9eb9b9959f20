"""ASGI entry point of `web`. Django runs in threads, which get whole requests and never wait for a client."""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Iterable, Iterator, MutableMapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, nullcontext
from io import BytesIO
from typing import Any, cast
from urllib.parse import unquote_to_bytes
from wsgiref.util import FileWrapper

from django.conf import settings
from django.db import connection
from django.http import StreamingHttpResponse

from vertex.wsgi import application as django  # this sets Django up, which the next imports need

# isort: split
from vertex import contacts, door, metrics
from vertex.errors import CONSOLE
from vertex.postgres import migration_guard
from vertex.requests import DROPPED_HEADERS

Scope = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]
Answer = tuple[int, list[tuple[bytes, bytes]], bytes | Iterable[bytes]]  # status, headers and body

PIECE = 65_536  # size in bytes of the pieces in which an answer is sent
SPARE_THREADS = 2 * door.LANE + door.STRANGERS_LANE  # threads for requests that don't wait for a worker
_door = door.Door(door.waiting_places)
_threads = ThreadPoolExecutor(settings.VERTEX_MAX_WAITERS + SPARE_THREADS, thread_name_prefix="request")
# Probes and the console don't pass the door. They have threads of their own, which no call of the API can occupy.
_probe_threads = ThreadPoolExecutor(8, thread_name_prefix="probe")
_console_threads = ThreadPoolExecutor(32, thread_name_prefix="console")


def start() -> Callable[[Scope, Receive, Send], Awaitable[None]]:
    """Begin to share this process's counts and contacts with the other processes, and return the application."""
    migration_guard.require()
    metrics.counts.start("web")
    contacts.start("web")
    return application


async def application(scope: Scope, receive: Receive, send: Send) -> None:
    """Read a request, have a thread answer it, and send the answer as fast as the client reads it."""
    environ = _environ(scope)
    limit: int = settings.VERTEX_MAX_BODY
    length = int(environ.get("CONTENT_LENGTH", "").lstrip("0").strip() or "0")  # int() refuses thousands of digits
    body, more = bytearray(), True
    # Don't read a body that is too long. ContractMiddleware refuses it because of its length.
    while more and len(body) <= limit and length <= limit:
        event = await receive()
        if event["type"] == "http.disconnect":
            return
        body += event["body"]
        more = event["more_body"]
    environ |= {"wsgi.input": BytesIO(body), "CONTENT_LENGTH": str(max(length, len(body)))}
    try:
        threads, (status, headers, pieces) = await _answer_in_turn(environ, receive)
    except door.ClientLeft:
        return
    try:
        await send({"type": "http.response.start", "status": status, "headers": headers})
        if isinstance(pieces, bytes):
            await send({"type": "http.response.body", "body": pieces})
            return
        if isinstance(pieces, StreamingHttpResponse):
            await _stream(threads, iter(pieces), receive, send)
            return
        for piece in pieces:
            await send({"type": "http.response.body", "body": piece, "more_body": True})
        await send({"type": "http.response.body"})
    finally:
        # Close the file in this thread, which has no database connection. Otherwise the garbage collector might close
        # it in another thread. Django would then also close that thread's database connection, even in a transaction.
        if isinstance(pieces, _File | StreamingHttpResponse):
            pieces.close()


async def _answer_in_turn(environ: dict[str, Any], receive: Receive) -> tuple[ThreadPoolExecutor, Answer]:
    """Return the threads that work for a request, and its answer. Raise ClientLeft."""
    run, path = asyncio.get_running_loop().run_in_executor, environ["PATH_INFO"]
    if path.startswith("/health/"):
        return _probe_threads, await run(_probe_threads, _answer_within, nullcontext(), environ)
    if path.startswith((CONSOLE, settings.STATIC_URL)):
        return _console_threads, await run(_console_threads, _answer_within, door.connections_of(CONSOLE), environ)
    ticket, status = await _door.enter(environ, receive), 500
    if ticket.refusal is not None:  # ContractMiddleware answers without a view and without I/O, so this needs no thread
        return _threads, _answer(environ | {door.REFUSED: ticket})
    try:
        answer = await run(_threads, _answer_within, door.admitted(ticket), environ)
        status = answer[0]
    finally:
        _door.leave(ticket, status)
    return _threads, answer


async def _stream(threads: ThreadPoolExecutor, pieces: Iterator[bytes], receive: Receive, send: Send) -> None:
    """Have threads compute an answer piece by piece, until it ends or the client leaves.

    After an error the server closes the connection without the last chunk, so no client takes a part for the whole.
    """
    loop, left = asyncio.get_running_loop(), asyncio.ensure_future(receive())
    try:
        while not left.done():
            piece = await loop.run_in_executor(threads, _next_piece, pieces)
            await send({"type": "http.response.body", "body": piece or b"", "more_body": piece is not None})
            if piece is None:
                return
    finally:
        left.cancel()


def _next_piece(pieces: Iterator[bytes]) -> bytes | None:
    try:
        return next(pieces, None)
    finally:
        connection.close()  # a slow client must not hold a connection of the pool


def _environ(scope: Scope) -> dict[str, Any]:
    """Return the WSGI environment of a request without its body."""
    environ = {
        "REQUEST_METHOD": scope["method"],
        "SCRIPT_NAME": "",
        "PATH_INFO": unquote_to_bytes(scope["raw_path"]).decode("latin-1"),
        "QUERY_STRING": scope["query_string"].decode("latin-1"),
        "SERVER_PROTOCOL": f"HTTP/{scope['http_version']}",
        "SERVER_NAME": scope["server"][0],
        "SERVER_PORT": str(scope["server"][1]),
        "REMOTE_ADDR": scope["client"][0],
        "wsgi.url_scheme": scope["scheme"],
        "wsgi.errors": sys.stderr,
        "wsgi.file_wrapper": _File,
    }
    for name, value in scope["headers"]:
        if b"_" not in name:  # X_Forwarded_For would get the key of X-Forwarded-For, which only proxies may set
            key = name.decode("latin-1").upper().replace("-", "_")
            key = key if key in ("CONTENT_LENGTH", "CONTENT_TYPE") else f"HTTP_{key}"
            text = value.decode("latin-1")
            environ[key] = f"{environ[key]},{text}" if key in environ else text
        else:
            environ.setdefault(DROPPED_HEADERS, []).append(name.decode("latin-1"))
    return environ


class _File(FileWrapper):
    """A static file, which is read while it is sent."""

    def __init__(self, file: Any, size: int) -> None:
        super().__init__(file, PIECE)


def _answer_within(context: AbstractContextManager[None], environ: dict[str, Any]) -> Answer:
    with context:
        return _answer(environ)


def _answer(environ: dict[str, Any]) -> Answer:
    """Let Django answer a request. Return the status, the headers and the body, in pieces if it is long."""
    begun: list[tuple[int, list[tuple[bytes, bytes]]]] = []

    def start_response(status: str, headers: list[tuple[str, str]], error: Any = None) -> Any:
        encoded = [(name.encode("latin-1"), value.encode("latin-1")) for name, value in headers]
        begun.append((int(status[:3]), encoded))

    response = django(environ, cast("Any", start_response))
    if isinstance(response, _File):
        return *begun[0], response
    if isinstance(response, StreamingHttpResponse):
        connection.close()  # other threads compute the pieces
        return *begun[0], response
    body = b"".join(response)
    response.close()
    if len(body) <= PIECE:
        return *begun[0], body
    return *begun[0], [body[start : start + PIECE] for start in range(0, len(body), PIECE)]
