"""The relay's client, which vertices use. It is thread-safe, and all clients of a process share their connections.

The relay is not trusted. Answers are limited in size and time, and validated before use. Their content proves nothing
until the signatures in it have been checked.
"""

import math
import time
from collections.abc import Callable, Iterator, Sequence
from http import HTTPStatus
from typing import Any

import msgspec

from relay.connection import ConnectionFailed
from relay.transport import (
    TIMEOUT,
    TOO_OLD,
    RelayRefused,
    RelayUnavailable,
    Transport,
    decode_response,
    exception_for,
    failing_fast,
)
from relay.wire import (
    FAILURE_SLOT,
    INBOX,
    LETTER_LIFE,
    LETTERS_HEADER,
    MAX_LETTER,
    MAX_LETTERBOXES,
    MAX_LETTERS,
    MAX_ROOMS,
    MAX_ROUND_TRIP,
    MAX_WAIT,
    NAMED_HEADER,
    NOBODY,
    PROTOCOL_SLOT,
    RELEASES_DIFFER,
    ROOM,
    ROUND_TRIP_HEADER,
    SECONDS_HEADER,
    ErrType,
    Exchanged,
    ExchangeQuery,
    Inbox,
    Joined,
    Letter,
    Letterboxes,
    Message,
    News,
    Parties,
    Room,
    RoomAnswer,
    RoomExchange,
)

__all__ = [
    "FAILURE_SLOT",
    "LETTER_LIFE",
    "MAX_LETTER",
    "MAX_LETTERBOXES",
    "MAX_LETTERS",
    "MAX_ROOMS",
    "MAX_WAIT",
    "NOBODY",
    "PROTOCOL_SLOT",
    "RELEASES_DIFFER",
    "TIMEOUT",
    "TOO_OLD",
    "ExchangeQuery",
    "Exchanged",
    "Inbox",
    "Joined",
    "Letter",
    "Message",
    "News",
    "Parties",
    "Relay",
    "RelayRefused",
    "RelayUnavailable",
    "RoomExchange",
    "failing_fast",
]

LETTERS_BYTES = 8 << 20  # bytes of the letters in one request; half the relay's default limit on a body
_ROOM = msgspec.json.Decoder(Room)
_JOINED = msgspec.json.Decoder(Joined)
_EXCHANGED = msgspec.msgpack.Decoder(Exchanged)
_ANSWERS = msgspec.msgpack.Decoder(list[RoomAnswer])
_PARTIES = msgspec.json.Decoder(Parties)
_INBOX = msgspec.json.Decoder(Inbox)
_POSTED = msgspec.msgpack.Decoder(list[ErrType | None])
_LETTERBOXES = msgspec.json.Decoder(Letterboxes)
_EMPTY = msgspec.json.Decoder(dict[str, Any])


class Relay:
    """The client for one relay and one API key. Every method can raise RelayRefused and RelayUnavailable.

    Parties are named by their identities in hex. All calls except `create_room` and `post_letters` are idempotent, so a
    call with an unknown result can be repeated. ``trust``: the certificates (PEM) of the trusted authorities, by
    default those of the system. ``on_failure`` is called for each call that raises RelayUnavailable.
    """

    def __init__(
        self,
        base_url: str,
        api_key: str,
        *,
        timeout: float = TIMEOUT,
        trust: str | None = None,
        on_failure: Callable[[], None] = lambda: None,
    ) -> None:
        self._transport = Transport(base_url, api_key, timeout=timeout, trust=trust, on_failure=on_failure)

    def probe(self, *, api_version: int) -> None:
        """Check that the relay is ready, knows the API key, and has at least this version of the API.

        The refusals are `access_denied` and `TOO_OLD`. The probe uses a new connection, changes nothing, and is neither
        repeated nor logged.
        """
        try:
            get = self._transport.connect()
            status, body = get("/health/ready")
            if status != HTTPStatus.OK:
                decode_response(status, body, _EMPTY)
            version, (status, _) = _api_version(*get("/version")), get("/relay/exchanges")
        except RelayRefused as refusal:  # a relay answers /health/ready with 200 or 503
            raise RelayUnavailable(f"this address does not point to a relay ({refusal})") from None
        except ConnectionFailed as error:
            raise RelayUnavailable(str(error)) from None
        if status == HTTPStatus.UNAUTHORIZED:
            raise RelayRefused("access_denied", "the relay does not recognise this API key")
        if version is not None and version < api_version:
            text = f"the relay is too old: it has API version {version}, but this vertex needs {api_version}"
            raise RelayRefused(TOO_OLD, text)

    def ping(self) -> None:
        """Check that the relay is ready, and keep connections open for the next calls. It is not repeated or logged."""
        self._transport.ping()

    @property
    def round_trip(self) -> float:
        """The seconds of the fastest recent `ping`, or 0 before the first."""
        return self._transport.round_trip

    def create_room(self, room_size: int) -> str:
        """Create a room for this number of parties and return its uuid."""
        return self._transport.call_json("POST", "/relay/rooms", {"room_size": room_size}, _ROOM).room_uuid

    def put_room(self, room: str, *, room_size: int) -> None:
        """Create the room with this uuid, unless it exists."""
        self._transport.call_json("PUT", _room(room), {"room_size": room_size}, _ROOM)

    def join(
        self,
        room: str,
        *,
        party: str,
        inbox: str,
        kind: str,
        until: int,
        min_size: int,
        max_size: int,
        group: str = "",
        wait: int = 0,
        room_size: int = 0,
        messages: Sequence[Message] = (),
    ) -> Joined:
        """Join a room as `party`. The relay then reports events in the room to `inbox`.

        `room_size` creates the room if there is none. If the room is full when this call returns, the relay has posted
        `messages`.

        If the room isn't full, wait up to `wait` ms (≤ 10 s) until it is full or refused. If this happens later, the
        relay reports it to `inbox`.

        The room expires if not all parties have joined by `until`, in Unix seconds of this process's clock. The relay
        gets the time that is left, so its own clock doesn't matter.

        Only parties that name the same `group` (hex) can join the room, or refuse to join it."""
        body = {
            "party": party,
            "inbox": inbox,
            "kind": kind,
            "until": until,
            "min_size": min_size,
            "max_size": max_size,
            "group": group,
            "room_size": room_size,
            "messages": messages,
        }
        path, headers = f"{_room(room)}/join", [f"{SECONDS_HEADER}: {max(1, math.ceil(until - time.time()))}"]
        if milliseconds := min(int(1000 * self.round_trip), MAX_ROUND_TRIP):
            headers.append(f"{ROUND_TRIP_HEADER}: {milliseconds}")
        return self._transport.call(
            "POST", path, _JOINED, wait=wait or None, body=msgspec.json.encode(body), headers=headers
        )

    def exchange(
        self,
        room: str,
        *,
        party: str,
        after: str = "",
        wait: int = 0,
        want: int = 1,
        messages: Sequence[Message] = (),
    ) -> Exchanged:
        """Post messages, and return other parties' messages that are newer than the cursor `after`.

        Wait up to `wait` ms (≤ 10 s) until there are at least `want` messages to return.
        """
        return self._transport.call(
            "POST",
            f"{_room(room)}/exchange",
            _EXCHANGED,
            wait=wait,
            query=f"&party={party}&after={after}&want={want}",
            body=msgspec.msgpack.encode(messages),
            kind="application/msgpack",
        )

    def exchange_all(self, asked: Sequence[RoomExchange]) -> list[Exchanged | Exception | None]:
        """Do `exchange` in several rooms with one request. Return the result or the error of each room.

        The relay answers soon after the first room has a result. A room with the result None must be asked again, but
        its messages are posted.
        """
        answers = self._transport.call(
            "POST",
            "/relay/exchanges",
            _ANSWERS,
            wait=max(each.query.wait for each in asked),
            body=msgspec.msgpack.encode(asked),
            kind="application/msgpack",
        )
        if len(answers) != len(asked) or not any(each.exchanged or each.error for each in answers):
            raise RelayUnavailable("the relay's response is missing some of the requested rooms")
        return [exception_for(each.status, each.error) if each.error else each.exchanged for each in answers]

    def refuse(
        self, room: str, *, party: str, err_type: str, group: str = "", room_size: int = 0, repeat: bool = True
    ) -> None:
        """Report to the parties that join with `group` that this party will not take part.

        They learn `party`, unless it is `NOBODY`. The report is unsigned, so it proves nothing to them. `room_size`
        creates the room if there is none. Without `repeat`, don't wait for a relay that restarts."""
        body = {"party": party, "err_type": err_type, "group": group, "room_size": room_size}
        path, headers = f"{_room(room)}/refuse", [f"{NAMED_HEADER}: 1"] if party != NOBODY else []
        self._transport.call("POST", path, _EMPTY, body=msgspec.json.encode(body), headers=headers, repeat=repeat)

    def done(self, room: str, *, party: str) -> None:
        """Report that this party no longer needs the room. The room ends when all its parties have reported this."""
        self._transport.call_json("POST", f"{_room(room)}/done", {"party": party}, _EMPTY)

    def parties(self, room: str, *, party: str) -> Parties:
        """Return the parties of a room that this party has joined, without waiting for a relay that restarts."""
        return self._transport.call("GET", f"{_room(room)}/parties?party={party}", _PARTIES, repeat=False)

    def inbox(self, inbox: str, *, after: str = "", wait: int = 0) -> Inbox:
        """Return the inbox's events that are newer than the cursor `after`.

        If there are none, wait up to `wait` ms (≤ 10 s) for one. The inbox gets the events of all rooms that a party
        joined with this inbox, and the letters of its letterboxes. The relay deletes the letters that `after` covers.
        """
        position, _, number = after.partition("/")
        headers = [f"{LETTERS_HEADER}: {number or 0}"]
        return self._transport.call(
            "GET", _inbox(inbox), _INBOX, wait=wait, query=f"&after={position}", headers=headers
        )

    def put_letterboxes(self, inbox: str, letterboxes: Sequence[str]) -> None:
        """Replace the inbox's letterboxes (up to `MAX_LETTERBOXES`, 64 hex digits each) for the next ten minutes.

        A letterbox belongs to the inbox that has named it last. The call doesn't wait for a relay that restarts."""
        path, body = f"{_inbox(inbox)}/letterboxes", msgspec.json.encode({"letterboxes": list(letterboxes)})
        self._transport.call("PUT", path, _EMPTY, body=body, repeat=False)

    def registered(self, letterboxes: Sequence[str]) -> list[str]:
        """Return those of these letterboxes (up to `MAX_LETTERBOXES`) that an inbox has registered."""
        asked = Letterboxes(list(letterboxes))
        return self._transport.call_json("POST", "/relay/letterboxes/find", asked, _LETTERBOXES).letterboxes

    def post_letters(self, letters: Sequence[Letter]) -> list[str | None]:
        """Post letters in their order, with as few requests as possible. Return None or an error type for each.

        The types are `letterbox_not_found`, `letterbox_full`, `too_large` and `too_many_bytes`. A letter may arrive
        twice if a connection breaks. If the call raises, some letters may have been posted."""
        fitting = [each for each in letters if len(each.body) <= MAX_LETTER]
        results = iter([result for part in _requests(fitting) for result in self._post_letters(part)])
        return [next(results) if len(each.body) <= MAX_LETTER else "too_large" for each in letters]

    def _post_letters(self, letters: list[Letter]) -> list[str | None]:
        body = msgspec.msgpack.encode(letters)
        try:
            results = self._transport.call("POST", "/relay/letters", _POSTED, body=body, kind="application/msgpack")
        except RelayRefused as refusal:
            if refusal.err_type != "too_large":
                raise
            if len(letters) == 1:
                return ["too_large"]
            half = len(letters) // 2  # this relay has a lower limit on a body
            return self._post_letters(letters[:half]) + self._post_letters(letters[half:])
        if len(results) != len(letters):
            raise RelayUnavailable("the relay's response does not have one result for each letter")
        return results


def _api_version(status: int, body: bytes) -> int | None:
    """Return the version in an answer to `GET /version`, or None. A proxy may answer with a page of its own."""
    try:
        found = decode_response(status, body, _EMPTY).get("relay_api_version")
    except (RelayRefused, RelayUnavailable):
        return None
    return found if isinstance(found, int) else None


def _requests(letters: Sequence[Letter]) -> Iterator[list[Letter]]:
    """Split letters into lists that each fit into one request."""
    part: list[Letter] = []
    size = 0
    for letter in letters:
        if len(part) == MAX_LETTERS or size + len(letter.body) > LETTERS_BYTES:
            yield part
            part, size = [], 0
        part.append(letter)
        size += len(letter.body)
    if part:
        yield part


def _room(room: str) -> str:
    """Return the path of a room. Refuse an invalid id, because it could lead to another path."""
    if not ROOM.fullmatch(room):
        raise RelayRefused("room_not_found", "this is not a valid room id")
    return f"/relay/rooms/{room}"


def _inbox(inbox: str) -> str:
    if not INBOX.fullmatch(inbox):
        raise RelayRefused("not_found", "this is not a valid inbox id")
    return f"/relay/inboxes/{inbox}"
