"""HTTP calls to other servers: which hosts are allowed, and deadlines that hold even if a name server hangs.

Operators list the allowed hosts, because a malicious name server can defeat a check for private addresses.
"""

import asyncio
import os
import ssl
from collections.abc import Coroutine
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import SplitResult, urlsplit

import certifi
import httpx2
from django.conf import settings

from server.settings.kinds import certificates, certificates_by_relay, relay_name

T = TypeVar("T")
_PORTS = {"https": 443, "http": 80}
RESOLVERS = 16  # maximum number of simultaneous DNS look-ups in a process; further look-ups wait


def url_problem(url: str, *, hosts: str) -> str | None:
    """Return the reason why the vertex may not call a URL from a user or operator, or None if it may.

    ``hosts`` is the name of the setting that lists the allowed hosts. Without this list, a URL could lead to any server
    in the operator's network.
    """
    try:
        parts = urlsplit(url)
        port = parts.port or _PORTS.get(parts.scheme)
    except ValueError:
        return "not a URL"
    schemes = ("https", "http") if settings.INSECURE_HTTP else ("https",)
    if parts.scheme not in schemes or not _plain(url, parts):
        return f"it must be {' or '.join(schemes)}://host[:port]/path, without user, fragment and white space"
    allowed = getattr(settings, hosts)
    for host in (parts.hostname, f"[{parts.hostname}]"):
        if f"{host}:{port}" in allowed or (port == _PORTS[parts.scheme] and host in allowed):
            return None
    what = "host" if port == _PORTS[parts.scheme] else "host with this port"
    return f"this {what} is not on the vertex's list of hosts ({hosts})"


def _plain(url: str, parts: SplitResult) -> bool:
    written = url.isascii() and url.isprintable() and not set(url) & set(' \\"<>^`{|}')
    return written and bool(parts.hostname) and "@" not in parts.netloc and "#" not in url


class _Resolvers(ThreadPoolExecutor):
    """Threads that look up host names for all event loops of the process.

    A look-up that hangs can't be cancelled. Because all loops share these threads, at most `RESOLVERS` look-ups hang.
    """

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Do nothing. An event loop calls this when it ends, but other loops need the threads."""


_resolvers = _Resolvers(RESOLVERS, thread_name_prefix="resolve")


def run(call: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine like `asyncio.run`, but return without waiting for name look-ups that still hang."""

    async def with_resolvers() -> T:
        asyncio.get_running_loop().set_default_executor(_resolvers)
        return await call

    return asyncio.run(with_resolvers())


def client(timeout: float | None) -> httpx2.AsyncClient:
    """Return a client for webhook endpoints, rule servers and the SIEM. `timeout` limits each read, in seconds.

    It follows no redirect and uses no proxy, because both could lead a request to a host that isn't allowed.
    """
    return httpx2.AsyncClient(timeout=timeout, follow_redirects=False, trust_env=False, verify=trust())


@cache
def relay_authorities(url: str) -> str:
    """Return the certificates (PEM) of the authorities for a relay: the usual ones and `VERTEX_RELAY_CA`.

    Leave out another relay's, whose operator could otherwise pose as this one. Unlabelled ones are the default relay's.
    """
    usual = Path(os.environ.get("SSL_CERT_FILE") or certifi.where()).read_text("ascii", "ignore")
    if not settings.VERTEX_RELAY_CA:
        return usual
    unlabelled, by_relay = certificates_by_relay(certificates(Path(settings.VERTEX_RELAY_CA)))
    is_default = relay_name(url) == relay_name(settings.VERTEX_RELAY_URL)
    return f"{usual}\n{unlabelled if is_default else ''}{by_relay.get(relay_name(url), '')}"


@cache
def relay_trust(url: str) -> ssl.SSLContext:
    """Return the TLS context of httpx2 for calls to a relay."""
    return ssl.create_default_context(cadata=relay_authorities(url))


def trust() -> ssl.SSLContext:
    """Return the shared TLS context for calls to webhook endpoints, rule servers, the chains' nodes and the SIEM."""
    return _shared_trust(settings.VERTEX_PRIVATE_CA)


def new_trust(private: str) -> ssl.SSLContext:
    """Return a TLS context that trusts the usual authorities, and those in the file `private` unless that is "".

    `SSL_CERT_FILE` doesn't count, because it may name only the relay's authority.
    """
    context = ssl.create_default_context(cafile=certifi.where())
    if private:
        context.load_verify_locations(cadata=certificates(Path(private)))
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # the file may have an issuing authority without its root
    return context


_shared_trust = cache(new_trust)
