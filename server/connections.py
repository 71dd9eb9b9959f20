"""Connections on which slow clients can neither hold a thread nor keep other clients out.

We use uvicorn because gunicorn's threads wait for slow clients, and Waitress rejects new clients once slow ones fill
its limit.
"""

import asyncio
from collections.abc import Callable
from typing import ClassVar

from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

REQUEST_TIMEOUT = 20.0  # seconds in which a client must send a whole request
ANSWER_TIMEOUT = 75.0  # seconds in which a client must read an answer that doesn't fit into the socket's buffer
LARGE = 65_536  # bytes; a longer request counts as large, and longer headers or trailers close the connection
LINGER = 0.3  # seconds for which an ending process waits for a request that a client may already be sending


class Waits(dict["Connection", None]):
    """The connections on which the server waits for the client, the longest wait first.

    If there are too many, the server closes the one that has waited longest. An attacker who opens many connections
    thus loses them, while clients that send their requests at once keep theirs.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit

    def add(self, connection: "Connection") -> None:
        if len(self) >= self._limit:
            next(iter(self)).abort()
        self[connection] = None


class AnswerTransport:
    """The transport of one answer. It sends the head together with the first part of the body, in one system call."""

    def __init__(self, transport: asyncio.Transport, close: Callable[[], None], *, has_body: bool) -> None:
        self._transport = transport
        self._head = b"" if has_body else None  # None if no head waits for the body
        self.close, self.is_closing = close, transport.is_closing

    def write(self, data: bytes) -> None:
        if self.is_closing():  # uvicorn tells only the last of several pipelined requests that the client has left
            return
        if self._head is None or (not self._head and data.startswith(b"HTTP/1.1 100 ")):  # more body, or "Continue"
            self._transport.write(data)
        elif not self._head:
            self._head = data
        else:
            self._transport.write(self._head + data)
            self._head = None


class Connection(HttpToolsProtocol):
    """A connection that is closed if its client stays idle, or takes too long to send a request or read an answer."""

    waits: ClassVar = Waits(500)
    large: ClassVar = Waits(64)  # limits the memory for the bodies of unfinished requests
    _deadline = 0.0  # on the clock of the event loop, while the server waits for the client
    _timer: asyncio.TimerHandle | None = None
    _size = 0  # bytes received of the current request
    _outside_body = 0  # bytes received in a row that are no body, such as headers
    _unanswered = False  # true from the first byte of a request until the end of its answer
    _ending = False
    _discarding = False  # true while the server drops the rest of a request that it has answered

    def _wait(self, seconds: float) -> None:
        self._end_wait()
        self.waits.add(self)
        self._deadline = self.loop.time() + seconds
        if self._timer is None:
            self._check_deadline()

    def _end_wait(self) -> None:
        self.waits.pop(self, None)
        self.large.pop(self, None)

    def _check_deadline(self) -> None:
        """Close the connection if its client is too slow, else check again later.

        Each wait lasts at least `REQUEST_TIMEOUT`, so one timer is enough for any number of requests."""
        self._timer = None
        if self in self.waits:
            left = self._deadline - self.loop.time()
            if left <= 0:
                self.abort()
            else:
                self._timer = self.loop.call_later(min(left, REQUEST_TIMEOUT), self._check_deadline)

    def abort(self) -> None:
        """Close the connection at once, even if the client has not read everything."""
        self._end_wait()
        self.transport.abort()

    def _close_after_answer(self) -> None:
        """Close the connection. If the client is still sending its request, discard the rest until the client closes.

        Closing a socket with unread data resets the connection. The client could then lose the answer, and HAProxy
        sometimes stops reading from its own client."""
        if self.cycle.response_complete and self.cycle.more_body and not self.transport.is_closing():
            self._discarding = True
            self.transport.write_eof()
        else:
            self.transport.close()

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        if self.client is None:  # the client has reset the connection already
            self.abort()
        else:
            self._wait(REQUEST_TIMEOUT)

    def connection_lost(self, exc: Exception | None) -> None:
        self._end_wait()
        if self._timer is not None:
            self._timer.cancel()
        super().connection_lost(exc)

    def data_received(self, data: bytes | memoryview) -> None:
        if self._discarding:
            return
        self._outside_body += len(data)
        super().data_received(data)
        self._size += len(data)
        if self._outside_body > LARGE:
            self.abort()
        elif self._size > LARGE and self in self.waits and self not in self.large:
            self.large.add(self)

    def on_message_begin(self) -> None:
        super().on_message_begin()
        self._size, self._unanswered = 0, True
        self._wait(REQUEST_TIMEOUT)

    def on_headers_complete(self) -> None:
        if self._upgrades_with_body():
            raise ValueError  # uvicorn calls send_400_response
        super().on_headers_complete()
        self._outside_body = 0
        self.headers = []  # uvicorn adds trailers to this list. They could forge the headers that a proxy has set.
        answer = AnswerTransport(self.transport, self._close_after_answer, has_body=self.scope["method"] != "HEAD")
        self.cycle.transport = answer  # type: ignore[assignment]
        self.cycle.keep_alive = self.cycle.keep_alive and not self._ending

    def _upgrades_with_body(self) -> bool:
        """Return whether the request asks for another protocol and has a body, which would be parsed as a request."""
        return self.parser.should_upgrade() and any(
            name in (b"content-length", b"transfer-encoding") and value != b"0" for name, value in self.headers
        )

    def on_body(self, body: bytes) -> None:
        self._outside_body = 0
        super().on_body(body)

    def on_message_complete(self) -> None:
        super().on_message_complete()
        if not self.cycle.response_complete:
            self._end_wait()

    def on_response_complete(self) -> None:
        super().on_response_complete()
        if self.cycle.response_complete:  # otherwise the client has sent the next request already
            self._size, self._unanswered = 0, False
            self._wait(self.timeout_keep_alive)

    def pause_writing(self) -> None:
        super().pause_writing()
        if self not in self.waits:
            self._wait(ANSWER_TIMEOUT)

    def resume_writing(self) -> None:
        """Give a streamed answer its time limit for each piece, because computing all pieces may take longer."""
        super().resume_writing()
        if self.cycle is not None and self.cycle.chunked_encoding and not self.cycle.response_complete:
            self._end_wait()

    def send_400_response(self, msg: str) -> None:
        """Answer a request that is not valid HTTP. The error is JSON, like the errors of the applications."""
        why = b"a request with a body can't upgrade" if self._upgrades_with_body() else b"this is not a valid request"
        body = b'{"err_msg": "%s: use HTTP/1.1", "err_type": "bad_request_params"}' % why
        headers = b"content-type: application/json\r\ncontent-length: %d\r\nconnection: close\r\n\r\n" % len(body)
        self.transport.write(b"HTTP/1.1 400 Bad Request\r\n" + headers + body)
        self.transport.close()

    def shutdown(self) -> None:
        """Close the connection after the current request, or if none arrives within `LINGER` seconds."""
        self._ending = True
        if self not in self.waits:
            super().shutdown()
        elif not self._unanswered:
            self.loop.call_later(LINGER, self._end_idle)

    def _end_idle(self) -> None:
        if self in self.waits and not self._unanswered:
            self.abort()
