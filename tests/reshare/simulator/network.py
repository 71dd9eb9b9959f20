"""A relay that notifies vertices as the real one does, and that can fail, and delay, drop or repeat messages."""

from collections import defaultdict
from dataclasses import dataclass, field
from uuid import uuid4

import msgspec
from django.conf import settings

from relay.client import Exchanged, Message, News, RelayRefused, RelayUnavailable
from tests.life import MemoryRelay
from tests.reshare.simulator.evidence import is_unsolicited_loss


@dataclass
class Traffic:
    """Everything that the relay has stored besides its rooms. All names are those of vertices."""

    letterboxes: dict = field(default_factory=dict)  # the receiver of each
    members: dict = field(default_factory=lambda: defaultdict(dict))  # by room, each party's vertex
    news: dict = field(default_factory=lambda: defaultdict(list))
    letters: dict = field(default_factory=lambda: defaultdict(list))  # by receiver
    delivered: dict = field(default_factory=lambda: defaultdict(list))  # the letters that could be repeated
    deaf: set = field(default_factory=set)  # messages to these are delayed
    mute: set = field(default_factory=set)  # messages from these are delayed
    cut: set = field(default_factory=set)  # the relay fails for these
    has_lost_rooms: bool = False
    drops_reports: bool = False  # no unsolicited report of a lost share arrives, in a room, a letter or a file
    unposted: dict = field(default_factory=lambda: defaultdict(list))  # (room, message) or (None, letter), by sender
    repeated: set = field(default_factory=set)  # each (room, party) whose next read starts at the beginning
    reversed: set = field(default_factory=set)  # these read each response backwards

    @property
    def is_faulty(self):
        return bool(self.cut) or self.has_lost_rooms


class Network(MemoryRelay):
    """The relay of a simulation. It never waits, because only one vertex runs at a time.

    `on_post` gets the room and the body of each posted message, and `on_read` each body that the current vertex reads.
    """

    def __init__(self, on_post, on_read):
        super().__init__()
        self.traffic, self._on_post, self._on_read = Traffic(), on_post, on_read

    def join(self, room, *, party, **terms):
        was_full = room in self.rooms and self.rooms[room].filled is not None
        joined = super().join(room, party=party, **terms | {"wait": 0, "until": 2**40})
        self.traffic.members[room][party] = settings.VERTEX_NAME
        if joined.full and not was_full:
            self._notify(party, News(event="full", room=room, filled=joined.filled, room_size=joined.room_size))
        return joined

    def exchange(self, room, *, party, after="", wait=0, want=1, messages=()):
        name, traffic = settings.VERTEX_NAME, self.traffic
        if party not in self._room(room).joined:
            raise RelayRefused("not_joined", "you have not joined this room")
        for message in messages:
            self._on_post(room, message.body)
            if name in traffic.mute:
                traffic.unposted[name].append((room, message))
            else:
                self._post(room, message)
        if name in traffic.deaf:
            return Exchanged((), after, None)
        if (room, party) in traffic.repeated:
            traffic.repeated.remove((room, party))
            after = ""
        answer = super().exchange(room, party=party, after=after)
        arrived = tuple(message for message in answer.messages if self._arrives(message.body))
        for message in arrived:
            self._on_read(message.body)
        return Exchanged(arrived[:: -1 if name in traffic.reversed else 1], answer.cursor, answer.refused)

    def join_as_thief(self, room, party):
        """Join a room with the relay's key. No vertex's outage or delay affects the thief."""
        found = self.rooms[room]
        if found.filled is None:
            found.joined.append(party)
            found.joined_at[party] = 0
            if len(found.joined) == found.size:
                found.filled = self._order = self._order + 1
                self._notify(party, News(event="full", room=room, filled=found.filled, room_size=found.size))

    def post_as_thief(self, room, messages):
        for message in messages:
            self._on_post(room, message.body)
            self._post(room, message)

    def messages_in(self, room):
        return [Message(*place, body) for place, body in self.rooms[room].slots.items()]

    def refuse(self, room, *, party, err_type, **terms):
        super().refuse(room, party=party, err_type=err_type, **terms)
        if self.rooms[room].refused:
            self._notify(party, News(event="refused", room=room, err_type=err_type, refused_by=party))

    def parties(self, room, *, party):
        if settings.VERTEX_NAME in self.traffic.deaf:
            raise RelayUnavailable("its response is delayed")
        return super().parties(room, party=party)

    def put_letterboxes(self, inbox, letterboxes):
        """Do nothing, because the letterboxes are known from the start."""

    def create_room(self, room_size):
        """Create a room for a user, who can reach the relay even if a vertex can't."""
        name = str(uuid4())
        super()._room(name, make=room_size)
        return name

    def _room(self, room, make=None):
        self._check_reachable()
        return super()._room(room, make)

    def _check_reachable(self):
        if settings.VERTEX_NAME in self.traffic.cut:
            raise RelayUnavailable("the relay doesn't respond")

    def post_letters(self, letters):
        self._check_reachable()
        letterboxes = self.traffic.letterboxes
        for letter in (letter for letter in letters if letter.letterbox in letterboxes):
            if settings.VERTEX_NAME in self.traffic.mute:
                self.traffic.unposted[settings.VERTEX_NAME].append((None, letter))
            else:
                self._post(None, letter)
        return [None if letter.letterbox in letterboxes else "letterbox_not_found" for letter in letters]

    def carry(self, content):
        """Return what arrives of a letter's content, or of the entries or receipts in a file."""
        if isinstance(content, msgspec.Struct):
            fields = {name: self.carry(getattr(content, name)) for name in content.__struct_fields__}
            return msgspec.structs.replace(content, **fields)
        if isinstance(content, list):
            return [self.carry(item) for item in content if not isinstance(item, bytes) or self._arrives(item)]
        return content

    def _arrives(self, body):
        return not (self.traffic.drops_reports and is_unsolicited_loss(body))

    def lose_rooms(self):
        """Forget all rooms and all that waits for delivery, as a relay does that restarts without its data."""
        self.traffic.has_lost_rooms = True
        for stored in (self.rooms, self.traffic.members, self.traffic.news, self.traffic.letters):
            stored.clear()

    def release(self, name, *, backwards):
        """Deliver the delayed messages from and to a vertex."""
        self.traffic.deaf.discard(name)
        self.traffic.mute.discard(name)
        for room, message in self.traffic.unposted.pop(name, [])[:: -1 if backwards else 1]:
            self._post(room, message)

    def repeat(self, name):
        """Deliver all messages of a vertex's rooms and its last letters again."""
        for room, members in self.traffic.members.items():
            for party in (party for party, vertex in members.items() if vertex == name):
                self.traffic.repeated.add((room, party))
                self.traffic.news[name].append(News(event="message", room=room))
        self.traffic.letters[name] += self.traffic.delivered.pop(name, [])[-10:]

    def _post(self, room, message):
        if room is None:
            if receiver := self.traffic.letterboxes.get(message.letterbox):  # a delayed letter can outlive it
                self.traffic.letters[receiver].append(message)
            return
        if room not in self.rooms:
            return
        slots, place = self.rooms[room].slots, (message.session, message.round, message.sender, message.receiver)
        if place not in slots:
            slots[place] = message.body
            self._notify(message.sender, News(event="message", room=room), only=message.receiver)

    def _notify(self, sender, news, only=""):
        for party, name in self.traffic.members[news.room].items():
            if party != sender and only in ("", party) and news not in self.traffic.news[name]:
                self.traffic.news[name].append(news)


def bodies_in(content):
    """Yield the signed messages in a letter's content, whichever fields have them."""
    if isinstance(content, bytes):
        yield content
    elif isinstance(content, msgspec.Struct | list):
        for item in content if isinstance(content, list) else msgspec.structs.astuple(content):
            yield from bodies_in(item)
