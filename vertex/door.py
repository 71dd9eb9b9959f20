"""The door of `web`, which admits, queues or refuses a request before it has a thread or a database connection.

The door remembers whose token it has seen accepted, and which routes wait for workers. That decides only where a
request queues. Authentication checks every token in the database, whatever the door remembers.

| request | needs | if there is none |
| --- | --- | --- |
| a known token, and a route that waits | one of `waiting_places` | it is refused at once |
| a known token, and another route | a place in its caller's lane | it queues, unless `MAX_QUEUED` requests do |
| any other token, or none | a place in the strangers' lane | it queues |

A token is known by the hash of its whole text, so a stranger can't enter a user's lane. The strangers' queue has no
limit, because a flood would otherwise keep out the first request of a valid token. It serves IP addresses in turns.
"""

import asyncio
import hashlib
import time
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Hashable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from django.conf import settings
from django.urls import Resolver404, ResolverMatch, resolve

from vertex.errors import ApiError
from vertex.postgres.base import caller as pools_caller
from vertex.throttles import address_in
from vertex.waiting_places import WaitingPlaces

REFUSED = "vertex.refused"  # key in the WSGI environment: the ticket of a request that the door has refused
LANE, STRANGERS_LANE = 16, 4  # requests that have a thread and don't wait for a worker: of one caller, and of strangers
MAX_QUEUED = 256  # requests of one caller that wait for its lane
CLIENT_TIMEOUT = 10.0  # seconds after which viem, the least patient of the supported clients, gives up
PATIENCE = 0.75 * CLIENT_TIMEOUT  # seconds for which a request waits for a lane
MAX_KNOWN = 20_000  # tokens that the door remembers
STRANGERS = "strangers"  # no caller has this name
_CACHED_PATH = 200  # characters


class ClientLeft(Exception):
    """The client has closed the connection while its request was queued."""


@dataclass(eq=False)
class Ticket:
    """A request on its way through the door. Only the event loop changes `lane`."""

    door: "Door"
    match: ResolverMatch | None
    route: Hashable
    digest: bytes | None  # the hash of the token in the request's headers
    address: str
    loop: asyncio.AbstractEventLoop = field(default_factory=asyncio.get_running_loop)
    arrived: float = field(default_factory=time.monotonic)
    caller: str = STRANGERS
    lane: str | None = None
    has_place: bool = False  # whether it has one of `waiting_places`
    is_accepted: bool = False
    refusal: ApiError | None = None
    held: ExitStack = field(default_factory=ExitStack)


@dataclass
class _Lane:
    """The number of requests that have a thread, and those that wait for one. Their addresses take turns."""

    inside: int = 0
    queued: int = 0
    by_address: OrderedDict[str, OrderedDict[Ticket, asyncio.Future[None]]] = field(default_factory=OrderedDict)

    def add(self, ticket: Ticket) -> asyncio.Future[None]:
        turn = self.by_address.setdefault(ticket.address, OrderedDict())[ticket] = ticket.loop.create_future()
        self.queued += 1
        return turn

    def discard(self, ticket: Ticket) -> None:
        queue = self.by_address.get(ticket.address)
        if queue is not None and queue.pop(ticket, None) is not None:
            self.queued -= 1
            if not queue:
                del self.by_address[ticket.address]

    def pop(self) -> tuple[Ticket, asyncio.Future[None]]:
        address, queue = next(iter(self.by_address.items()))
        self.by_address.move_to_end(address)
        ticket, turn = next(iter(queue.items()))
        self.discard(ticket)
        return ticket, turn


class Door:
    """The lanes and the memory of one process. Only its event loop may call the methods."""

    def __init__(self, places: WaitingPlaces) -> None:
        self._places = places
        self._lanes: dict[str, _Lane] = {}
        self._callers = OrderedDict[bytes | None, str]()  # by the token's hash, the least recently used first
        self._waiting_routes = set[Hashable]()

    async def enter(self, environ: Mapping[str, Any], left: Callable[[], Awaitable[object]]) -> Ticket:
        """Return the ticket once a request has a `refusal`, or may have a thread. After the thread, call `leave`.

        `left` returns when the client has closed the connection. Raise ClientLeft then.
        """
        path = environ["PATH_INFO"].rstrip("/")
        match = _cached_match(path) if len(path) <= _CACHED_PATH else _match(path)
        route = (match and match.route, environ["REQUEST_METHOD"], prefers_async(environ))
        ticket = Ticket(self, match, route, _token_digest(match, environ), address_in(environ))
        try:
            await self._admit(ticket, left)
        except ApiError as refusal:
            ticket.refusal = refusal
        except BaseException:
            self._move(ticket, None)
            raise
        return ticket

    def leave(self, ticket: Ticket, status: int) -> None:
        """Free the places of a request whose answer has this status. Forget a token that was not accepted."""
        if not ticket.is_accepted and status < 500:
            self._callers.pop(ticket.digest, None)
        ticket.held.close()
        self._move(ticket, None)

    def remember_caller(self, ticket: Ticket, caller: str) -> None:
        """Remember whose token a request has, and count the request in that caller's lane."""
        if ticket.digest is not None:
            self._callers[ticket.digest] = caller
            if len(self._callers) > MAX_KNOWN:
                self._callers.popitem(last=False)
            if ticket.lane is not None:
                self._move(ticket, caller)

    def remember_wait(self, ticket: Ticket) -> None:
        """Remember that a request's route waits. The request has a waiting place, and no longer needs its lane."""
        self._waiting_routes.add(ticket.route)
        self._move(ticket, None)

    async def _admit(self, ticket: Ticket, left: Callable[[], Awaitable[object]]) -> None:
        deadline = ticket.loop.time() + PATIENCE
        while True:  # the door may learn the caller or the route while the request is queued
            ticket.caller = self._callers.get(ticket.digest, STRANGERS)
            if ticket.caller != STRANGERS:
                self._callers.move_to_end(ticket.digest)
                if ticket.route in self._waiting_routes:
                    self._move(ticket, None)
                    ticket.held.enter_context(self._places.take(ticket.caller))
                    ticket.has_place = True
                    return
            if ticket.lane == ticket.caller:
                return
            self._move(ticket, None)
            await self._queue(ticket, left, deadline)

    async def _queue(self, ticket: Ticket, left: Callable[[], Awaitable[object]], deadline: float) -> None:
        """Wait until the request is in its caller's lane."""
        lane = self._lanes.get(ticket.caller)
        if lane is None or lane.inside < _width(ticket.caller):
            self._move(ticket, ticket.caller)
            return
        if ticket.caller != STRANGERS and lane.queued >= MAX_QUEUED:
            raise _busy(ticket.caller)
        turn = lane.add(ticket)
        gone = asyncio.ensure_future(left())
        try:
            either: list[asyncio.Future[Any]] = [turn, gone]
            await asyncio.wait(either, timeout=deadline - ticket.loop.time(), return_when=asyncio.FIRST_COMPLETED)
            if gone.done():
                raise ClientLeft
            if not turn.done():
                raise _busy(ticket.caller)
        finally:
            gone.cancel()
            lane.discard(ticket)

    def _move(self, ticket: Ticket, name: str | None) -> None:
        """Count a request in another lane, or in none. Give its old place to the next one that waits."""
        old, ticket.lane = ticket.lane, name
        if name is not None:
            self._lanes.setdefault(name, _Lane()).inside += 1
        if old is not None:
            lane = self._lanes[old]
            lane.inside -= 1
            if lane.queued and lane.inside < _width(old):
                following, turn = lane.pop()
                self._move(following, old)
                turn.set_result(None)
            elif not lane.inside:
                del self._lanes[old]


def _width(lane: str) -> int:
    return STRANGERS_LANE if lane == STRANGERS else LANE


def _busy(lane: str) -> ApiError:
    if lane == STRANGERS:
        return ApiError(
            "not_ready", "this vertex is busy: too many tokens are waiting to be checked; retry the request"
        )
    return ApiError("too_many_requests", "this vertex is busy with your other requests; retry this one", retry_after=1)


def _match(path: str) -> ResolverMatch | None:
    try:
        return resolve(path)
    except Resolver404:
        return None


_cached_match = lru_cache(maxsize=1024)(_match)


def view_of(match: ResolverMatch | None) -> Any:
    """Return the class of a route's view, or None."""
    return match and getattr(match.func, "cls", None)


def _token_digest(match: ResolverMatch | None, environ: Mapping[str, Any]) -> bytes | None:
    """Return the hash of the token that the route's authentication will find in the headers, if there is one."""
    for authentication in getattr(view_of(match), "authentication_classes", ()):
        if hasattr(authentication, "token_in_headers") and (token := authentication.token_in_headers(environ)):
            return hashlib.sha256(token.encode()).digest()
    return None


def prefers_async(environ: Mapping[str, Any]) -> bool:
    """Return whether a request has `Prefer: respond-async`."""
    return any(part.strip().lower() == "respond-async" for part in environ.get("HTTP_PREFER", "").split(","))


# --- in the thread of a request -------------------------------------------------------------------------------------

_ticket: ContextVar[Ticket | None] = ContextVar("ticket", default=None)


@contextmanager
def admitted(ticket: Ticket) -> Iterator[None]:
    """Let this thread work for a request that has passed the door."""
    before = _ticket.set(ticket)
    try:
        with connections_of(None if ticket.caller == STRANGERS else ticket.caller):  # their lane is narrow enough
            yield
    finally:
        _ticket.reset(before)


@contextmanager
def connections_of(caller: str | None) -> Iterator[None]:
    """Count this thread's database connection towards the part of the pool that one caller can have."""
    before = pools_caller.set(caller)
    try:
        yield
    finally:
        pools_caller.reset(before)


def time_left() -> float:
    """Return the seconds of `PATIENCE` that the current request has left, or all of them outside a request."""
    ticket = _ticket.get()
    return PATIENCE if ticket is None else PATIENCE - (time.monotonic() - ticket.arrived)


def report_caller(caller: str) -> None:
    """Tell the door that authentication has accepted the current request's token, which belongs to this caller."""
    if (ticket := _ticket.get()) is not None:
        ticket.is_accepted = True
        if ticket.caller != caller:
            pools_caller.set(caller)
            ticket.loop.call_soon_threadsafe(ticket.door.remember_caller, ticket, caller)


class CallPlaces(WaitingPlaces):
    """The places of the calls that wait in `web`. A request may have got its place at the door already."""

    @contextmanager
    def take(self, caller: str) -> Iterator[None]:
        ticket = _ticket.get()
        if ticket is None:
            with super().take(caller):
                yield
            return
        if not ticket.has_place:
            ticket.held.enter_context(super().take(caller))
            ticket.has_place = True
            ticket.loop.call_soon_threadsafe(ticket.door.remember_wait, ticket)
        yield


waiting_places = CallPlaces(settings.VERTEX_MAX_WAITERS)
