"""Connections of the relay's client, which are kept between requests. libcurl takes less CPU time than urllib3."""

import os
import re
import socket
import time
from functools import lru_cache
from typing import Any
from urllib.parse import urlsplit
from urllib.request import getproxies, proxy_bypass

import pycurl

TOTAL_TIMEOUT = 60.0  # seconds in which the whole answer must arrive, not counting the wait for messages
MAX_ANSWER = 32 << 20  # bytes; twice the relay's default limit on an answer
# Seconds after which the kernel gives up a connection whose packets are not acknowledged. With a keepalive probe each
# second, this also ends unused connections and long polls that a NAT or a load balancer has forgotten.
UNACKNOWLEDGED = 3
# Errors after which a request can be repeated, because the relay may be restarting or has closed an idle connection.
_BROKEN = (
    pycurl.E_COULDNT_RESOLVE_HOST,
    pycurl.E_COULDNT_CONNECT,
    pycurl.E_SSL_CONNECT_ERROR,
    pycurl.E_SEND_ERROR,
    pycurl.E_RECV_ERROR,
    pycurl.E_GOT_NOTHING,
    pycurl.E_PARTIAL_FILE,
)
_REASONS = {
    pycurl.E_ABORTED_BY_CALLBACK: "no data received",
    pycurl.E_FILESIZE_EXCEEDED: "the response is too large",
    pycurl.E_OPERATION_TIMEDOUT: "the response did not complete in time",
}


class ConnectionFailed(Exception):
    """The error for a request without a complete answer. If `broken` is true, the request can be repeated at once."""

    def __init__(self, reason: str, *, broken: bool) -> None:
        super().__init__(f"the relay is not responding: {reason}")
        self.broken = broken


class _Transfer:
    """The state of a running request: the parts of its answer, and the time of the last progress."""

    def __init__(self) -> None:
        self.chunks: list[bytes] = []
        self._patience, self._moved, self._moved_at = 0.0, 0, 0.0

    def begin(self, patience: float) -> None:
        self.chunks.clear()
        self._patience, self._moved, self._moved_at = patience, 0, time.monotonic()

    def is_stalled(self, _expected: int, received: int, _to_send: int, sent: int) -> bool:
        """Return whether no data has moved for `patience` seconds. libcurl calls this at least once a second."""
        now = time.monotonic()
        if received + sent != self._moved:
            self._moved, self._moved_at = received + sent, now
        return now - self._moved_at > self._patience


class Connection:
    """A connection to one relay. Only one thread may use it at a time.

    It uses the proxy that the environment names. It follows no redirects and decompresses nothing. ``trust`` has the
    certificates (PEM) of the trusted authorities, by default those of the system.
    """

    def __init__(self, url: str, trust: str | None) -> None:
        try:
            host = urlsplit(url).hostname
        except ValueError:
            host = None
        if not host:
            raise ConnectionFailed("the address is invalid", broken=False)
        proxy = None if proxy_bypass(host) else getproxies().get(urlsplit(url).scheme)
        self._url, self._curl, self._transfer = url, pycurl.Curl(), _Transfer()
        self._most_sent = self._most_received = 0  # bytes in one request
        self.window = 0  # an estimate in bytes of how far TCP has opened its congestion windows in both directions
        options: dict[int, Any] = {
            pycurl.NOSIGNAL: 1,  # required for threads
            pycurl.HTTP_VERSION: pycurl.CURL_HTTP_VERSION_1_1,
            pycurl.PROTOCOLS: pycurl.PROTO_HTTP | pycurl.PROTO_HTTPS,
            pycurl.PROXY: proxy or "",
            pycurl.SOCKOPTFUNCTION: _detect_silence,
            pycurl.DNS_CACHE_TIMEOUT: 0,  # if libcurl has to connect again, the relay may have moved
            pycurl.WRITEFUNCTION: self._transfer.chunks.append,
            pycurl.XFERINFOFUNCTION: self._transfer.is_stalled,
            pycurl.BUFFERSIZE: 1 << 16,
            pycurl.NOPROGRESS: 0,
        }
        if trust is not None:
            options |= {pycurl.CAINFO_BLOB: trust.encode(), pycurl.PROXY_CAINFO_BLOB: trust.encode()}
        for option, value in options.items():
            self._curl.setopt(option, value)

    def request(
        self, method: str, path: str, headers: list[str], body: bytes, *, timeout: float, wait: float
    ) -> tuple[int, bytes]:
        """Return the answer's status and body. Raise ConnectionFailed if it is too long, too slow or incomplete.

        `wait` is the time (seconds) for which the relay may wait before it answers. `timeout` is the time without any
        data after which the request fails, not counting this wait."""
        curl, transfer = self._curl, self._transfer
        transfer.begin(timeout + wait)
        curl.setopt(pycurl.URL, self._url + path)
        curl.setopt(pycurl.CUSTOMREQUEST, method)
        curl.setopt(pycurl.HTTPHEADER, [*headers, "Expect:"])  # send long bodies without asking first
        curl.setopt(pycurl.POSTFIELDS, body)
        curl.setopt(pycurl.CONNECTTIMEOUT_MS, int(1000 * timeout))
        curl.setopt(pycurl.TIMEOUT_MS, int(1000 * (wait + TOTAL_TIMEOUT)))
        curl.setopt(pycurl.MAXFILESIZE, MAX_ANSWER)
        try:
            curl.perform()
        except pycurl.error as error:
            raise ConnectionFailed(self._reason(*error.args), broken=error.args[0] in _BROKEN) from None
        answer = b"".join(transfer.chunks)
        transfer.chunks.clear()
        if curl.getinfo(pycurl.NUM_CONNECTS):  # libcurl replaces a closed connection by itself
            self._most_sent = self._most_received = 0
        self._most_sent, self._most_received = max(self._most_sent, len(body)), max(self._most_received, len(answer))
        self.window = self._most_sent + self._most_received
        return curl.getinfo(pycurl.RESPONSE_CODE), answer

    def _reason(self, code: int, text: str) -> str:
        """Describe an error, always in the same words, because the client doesn't log the same description twice."""
        reason = _REASONS.get(code) or re.sub(r" after \d+ ms", "", text)
        errno = self._curl.getinfo(pycurl.OS_ERRNO) if code == pycurl.E_COULDNT_CONNECT else 0
        return f"{reason}: {os.strerror(errno)}" if errno else reason


def _detect_silence(descriptor: int, _purpose: int) -> int:
    """Set the options of a new socket that `UNACKNOWLEDGED` describes."""
    with socket.socket(fileno=os.dup(descriptor)) as copy:
        copy.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        copy.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1)
        copy.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
        copy.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 1000 * UNACKNOWLEDGED)
    return 0


@lru_cache(maxsize=16)
def idle_connections(url: str, trust: str | None) -> list[Connection]:
    """Return the unused connections to a relay. A thread takes one from the end, and puts it back after use."""
    return []


# A forked process must not use its parent's connections. They are closed before the fork, because closing one in the
# child would end its TLS session for the parent too.
os.register_at_fork(before=idle_connections.cache_clear, after_in_child=idle_connections.cache_clear)
