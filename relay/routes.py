"""The routes of rooms and inboxes. Handlers validate the request and return types of `relay.wire`."""

import re
import time
from collections.abc import Awaitable, Callable, Mapping

import msgspec

from relay.errors import Refusal
from relay.http import JSON, MSGPACK, Receive, Scope, T, decode, header, read_body, read_query
from relay.settings import Settings
from relay.store import Store
from relay.wakes import Waiter
from relay.wire import (
    INBOX,
    MAX_BATCH,
    MAX_JSON,
    MAX_SIGNERS,
    ROOM,
    SIGNER_DIGITS,
    SIGNERS_HEADER,
    Batch,
    Done,
    ExchangeQuery,
    InboxQuery,
    Join,
    JoinQuery,
    Refuse,
    Room,
    RoomExchanges,
    RoomSize,
)

_BATCH: msgspec.msgpack.Decoder[Batch] = msgspec.msgpack.Decoder(Batch)
_ROOMS: msgspec.msgpack.Decoder[RoomExchanges] = msgspec.msgpack.Decoder(RoomExchanges)
_SIGNERS = re.compile(rb"([0-9a-f]{%d},?){0,%d}" % (SIGNER_DIGITS, MAX_SIGNERS))


class Request(msgspec.Struct, frozen=True):
    """A request with a valid API key. `api_key` is only the name under which the relay counts the key's use.

    `name` is the id of the room or inbox in the path, or empty."""

    store: Store
    settings: Settings
    scope: Scope
    receive: Receive
    api_key: str
    name: str

    async def json(self, kind: type[T]) -> T:
        return decode(msgspec.json.Decoder(kind), await read_body(self.scope, self.receive, MAX_JSON))

    def check(self, messages: Batch, party: str) -> None:
        """Refuse messages that another party has sent, or that are too long."""
        for message in messages:
            if message.sender != party:
                raise Refusal("bad_request_params", "the sender of a message is not the party that posts it")
            if len(message.body) > self.settings.max_message:
                raise Refusal("too_large", f"a message is longer than {self.settings.max_message} bytes")


Handler = Callable[[Request], Awaitable[tuple[object, bytes]]]


async def room_make(request: Request) -> tuple[object, bytes]:
    size = await request.json(RoomSize)
    return Room(await request.store.make(request.api_key, size.room_size)), JSON


async def room_put(request: Request) -> tuple[object, bytes]:
    size = await request.json(RoomSize)
    return Room(await request.store.make(request.api_key, size.room_size, request.name)), JSON


async def join(request: Request) -> tuple[object, bytes]:
    query = read_query(request.scope, JoinQuery)
    body = await request.json(Join)
    request.check(body.messages, body.party)
    if body.until <= time.time():
        raise Refusal("bad_request_params", "until is in the past")
    signers = header(request.scope, SIGNERS_HEADER.lower().encode()) or b""
    if not _SIGNERS.fullmatch(signers):
        raise Refusal("bad_request_params", f"the header {SIGNERS_HEADER} is malformed")
    asked = request.api_key, request.name, body, signers.decode()
    if not (query.wait or body.messages):
        return await request.store.join(*asked), JSON
    with Waiter(request.receive) as waiter:
        return await request.store.join_and_wait(*asked, query.wait, waiter), JSON


async def exchange(request: Request) -> tuple[object, bytes]:
    query = read_query(request.scope, ExchangeQuery)
    messages = await _read_messages(request)
    request.check(messages, query.party)
    with Waiter(request.receive) as waiter:
        answer = request.store.exchange(request.api_key, request.name, query, messages, waiter)
        del messages  # don't keep them in memory while the request waits
        return await answer, MSGPACK


async def _read_messages(request: Request) -> Batch:
    body = await read_body(request.scope, request.receive, request.settings.max_body)
    return decode(_BATCH, body) if body else ()


async def exchange_all(request: Request) -> tuple[object, bytes]:
    wait = read_query(request.scope, JoinQuery).wait
    asked = await _read_rooms(request)
    with Waiter(request.receive) as waiter:
        return await request.store.exchange_all(request.api_key, asked, wait, waiter), MSGPACK


async def _read_rooms(request: Request) -> RoomExchanges:
    asked = decode(_ROOMS, await read_body(request.scope, request.receive, request.settings.max_body))
    if sum(len(each.messages) for each in asked) > MAX_BATCH:
        raise Refusal("too_large", f"the request has more than {MAX_BATCH} messages")
    for each in asked:
        request.check(each.messages, each.query.party)
    return asked


async def refuse(request: Request) -> tuple[object, bytes]:
    body = await request.json(Refuse)
    await request.store.refuse(request.api_key, request.name, body)
    return {}, JSON


async def done(request: Request) -> tuple[object, bytes]:
    body = await request.json(Done)
    await request.store.done(request.api_key, request.name, body.party)
    return {}, JSON


async def inbox(request: Request) -> tuple[object, bytes]:
    query = read_query(request.scope, InboxQuery)
    await read_body(request.scope, request.receive, 0)
    with Waiter(request.receive) as waiter:
        return await request.store.inbox(request.api_key, request.name, query, waiter), JSON


_ROUTES: list[tuple[re.Pattern[str], Mapping[str, Handler]]] = [
    (re.compile(rf"/relay/rooms/({ROOM.pattern})/exchange"), {"POST": exchange}),
    (re.compile(r"/relay/exchanges"), {"POST": exchange_all}),
    (re.compile(r"/relay/rooms"), {"POST": room_make}),
    (re.compile(rf"/relay/rooms/({ROOM.pattern})"), {"PUT": room_put}),
    (re.compile(rf"/relay/rooms/({ROOM.pattern})/join"), {"POST": join}),
    (re.compile(rf"/relay/rooms/({ROOM.pattern})/refuse"), {"POST": refuse}),
    (re.compile(rf"/relay/rooms/({ROOM.pattern})/done"), {"POST": done}),
    (re.compile(rf"/relay/inboxes/({INBOX.pattern})"), {"GET": inbox}),
]


def find(method: str, path: str) -> tuple[Handler, str]:
    """Return the handler for a path (without a trailing slash), and the id of the room or inbox in the path."""
    for pattern, handlers in _ROUTES:
        if match := pattern.fullmatch(path):
            if method not in handlers:
                raise Refusal("method_not_allowed")
            return handlers[method], match[1] if match.lastindex else ""
    raise Refusal("not_found")
