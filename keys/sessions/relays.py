"""The relays that this vertex may use, and the exchange of a session's messages with them."""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import lru_cache, partial
from typing import Any
from urllib.parse import urlsplit

import redis
from django.conf import settings

from keys.models import ProtocolSession
from keys.sessions.move_batches import step_aside, together
from relay.client import MAX_WAIT, TIMEOUT, Exchanged, ExchangeQuery, Message, Relay, RelayUnavailable, RoomExchange
from vertex import metrics, redis_commands
from vertex.errors import ApiError
from vertex.outbound import relay_authorities

PREFERRED_FOR = 600  # seconds after which new work tries the default relay again
AVOIDED_FOR = 20  # seconds for which a process avoids a relay that has failed, because each try costs seconds
_avoided_until: dict[str, float] = {}  # by URL


def api_keys() -> dict[str, str]:
    """Return this vertex's API key for each relay, by `host[:port]`. So no relay gets another relay's API key."""
    return {**settings.VERTEX_RELAY_ALLOWED, urlsplit(settings.VERTEX_RELAY_URL).netloc: settings.VERTEX_RELAY_API_KEY}


def resolve(address: str | None) -> str:
    """Return the URL of the relay for a request. ``address`` is ``host[:port]``, a URL, or None for the default relay.

    Raises ApiError if this vertex may not use that relay.
    """
    default: str = settings.VERTEX_RELAY_URL.rstrip("/")
    if address is None or address == default:
        return default
    url = (address if "://" in address else f"{urlsplit(default).scheme}://{address}").rstrip("/")
    try:
        parts = urlsplit(url)
    except ValueError:
        parts = urlsplit("")
    schemes = {"https", urlsplit(default).scheme}  # the relay's API key must not travel unencrypted
    plain = parts.scheme in schemes and not (parts.path or parts.query or parts.fragment)
    if not plain or parts.netloc not in api_keys():
        raise ApiError(
            "bad_request_params",
            "this vertex may not use the relay in relay_address: its operators can add it to VERTEX_RELAY_ALLOWED",
        )
    return url


def urls() -> list[str]:
    """Return the URLs of all relays that this vertex may use, in the order of its settings. The default is first."""
    return list(dict.fromkeys(map(resolve, (None, *settings.VERTEX_RELAY_ALLOWED))))


def name_of(url: str) -> str:
    """Return the `host[:port]` by which metrics and `doctor` name a relay."""
    return urlsplit(url).netloc.rpartition("@")[2]


def ranked() -> list[str]:
    """Return `urls` in the order in which new work tries them. The relay that was last given to `prefer` is first."""
    found = urls()
    if len(found) > 1:
        with suppress(redis.RedisError):  # the order only saves time
            [preferred] = redis_commands.send(("GET", _preferred()))
            found.sort(key=lambda url: url.encode() != preferred)
    return found


def prefer(url: str) -> None:
    """Let new work begin with this relay for `PREFERRED_FOR` seconds, because it has worked where another has not."""
    with suppress(redis.RedisError):
        redis_commands.send(("SET", _preferred(), url, "EX", PREFERRED_FOR))


def _preferred() -> str:
    return f"{settings.VERTEX_NAME}:preferred-relay"


def has_failed(url: str) -> bool:
    """Return whether this process's last call to a relay has failed, within the last `AVOIDED_FOR` seconds."""
    return time.monotonic() < _avoided_until.get(url, 0.0)


def working() -> list[str]:
    """Return the `urls` that have not just failed, or all if all have."""
    return [url for url in urls() if not has_failed(url)] or urls()


@contextmanager
def watching(url: str, *, wait: float = 0.0) -> Iterator[None]:
    """Record for `has_failed` whether the block's call to a relay fails. The relay may `wait` so many seconds.

    A very slow answer counts as a failure, because a relay could otherwise outlast each worker's lease.
    """
    is_down, late_at = False, time.monotonic() + wait + TIMEOUT
    try:
        yield
    except RelayUnavailable:
        is_down = True
        raise
    finally:
        now = time.monotonic()
        _avoided_until[url] = now + AVOIDED_FOR if is_down or now > late_at else 0.0


@lru_cache(maxsize=16)
def relay(url: str) -> Relay:
    """Return the HTTP client for a relay. Each process has one client per relay, so that connections are reused.

    A relay that the settings no longer name gets no API key, so it refuses every call.
    """
    api_key = api_keys().get(urlsplit(url).netloc, "")
    count_error = partial(metrics.count_relay_error, name_of(url))
    return Relay(url, api_key, trust=relay_authorities(url), on_failure=count_error)


@dataclass
class _Exchange:
    """The arguments of `exchange`. The wait ends at the time `until`."""

    session: ProtocolSession
    messages: Sequence[Message]
    after: str
    want: int
    until: float

    def query(self) -> dict[str, Any]:
        wait = min(MAX_WAIT, max(0, int(1000 * (self.until - time.monotonic()))))
        party = bytes(self.session.share.identity.public).hex()
        return {"party": party, "after": self.after, "wait": wait, "want": self.want}


def exchange(session: ProtocolSession, messages: Sequence[Message], *, after: str, wait: float, want: int) -> Exchanged:
    """Do `Relay.exchange` in a session's room, with `wait` in seconds. The sessions of a batch share the request."""
    asked = _Exchange(session, messages, after, want, time.monotonic() + wait)
    while (answer := together(_shared_step(session.relay), asked, remote=True)) is None:
        asked.messages = ()
        if time.monotonic() > asked.until:  # the relay must not keep a session here by answering only the others
            step_aside()
            return _exchange_alone(asked)
    if isinstance(answer, Exception):
        raise answer
    return answer


def _exchange_alone(asked: _Exchange) -> Exchanged:
    url, query = asked.session.relay, asked.query()
    with watching(url, wait=query["wait"] / 1000):
        return relay(url).exchange(asked.session.room, messages=asked.messages, **query)


@lru_cache(maxsize=16)
def _shared_step(url: str) -> Callable[[list[_Exchange]], Sequence[Exchanged | Exception | None]]:
    """Return a batch's step for one relay. Each relay has its own, because a session can change its relay."""

    def exchange_all(asked: list[_Exchange]) -> Sequence[Exchanged | Exception | None]:
        if len(asked) == 1:
            return [_exchange_alone(asked[0])]
        rooms = [
            RoomExchange(request.session.room, ExchangeQuery(**request.query()), tuple(request.messages))
            for request in asked
        ]
        with watching(url, wait=max(room.query.wait for room in rooms) / 1000):
            return relay(url).exchange_all(rooms)

    return exchange_all
