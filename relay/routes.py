"""The routes of rooms, inboxes and letters. Handlers validate the request and return types of `relay.wire`."""

import re
from collections.abc import Awaitable, Callable, Mapping

import msgspec

from relay.errors import Refusal
from relay.http import JSON, MSGPACK, Receive, Scope, T, decode, header, read_body, read_query
from relay.settings import Settings
from relay.store import JoinHeaders, Store
from relay.wakes import Waiter
from relay.wire import (
    INBOX,
    LETTER_NUMBER,
    LETTERS_HEADER,
    MAX_BATCH,
    MAX_JSON,
    MAX_LETTERBOXES,
    NAMED_HEADER,
    ROOM,
    ROUND_TRIP_HEADER,
    SECONDS_HEADER,
    Batch,
    Done,
    ExchangeQuery,
    InboxQuery,
    Join,
    JoinQuery,
    Letterboxes,
    Letters,
    PartiesQuery,
    Refuse,
    Room,
    RoomExchanges,
    RoomSize,
)

_BATCH: msgspec.msgpack.Decoder[Batch] = msgspec.msgpack.Decoder(Batch)
_ROOMS: msgspec.msgpack.Decoder[RoomExchanges] = msgspec.msgpack.Decoder(RoomExchanges)
_LETTERS: msgspec.msgpack.Decoder[Letters] = msgspec.msgpack.Decoder(Letters)
_LETTER_NUMBER = re.compile(LETTER_NUMBER.encode())
_SECONDS = re.compile(rb"[1-9][0-9]{0,12}")
_ROUND_TRIP = re.compile(rb"[0-9]{1,3}")


class Request(msgspec.Struct, frozen=True):
    """A request with a valid API key. `api_key` is only the name under which the relay counts the key's use.

    `name` is the id of the room or inbox in the path, or empty."""

    store: Store
    settings: Settings
    scope: Scope
    receive: Receive
    api_key: str
    name: str

    async def json(self, kind: type[T], limit: int = MAX_JSON) -> T:
        return decode(msgspec.json.Decoder(kind), await read_body(self.scope, self.receive, limit))

    def check(self, messages: Batch, party: str) -> None:
        """Refuse messages that another party has sent, or that are too long."""
        for message in messages:
            if message.sender != party:
                raise Refusal("bad_request_params", "a message's sender doesn't match the party posting it")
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
    seconds = header(request.scope, SECONDS_HEADER.lower().encode()) or b""
    if not _SECONDS.fullmatch(seconds):
        raise Refusal("bad_request_params", f"the {SECONDS_HEADER} header must be a positive integer")
    round_trip = header(request.scope, ROUND_TRIP_HEADER.lower().encode()) or b"0"
    if not _ROUND_TRIP.fullmatch(round_trip):
        raise Refusal("bad_request_params", f"the {ROUND_TRIP_HEADER} header must be a whole number below 1000")
    headers = JoinHeaders(int(seconds), int(round_trip))
    asked = request.api_key, request.name, body, headers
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
    named = header(request.scope, NAMED_HEADER.lower().encode()) == b"1"
    await request.store.refuse(request.api_key, request.name, body, named=named)
    return {}, JSON


async def done(request: Request) -> tuple[object, bytes]:
    body = await request.json(Done)
    await request.store.done(request.api_key, request.name, body.party)
    return {}, JSON


async def parties(request: Request) -> tuple[object, bytes]:
    query = read_query(request.scope, PartiesQuery)
    await read_body(request.scope, request.receive, 0)
    return await request.store.parties(request.api_key, request.name, query.party), JSON


async def inbox(request: Request) -> tuple[object, bytes]:
    query = read_query(request.scope, InboxQuery)
    await read_body(request.scope, request.receive, 0)
    number = header(request.scope, LETTERS_HEADER.lower().encode()) or b""
    if number and not _LETTER_NUMBER.fullmatch(number):
        raise Refusal("bad_request_params", f"the {LETTERS_HEADER} header must be a whole number")
    with Waiter(request.receive) as waiter:
        return await request.store.inbox(request.api_key, request.name, query, number.decode(), waiter), JSON


async def letterboxes_put(request: Request) -> tuple[object, bytes]:
    body = await request.json(Letterboxes, MAX_JSON + 64 * MAX_LETTERBOXES)
    await request.store.put_letterboxes(request.api_key, request.name, body.letterboxes)
    return {}, JSON


async def letterboxes_find(request: Request) -> tuple[object, bytes]:
    body = await request.json(Letterboxes, MAX_JSON + 64 * MAX_LETTERBOXES)
    return Letterboxes(await request.store.registered(request.api_key, body.letterboxes)), JSON


async def letters_post(request: Request) -> tuple[object, bytes]:
    letters = decode(_LETTERS, await read_body(request.scope, request.receive, request.settings.max_body))
    return await request.store.post_letters(request.api_key, letters), MSGPACK


_ROUTES: list[tuple[re.Pattern[str], Mapping[str, Handler]]] = [
    (re.compile(rf"/relay/rooms/({ROOM.pattern})/exchange"), {"POST": exchange}),
    (re.compile(r"/relay/exchanges"), {"POST": exchange_all}),
    (re.compile(r"/relay/rooms"), {"POST": room_make}),
    (re.compile(rf"/relay/rooms/({ROOM.pattern})"), {"PUT": room_put}),
    (re.compile(rf"/relay/rooms/({ROOM.pattern})/join"), {"POST": join}),
    (re.compile(rf"/relay/rooms/({ROOM.pattern})/refuse"), {"POST": refuse}),
    (re.compile(rf"/relay/rooms/({ROOM.pattern})/done"), {"POST": done}),
    (re.compile(rf"/relay/rooms/({ROOM.pattern})/parties"), {"GET": parties}),
    (re.compile(rf"/relay/inboxes/({INBOX.pattern})"), {"GET": inbox}),
    (re.compile(r"/relay/letters"), {"POST": letters_post}),
    (re.compile(rf"/relay/inboxes/({INBOX.pattern})/letterboxes"), {"PUT": letterboxes_put}),
    (re.compile(r"/relay/letterboxes/find"), {"POST": letterboxes_find}),
]
# The values of the metrics' label `route`. Dashboards use them, so a handler must keep its name.
ROUTE_NAMES = [handler.__name__ for _, handlers in _ROUTES for handler in handlers.values()]


def find(method: str, path: str) -> tuple[Handler, str]:
    """Return the handler for a path (without a trailing slash), and the id of the room or inbox in the path."""
    for pattern, handlers in _ROUTES:
        if match := pattern.fullmatch(path):
            if method not in handlers:
                raise Refusal("method_not_allowed")
            return handlers[method], match[1] if match.lastindex else ""
    raise Refusal("not_found")
