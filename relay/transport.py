"""HTTP transport of the relay client: connections, retries, response decoding and outage logging."""

import logging
import time
from bisect import insort
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cached_property, partial
from http import HTTPStatus
from operator import attrgetter
from typing import TypeVar

import msgspec

from relay.connection import Connection, ConnectionFailed, idle_connections
from relay.wire import MAX_WAIT, Error

TIMEOUT = 5.0  # seconds without any data after which a call fails, not counting the wait for messages
MAX_ERR_MSG = 500  # characters of an error message that are kept
REPEAT_FOR = 2.0  # seconds for which a failed call is repeated; a relay restarts in about one second
RECOVERED_AFTER = 5.0  # seconds without a failure that end an outage in the log; a full relay fails only some calls
REPEAT_EVERY = 0.1
WARM = 2  # connections that `ping` keeps open; one is free while it uses the other
TOO_OLD = "relay_too_old"  # the error type for a relay whose API version is lower than this vertex needs
_GATEWAY = (502, 503, 504)  # a proxy's answers while the relay restarts
_ANY = msgspec.json.Decoder()
T = TypeVar("T")
log = logging.getLogger("relay.client")  # operators may filter their logs by this name
_failures: ContextVar[dict[str, str] | None] = ContextVar("failures", default=None)  # by URL, within `failing_fast`


class RelayUnavailable(Exception):
    """The relay did not answer, sent an invalid answer, or is at its limit. The call can be repeated."""


class _Unreachable(RelayUnavailable):
    """The error for a failed connection or a gateway error. Unlike a limit, it affects all calls to the relay."""


class _Restarting(_Unreachable):
    """The error for a broken connection, or a proxy's answer, while the relay restarts. The client repeats the call."""


class RelayRefused(Exception):
    """The relay refused the call, and would refuse it again."""

    def __init__(self, err_type: str, message: str) -> None:
        super().__init__(f"{err_type}: {message}")
        self.err_type, self.message = err_type, message


_Decoder = msgspec.json.Decoder[T] | msgspec.msgpack.Decoder[T]


def decode_response(status: int, body: bytes, decoder: _Decoder[T]) -> T:
    """Return the decoded answer. Raise RelayRefused or RelayUnavailable if it is an error or invalid."""
    unavailable = _Restarting if status in _GATEWAY else RelayUnavailable
    try:
        if status == HTTPStatus.OK:
            return decoder.decode(body)
        error = msgspec.json.decode(body, type=Error)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        text = f"the relay, or a proxy in front of it, sent an invalid response with status {status}"
        raise unavailable(text) from None
    raise exception_for(status, error)


def exception_for(status: int, error: Error) -> RelayRefused | RelayUnavailable:
    """Return the exception for an error response."""
    message = "".join(filter(str.isprintable, error.err_msg[:MAX_ERR_MSG]))
    if 400 <= status < 500 and status != HTTPStatus.TOO_MANY_REQUESTS:
        return RelayRefused(error.err_type, message)
    return (_Restarting if status in _GATEWAY else RelayUnavailable)(f"the relay returned {status}: {message}")


@contextmanager
def failing_fast() -> Iterator[None]:
    """Once a relay was unreachable in this block, fail this thread's further calls to it without waiting again."""
    token = _failures.set({})
    try:
        yield
    finally:
        _failures.reset(token)


class Transport:
    """The requests to one relay with one API key. `relay.client.Relay` describes the arguments."""

    def __init__(
        self, base_url: str, api_key: str, *, timeout: float, trust: str | None, on_failure: Callable[[], None]
    ) -> None:
        self._url, self._timeout, self._trust = base_url.rstrip("/"), timeout, trust
        self._logged_failure = ""  # the last failure, to log it only once; empty while the relay answers
        self._failed_at = 0.0
        self._round_trips = deque[float](maxlen=8)  # seconds that the last pings took
        self._api_key, self._on_failure = api_key, on_failure

    @cached_property
    def _headers(self) -> list[str]:
        if not (self._api_key.isascii() and self._api_key.isprintable()):
            text = (
                "its key in VERTEX_RELAY_API_KEY or VERTEX_RELAY_ALLOWED has a character that HTTP headers don't allow"
            )
            raise RelayUnavailable(f"can't call the relay: {text}")
        # Without compression, so that the limit on the answer's size also limits memory.
        return [f"Authorization: {self._api_key}", "Accept-Encoding: identity", "Accept:", "User-Agent: vertex"]

    def connect(self) -> Callable[[str], tuple[int, bytes]]:
        """Return a function that GETs a path on a new connection, without retries. It can raise ConnectionFailed."""
        connection = Connection(self._url, self._trust)
        return partial(connection.request, "GET", headers=self._headers, body=b"", timeout=self._timeout, wait=0)

    @property
    def round_trip(self) -> float:
        """The seconds of the fastest recent ping, or 0 before the first."""
        return min(self._round_trips.copy(), default=0.0)

    def ping(self) -> None:
        """Ask whether the relay is ready on each of the connections that the next calls will use."""
        for depth in range(WARM, 0, -1):
            begun = time.monotonic()
            status, body = self._send("GET", "/health/ready", self._headers, b"", 0, depth=depth)
            if status != HTTPStatus.OK:
                decode_response(status, body, _ANY)
            self._round_trips.append(time.monotonic() - begun)

    def call_json(self, method: str, path: str, body: object, decoder: _Decoder[T]) -> T:
        """Make a call with a JSON body."""
        return self.call(method, path, decoder, body=msgspec.json.encode(body))

    def call(
        self,
        method: str,
        path: str,
        decoder: _Decoder[T],
        *,
        wait: int | None = None,
        query: str = "",
        body: bytes = b"",
        kind: str = "application/json",
        headers: Sequence[str] = (),
        repeat: bool = True,
    ) -> T:
        """Make a call, and repeat it while the relay restarts or if the relay has closed an idle connection.

        `wait` (ms) limits the total time of waiting for messages. A worker that waits longer could lose its lease on
        the session.
        """
        begun, first_failure, remaining = time.monotonic(), None, 0
        with self._fail_fast(), self._log_failure():
            sent = [*self._headers, *headers, f"Content-Type: {kind}"]
            while True:
                target = path
                if wait is not None:
                    remaining = max(0, min(wait, MAX_WAIT) - int(1000 * (time.monotonic() - begun)))
                    target = f"{path}?wait={remaining}{query}"
                try:
                    return decode_response(*self._send(method, target, sent, body, remaining / 1000), decoder)
                except _Restarting:
                    if first_failure is None:
                        first_failure = time.monotonic()
                    elif not repeat or time.monotonic() > first_failure + REPEAT_FOR:
                        raise
                    else:
                        time.sleep(REPEAT_EVERY)

    def _send(
        self, method: str, path: str, headers: list[str], body: bytes, wait: float, *, depth: int = 1
    ) -> tuple[int, bytes]:
        """Send a request on the `depth`-th best idle connection, or on a new one. Return the answer's status and body.

        Connections that have carried the longest messages are best, because the next one needs no slow start there.
        """
        idle = idle_connections(self._url, self._trust)
        try:
            try:
                connection = idle.pop(-depth)
            except IndexError:
                connection = Connection(self._url, self._trust)
            answer = connection.request(method, path, headers, body, timeout=self._timeout, wait=wait)
        except ConnectionFailed as error:
            idle.clear()  # the others have probably been lost too, and each would cost another timeout
            raise (_Restarting if error.broken else _Unreachable)(str(error)) from None
        # Threads share the list without a lock. This call is atomic only because its key runs no Python code.
        insort(idle, connection, key=attrgetter("window"))
        return answer

    @contextmanager
    def _fail_fast(self) -> Iterator[None]:
        failures = _failures.get()
        if failures and self._url in failures:
            raise RelayUnavailable(failures[self._url])
        try:
            yield
        except _Unreachable as error:
            if failures is not None:
                failures[self._url] = str(error)
            raise

    @contextmanager
    def _log_failure(self) -> Iterator[None]:
        """Log why the relay is unavailable, once and not at each retry."""
        try:
            yield
        except RelayUnavailable as error:
            self._on_failure()
            self._failed_at = time.monotonic()
            if str(error) != self._logged_failure:
                self._logged_failure = str(error)
                log.warning("%s: %s", self._url, error)
            raise
        if self._logged_failure and time.monotonic() - self._failed_at >= RECOVERED_AFTER:
            self._logged_failure = ""
            log.warning("%s: the relay answers again", self._url)
