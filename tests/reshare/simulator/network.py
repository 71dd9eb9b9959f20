"""A relay that notifies vertices as the real one does, and that can delay, repeat and reorder messages."""

from collections import defaultdict
from dataclasses import dataclass, field

from django.conf import settings

from relay.client import Exchanged, News, RelayUnavailable
from tests.life import MemoryRelay


@dataclass
class Traffic:
    """Everything that the relay has stored besides its rooms. All names are those of vertices."""

    members: dict = field(default_factory=lambda: defaultdict(dict))  # by room, each party's vertex
    news: dict = field(default_factory=lambda: defaultdict(list))
    letters: dict = field(default_factory=lambda: defaultdict(list))  # by receiver
    delivered: dict = field(default_factory=lambda: defaultdict(list))  # the letters that could be repeated
    deaf: set = field(default_factory=set)  # messages to these are delayed
    mute: set = field(default_factory=set)  # messages from these are delayed
    unposted: dict = field(default_factory=lambda: defaultdict(list))  # (room, message) or (None, letter), by sender
    repeated: set = field(default_factory=set)  # each (room, party) whose next read starts at the beginning
    reversed: set = field(default_factory=set)  # these read each response backwards


class Network(MemoryRelay):
    """The relay of a simulation. It never waits, because only one vertex runs at a time.

    `on_post` and `on_read` get the body of each message that the current vertex posts or reads.
    """

    def __init__(self, letterboxes, on_post, on_read):
        super().__init__()
        self.traffic, self._letterboxes, self._on_post, self._on_read = Traffic(), letterboxes, on_post, on_read

    def join(self, room, *, party, **terms):
        was_full = room in self.rooms and self.rooms[room].filled is not None
        joined = super().join(room, party=party, **terms | {"wait": 0, "until": 2**40})
        self.traffic.members[room][party] = settings.VERTEX_NAME
        if joined.full and not was_full:
            self._notify(party, News(event="full", room=room, filled=joined.filled, room_size=joined.room_size))
        return joined

    def exchange(self, room, *, party, after="", wait=0, want=1, messages=()):
        name, traffic = settings.VERTEX_NAME, self.traffic
        for message in messages:
            self._on_post(message.body)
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
        for message in answer.messages:
            self._on_read(message.body)
        return Exchanged(answer.messages[:: -1 if name in traffic.reversed else 1], answer.cursor, answer.refused)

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

    def post_letters(self, letters):
        for letter in (letter for letter in letters if letter.letterbox in self._letterboxes):
            if settings.VERTEX_NAME in self.traffic.mute:
                self.traffic.unposted[settings.VERTEX_NAME].append((None, letter))
            else:
                self._post(None, letter)
        return [None if letter.letterbox in self._letterboxes else "letterbox_not_found" for letter in letters]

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
            self.traffic.letters[self._letterboxes[message.letterbox]].append(message)
            return
        slots, place = self.rooms[room].slots, (message.session, message.round, message.sender, message.receiver)
        if place not in slots:
            slots[place] = message.body
            self._notify(message.sender, News(event="message", room=room), only=message.receiver)

    def _notify(self, sender, news, only=""):
        for party, name in self.traffic.members[news.room].items():
            if party != sender and only in ("", party) and news not in self.traffic.news[name]:
                self.traffic.news[name].append(news)
