"""Types of all requests and answers. Client and server both validate them, because neither trusts the other."""

import re
from typing import Annotated, Literal

from msgspec import Meta, Struct

MAX_WAIT = 10_000  # milliseconds that one request may wait for messages or events
MAX_BATCH = 4096  # maximum number of messages in one exchange
MAX_ROOMS = 16  # maximum number of rooms in one request
MAX_NEWS = 500  # maximum number of events in one answer
MAX_JSON = 16 << 10  # maximum size of a JSON body in bytes
MAX_ROUND = (1 << 31) - 1
MAX_LETTERS = 128  # maximum number of letters in one request
MAX_LETTER = 2 << 20  # maximum size of a letter's body in bytes
MAX_LETTERBOXES = 1_000  # maximum number of letterboxes of one inbox
LETTER_LIFE = 600  # maximum seconds for which a letter is kept

PROTOCOL_SLOT = "protocol"  # the `session` of a protocol's messages; receipts and evidence have other names
FAILURE_SLOT = "failure"  # the `session` of a party's notice that it has failed; it ends the waits of the others
# The refusal that the relay itself makes, if the parties' hellos have different protocol versions.
RELEASES_DIFFER = "releases_differ_upgrade_all_parties"
# A header of `join` with the seconds for which the party waits. It is a duration, so that clocks need not agree.
SECONDS_HEADER = "Vertex-Seconds"
# A header of `join` with the milliseconds of the party's round trip to the relay, which `Parties` passes on.
ROUND_TRIP_HEADER, MAX_ROUND_TRIP = "Vertex-Round-Trip", 999
# A header of `refuse`, by which a vertex lets the relay pass `party` on.
NAMED_HEADER = "Vertex-Named"
# A header of a read of an inbox, without which it gets no letters: the number of the last letter received, or 0.
LETTERS_HEADER = "Vertex-Letters"
NOBODY = "0" * 64  # the `party` of a refusal whose call names no known key

ROOM = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
INBOX = re.compile(r"[0-9a-f]{16,128}")
Group = Annotated[str, Meta(pattern=r"\A[0-9a-f]{0,64}\Z")]
"""A secret of the parties of one key, or empty. Without it, nobody can join their room or end it with a refusal."""

Identity = Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]
ErrType = Annotated[str, Meta(pattern=r"\A[a-z_]{1,64}\Z")]
# The position up to which a client has read a room or an inbox. An empty cursor is the start. The part before
# the colon changes if Redis loses its data, so that clients read from the start again.
_POSITION = "[0-9a-f]{16}:[0-9]{1,18}-[0-9]{1,18}"
Cursor = Annotated[str, Meta(pattern=rf"\A({_POSITION})?\Z")]
# The cursor of an answer with letters ends with a slash and the value for `LETTERS_HEADER`.
LETTER_NUMBER = "[0-9]{1,15}"
InboxCursor = Annotated[str, Meta(pattern=rf"\A({_POSITION}(/{LETTER_NUMBER})?)?\Z")]
Letterbox = Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]
RoomUuid = Annotated[str, Meta(pattern=rf"\A{ROOM.pattern}\Z")]
Size = Annotated[int, Meta(ge=1, le=(1 << 15) - 1)]
Milliseconds = Annotated[int, Meta(ge=0, le=MAX_WAIT)]
RoundTrip = Annotated[int, Meta(ge=0, le=MAX_ROUND_TRIP)]


class Message(Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """One message in a room. An empty `receiver` means all parties.

    The relay refuses to replace the `body` of an earlier message."""

    session: Annotated[str, Meta(min_length=1, max_length=128)]
    round: Annotated[int, Meta(ge=0, le=MAX_ROUND)]
    sender: Identity
    receiver: Annotated[str, Meta(pattern=r"\A([0-9a-f]{64})?\Z")]
    body: bytes

    @property
    def hello_version(self) -> int | None:
        """The protocol version, if this is a hello: a party's first message, which begins with that number."""
        is_hello = self.round == 0 and self.session == PROTOCOL_SLOT and not self.receiver
        return self.body[0] if is_hello and self.body else None


Batch = Annotated[tuple[Message, ...], Meta(max_length=MAX_BATCH)]


class RoomSize(Struct, frozen=True, forbid_unknown_fields=True):
    room_size: Size


class Join(Struct, frozen=True, forbid_unknown_fields=True):
    """A party's request to join a room. The relay ignores `until` (Unix seconds) in favour of `SECONDS_HEADER`.

    The request is refused if the room's size is not between `min_size` and `max_size`. If there is no such room,
    `room_size` creates it. `messages` are posted once the room is full, but only if this request still waits then.
    """

    party: Identity
    inbox: Annotated[str, Meta(pattern=rf"\A{INBOX.pattern}\Z")]
    kind: Annotated[str, Meta(pattern=r"\A[a-z_]{1,32}\Z")]
    until: Annotated[int, Meta(ge=0, le=1 << 40)]
    min_size: Annotated[int, Meta(ge=0, le=1 << 16)]
    max_size: Annotated[int, Meta(ge=0, le=1 << 16)]
    group: Group = ""
    room_size: Annotated[int, Meta(ge=0, le=1 << 16)] = 0
    messages: Batch = ()


class JoinQuery(Struct, frozen=True, forbid_unknown_fields=True):
    wait: Milliseconds = 0


class Refuse(Struct, frozen=True, forbid_unknown_fields=True):
    party: Identity
    err_type: ErrType
    group: Group = ""
    room_size: Annotated[int, Meta(ge=0, le=1 << 16)] = 0


class Done(Struct, frozen=True, forbid_unknown_fields=True):
    party: Identity


class PartiesQuery(Struct, frozen=True, forbid_unknown_fields=True):
    party: Identity


class ExchangeQuery(Struct, frozen=True, forbid_unknown_fields=True):
    party: Identity
    after: Cursor = ""
    wait: Milliseconds = 0
    want: Annotated[int, Meta(ge=1, le=MAX_BATCH)] = 1


class RoomExchange(Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """One room's part of a request that exchanges messages in several rooms."""

    room: RoomUuid
    query: ExchangeQuery
    messages: Batch


RoomExchanges = Annotated[list[RoomExchange], Meta(min_length=1, max_length=MAX_ROOMS)]


class InboxQuery(Struct, frozen=True, forbid_unknown_fields=True):
    after: Cursor = ""
    wait: Milliseconds = 0


class Letter(Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """A letter to post. The relay deletes it after `seconds`, unless its recipient has acknowledged it before."""

    letterbox: Letterbox
    body: bytes
    seconds: Annotated[int, Meta(ge=1, le=LETTER_LIFE)]


Letters = Annotated[list[Letter], Meta(max_length=MAX_LETTERS)]


class Letterboxes(Struct, frozen=True, forbid_unknown_fields=True):
    letterboxes: Annotated[list[Letterbox], Meta(max_length=MAX_LETTERBOXES)]


class Room(Struct, frozen=True):
    room_uuid: RoomUuid


class Exchanged(Struct, frozen=True):
    """Messages newer than the cursor in the request. The next exchange continues after the new `cursor`."""

    messages: tuple[Message, ...]
    cursor: Cursor
    refused: ErrType | None
    refused_by: Identity | None = None


class Joined(Struct, frozen=True):
    """The state of a room after a party has joined.

    `filled` is None until all parties have joined. Then it is a number, which is higher for rooms that filled later.

    `refused` is the error type with which a party has refused to take part, or None. Nobody can join after a refusal.
    `refused_by` is that party, if the refusal names one.
    `exchanged` has the other parties' messages, if those of the request were posted.
    """

    full: bool
    room_size: Size
    joined: int
    refused: ErrType | None
    filled: Annotated[int, Meta(ge=0, le=1 << 62)] | None
    exchanged: Exchanged | None = None
    refused_by: Identity | None = None


class Parties(Struct, frozen=True):
    """The parties that have joined a room, each with the time at which it did: Unix milliseconds, or 0 if unknown.

    `round_trips` has the milliseconds to the relay and back of those parties that have stated them."""

    room_size: Size
    joined: Annotated[dict[Identity, Annotated[int, Meta(ge=0, le=1 << 62)]], Meta(max_length=MAX_BATCH)]
    round_trips: Annotated[dict[Identity, RoundTrip], Meta(max_length=MAX_BATCH)] = {}


class News(Struct, frozen=True, omit_defaults=True, kw_only=True):
    """An event in a `room`, or a `letter` in a `letterbox`. It is lost if Redis loses its data.

    The relay doesn't look into a letter, so it may be any bytes."""

    room: RoomUuid = ""
    event: Literal["full", "message", "refused", "letter"]
    filled: int | None = None
    room_size: Size | None = None
    err_type: ErrType | None = None
    refused_by: Identity | None = None
    letterbox: Letterbox = ""
    letter: bytes = b""

    def __post_init__(self) -> None:
        if not (self.letterbox if self.event == "letter" else self.room):
            raise ValueError("the news lacks its room or letterbox")


class Inbox(Struct, frozen=True):
    """Events from an inbox. `epoch` changes if Redis has lost its data. The inbox is then read from the start."""

    news: tuple[News, ...]
    cursor: InboxCursor
    epoch: str


class Error(Struct, frozen=True):
    err_msg: str
    err_type: ErrType


class RoomAnswer(Struct, frozen=True, array_like=True):
    """The answer to a RoomExchange. If it is empty, the messages are posted, and the client must ask again."""

    exchanged: Exchanged | None = None
    status: int = 200
    error: Error | None = None
