"""Rooms, inboxes and letterboxes in Redis. Each operation is one Lua script, so it is atomic.

Only the messages of signatures are not in Redis: see `relay.signatures`.

A waiting request sleeps until a script publishes its name. It ends with a last read, so a lost wake costs time, never a
message. Sessions other than signatures keep their messages here, because they must survive restarts.
"""

import math
import secrets
from collections.abc import Sequence
from contextlib import ExitStack
from time import monotonic
from typing import Any, NamedTuple
from uuid import uuid4

import msgspec
from msgspec.structs import replace

from relay import settings as lives
from relay.errors import Refusal
from relay.scripts import Scripts, split_refusal
from relay.settings import Settings, full_life
from relay.signatures import SLOT_SIZE, Signatures
from relay.wakes import Waiter, Wakes
from relay.wire import (
    MAX_LETTER,
    MAX_NEWS,
    Error,
    Exchanged,
    ExchangeQuery,
    Inbox,
    InboxQuery,
    Join,
    Joined,
    Letter,
    Message,
    News,
    Parties,
    Refuse,
    RoomAnswer,
    RoomExchange,
)

UNWATCHED = 0.5  # seconds in which most exchanges end; only longer ones notice that their client has disconnected
LINGER = 0.4  # seconds for which a request waits for its other rooms after the first has an answer
_SLOT = msgspec.msgpack.Decoder(tuple[str, int, str, str])


class JoinHeaders(NamedTuple):
    """The seconds for which a joining party waits, and its `ROUND_TRIP_HEADER`."""

    seconds: int
    round_trip: int = 0


class Store:
    """The operations on rooms and inboxes. They raise Refusal, and RedisError if Redis fails."""

    def __init__(self, scripts: Scripts, settings: Settings, wakes: Wakes) -> None:
        self._scripts, self._settings, self._wakes = scripts, settings, wakes
        self.signatures = Signatures(settings, wakes)

    async def _run(self, script: str, api_key: str, *args: str | int | bytes) -> list[Any]:
        answer: list[Any]
        refused, *answer = await self._scripts.run(script, f"relay:used:{api_key}", *args)
        if refused:
            raise Refusal(refused.decode())
        return answer

    async def make(self, api_key: str, size: int, uuid: str | None = None) -> str:
        """Create a room and return its uuid. Do nothing if a room with this `uuid` and size exists already."""
        uuid = uuid or str(uuid4())
        await self._run("make", api_key, uuid, self._checked(size), self._settings.max_rooms)
        return uuid

    def _checked(self, room_size: int) -> int:
        """Return the size of a room to create. Refuse it if it is too large."""
        if room_size > self._settings.max_room_size:
            raise Refusal("bad_request_params", f"room_size may be at most {self._settings.max_room_size}")
        return room_size

    async def join_and_wait(
        self, api_key: str, uuid: str, join: Join, headers: JoinHeaders, wait: int, waiter: Waiter
    ) -> Joined:
        """Join a room. Return when the room is full or a party has refused, or after `wait` ms.

        If the room is full by then, post the request's messages, and return those of the other parties."""
        deadline = monotonic() + wait / 1000
        joined = await self._join_until(deadline, api_key, uuid, join, headers, waiter)
        if not (joined.full and join.messages) or waiter.disconnected:
            return joined
        left = max(0, int(1000 * (deadline - monotonic())))
        query = ExchangeQuery(party=join.party, wait=left, want=joined.room_size - 1 or 1)
        return replace(joined, exchanged=await self.exchange(api_key, uuid, query, join.messages, waiter))

    async def _join_until(
        self, deadline: float, api_key: str, uuid: str, join: Join, headers: JoinHeaders, waiter: Waiter
    ) -> Joined:
        with self._wakes.waiting(api_key, f"join:{uuid}", waiter):
            while True:
                waiter.reset()
                last = monotonic() >= deadline or waiter.disconnected or self._wakes.ending
                joined = await self.join(api_key, uuid, join, headers, waits=not last)
                if last or joined.full or joined.refused:
                    return joined
                await waiter.sleep(deadline - monotonic())
                if waiter.joined:
                    return waiter.joined

    async def join(self, api_key: str, uuid: str, join: Join, headers: JoinHeaders, *, waits: bool = False) -> Joined:
        """Join a room, or join it again.

        Set `waits` if this request waits until the room is full. The party's inbox then gets no news about that.
        """
        changes = self._wakes.changes
        size, joined, filled, refused, *state = await self._run(
            "join",
            api_key,
            uuid,
            join.party,
            join.inbox,
            join.kind,
            headers.seconds,
            join.min_size,
            join.max_size,
            lives.LONGEST_WAIT,
            full_life(join.kind),
            join.group,
            self.signatures.process,
            int(waits),
            self._checked(join.room_size),
            self._settings.max_rooms,
            headers.round_trip,
        )
        err_type, refused_by = split_refusal(refused)
        answer = Joined(
            full=bool(filled),
            room_size=int(size),
            joined=joined,
            refused=err_type,
            refused_by=refused_by,
            filled=int(filled) if filled else None,
        )
        if state:
            self.signatures.update(uuid, changes, *state)
        if filled:
            self._wakes.wake(f"join:{uuid}", answer)
        return answer

    async def exchange(
        self, api_key: str, uuid: str, query: ExchangeQuery, messages: Sequence[Message], waiter: Waiter
    ) -> Exchanged:
        """Store `messages`, then return at least `query.want` messages of other parties.

        Return fewer if `query.wait` ms are over or a party has refused."""
        deadline = monotonic() + query.wait / 1000
        with self._wakes.waiting(api_key, f"room:{uuid}:{query.party}", waiter):
            while True:
                waiter.reset()
                last = monotonic() >= deadline or waiter.disconnected or self._wakes.ending
                answer = await self._exchange(api_key, uuid, query, 0 if last else query.want, messages)
                if last or answer.messages or answer.refused:
                    return answer
                messages = ()
                await waiter.sleep(deadline - monotonic(), unwatched=UNWATCHED)

    async def exchange_all(
        self, api_key: str, asked: list[RoomExchange], wait: int, waiter: Waiter
    ) -> list[RoomAnswer]:
        """Exchange messages in several rooms. Return when all rooms have an answer, or `LINGER` after the first has.

        No room waits longer than `wait` ms. Posted messages are removed from `asked`, to free their memory.
        """
        answers, end, space = [RoomAnswer()] * len(asked), math.inf, self._settings.max_answer
        names = [f"room:{each.room}:{each.query.party}" for each in asked]
        deadlines = {index: monotonic() + min(wait, each.query.wait) / 1000 for index, each in enumerate(asked)}
        with ExitStack() as stack:
            for name in names:
                stack.enter_context(self._wakes.waiting(api_key, name, waiter))
            waiter.signals = set(names)
            while True:
                waiter.reset()
                woken, waiter.signals = waiter.signals, set()
                for index, deadline in list(deadlines.items()):
                    last = monotonic() >= deadline or waiter.disconnected or self._wakes.ending
                    if not last and names[index] not in woken:
                        continue
                    # Once the answer is full, only post: want more messages than a room can have.
                    want = self._settings.max_messages + 1 if space < 0 else 0 if last else asked[index].query.want
                    answer = await self._answer(api_key, asked[index], want)
                    asked[index] = replace(asked[index], messages=())
                    if answer is not None:
                        found = answer.exchanged.messages if answer.exchanged else ()
                        space -= sum(SLOT_SIZE + len(each.body) for each in found)
                        if space >= 0 or answer.error or end == math.inf:
                            answers[index] = answer
                        end = min(end, monotonic() + LINGER)
                        del deadlines[index]
                if not deadlines or space < 0 or monotonic() >= end:
                    return answers
                await waiter.sleep(min(end, *deadlines.values()) - monotonic(), unwatched=UNWATCHED)

    async def _answer(self, api_key: str, asked: RoomExchange, want: int) -> RoomAnswer | None:
        """Post to one room of a request, and return the room's answer. Return None if the room must still wait."""
        try:
            found = await self._exchange(api_key, asked.room, asked.query, want, asked.messages)
        except Refusal as refusal:
            return RoomAnswer(None, refusal.status, Error(refusal.message, refusal.err_type))
        return RoomAnswer(found) if found.messages or found.refused or not want else None

    async def _exchange(
        self, api_key: str, uuid: str, query: ExchangeQuery, want: int, messages: Sequence[Message]
    ) -> Exchanged:
        # When a wait is over, read the state of a signature's room again, because a signal may have been lost.
        room = self.signatures.find(uuid, api_key, query.party) if want or not query.wait else None
        if room:
            return self.signatures.exchange(uuid, room, api_key, query, want, messages)
        limits, changes = self._settings, self._wakes.changes
        posted: list[str | bytes] = []
        for message in messages:
            slot = msgspec.msgpack.encode((message.session, message.round, message.sender, message.receiver))
            posted += (slot, message.receiver, message.body)
        epoch, *answer = await self._run(
            "exchange",
            api_key,
            uuid,
            query.party,
            *_split(query.after),
            want,
            _new_epoch(),
            limits.max_messages,
            limits.max_room_bytes,
            limits.max_bytes,
            limits.max_answer,
            self.signatures.process,
            math.ceil(query.wait / 1000),
            next((version for each in messages if (version := each.hello_version) is not None), ""),
            *posted,
        )
        if not epoch:  # the room is for a signature, and `answer` is its state
            room = self.signatures.update(uuid, changes, *answer)
            return self.signatures.exchange(uuid, room, api_key, query, want, messages)
        position, refused, *found = answer
        slots = map(_SLOT.decode, found[::2])
        err_type, refused_by = split_refusal(refused)
        return Exchanged(
            messages=tuple(Message(*slot, body) for slot, body in zip(slots, found[1::2], strict=True)),
            cursor=f"{epoch.decode()}:{position.decode()}",
            refused=err_type,
            refused_by=refused_by,
        )

    async def refuse(self, api_key: str, uuid: str, refuse: Refuse, *, named: bool) -> None:
        """Store a refusal, and report it to the room's parties. If `named`, they also learn its party."""
        size, limit = self._checked(refuse.room_size), self._settings.max_rooms
        await self._run("refuse", api_key, uuid, refuse.party, refuse.err_type, refuse.group, size, limit, int(named))
        self._wakes.changes += 1  # the signal that Redis sends may arrive after the next exchange

    async def done(self, api_key: str, uuid: str, party: str) -> None:
        [ended] = await self._run("done", api_key, uuid, party, lives.USED_LIFE)
        if ended:
            self.signatures.forget(uuid)

    async def parties(self, api_key: str, uuid: str, party: str) -> Parties:
        """Return the room's parties, if the API key acts for `party` in it. This works after the room has ended too."""
        size, *flat = await self._run("parties", api_key, uuid, party)
        found = list(zip(flat[::3], flat[1::3], flat[2::3], strict=True))
        joined = {each.decode(): int(at) for each, at, _ in found}
        return Parties(int(size), joined, {each.decode(): int(trip) for each, _, trip in found if trip})

    async def put_letterboxes(self, api_key: str, inbox: str, letterboxes: Sequence[str]) -> None:
        """Replace the inbox's letterboxes. The letters of those that it drops are deleted."""
        await self._run("register", api_key, inbox, self._settings.max_rooms, " ".join(sorted(set(letterboxes))))

    async def registered(self, api_key: str, letterboxes: Sequence[str]) -> list[str]:
        """Return those of these letterboxes that an inbox has registered."""
        return [each.decode() for each in await self._run("registered", api_key, *letterboxes)]

    async def post_letters(self, api_key: str, letters: Sequence[Letter]) -> list[str | None]:
        """Store letters. Return None for each that was stored, and an error type for each other."""
        limits = self._settings.max_bytes, min(MAX_LETTER, self._settings.max_message)
        posted: list[str | int | bytes] = []
        for letter in letters:
            posted += (letter.letterbox, letter.seconds, letter.body)
        return [refused.decode() or None for refused in await self._run("post", api_key, *limits, *posted)]

    async def inbox(self, api_key: str, inbox: str, query: InboxQuery, acknowledged: str, waiter: Waiter) -> Inbox:
        """Return the inbox's events after the cursor, and its letters. If there are none, wait up to `query.wait` ms.

        `acknowledged` is the value of `LETTERS_HEADER`. If it is empty, return no letters."""
        space = min(lives.ANSWER_LETTER_BYTES, self._settings.max_answer * 3 // 4)  # JSON has letters in base64
        deadline = monotonic() + query.wait / 1000
        with self._wakes.waiting(api_key, f"inbox:{inbox}", waiter):
            while True:
                waiter.reset()
                last = monotonic() >= deadline or waiter.disconnected or self._wakes.ending
                epoch, position, number, letters, *events = await self._run(
                    "inbox", api_key, inbox, *_split(query.after), _new_epoch(), MAX_NEWS, acknowledged, space
                )
                if last or events or letters:
                    news = [msgspec.json.decode(item, type=News) for item in events]
                    for letterbox, body in zip(letters[::2], letters[1::2], strict=True):
                        news.append(News(event="letter", letterbox=letterbox.decode(), letter=body))
                    return Inbox(
                        news=tuple(news),
                        cursor=f"{epoch.decode()}:{position.decode()}" + (f"/{number.decode()}" if number else ""),
                        epoch=epoch.decode(),
                    )
                await waiter.sleep(deadline - monotonic())


def _split(cursor: str) -> tuple[str, str]:
    epoch, _, position = cursor.partition(":")
    return epoch, position


def _new_epoch() -> str:
    return secrets.token_hex(8)
