"""A peer with a letterbox at the vertex of the test's process."""

from collections.abc import Iterator
from dataclasses import dataclass
from uuid import uuid4

import pytest
from pytest_django import Settings

from peers.letters import refusals, sending
from peers.letters.envelope import Channel
from peers.models import Activity, Peer
from tests.peers.made import channel_between, new_keys, new_peer
from vertex import redis_commands

OWN = new_keys()
RELAY = "https://relay.example"


@dataclass(frozen=True)
class Sender:
    """A peer's row at this vertex, and the peer's own end of the channel."""

    peer: Peer
    way: Channel

    @classmethod
    def accepted(cls, name: str) -> "Sender":
        keys = new_keys()
        sender = cls(new_peer(name, keys), channel_between(keys, OWN))
        Peer.objects.filter(name=name).update(letterbox=sender.letterbox, letterbox_secret=sender.way.outbound_secret)
        return sender

    @property
    def letterbox(self) -> str:
        return self.way.outbound

    def refused(self) -> dict[str, int]:
        """Return the numbers of the peer's refused letters after a sweep."""
        refusals.store_refusals()
        return dict(Activity.objects.get(peer=self.peer).letters_refused)


@pytest.fixture
def beta(db: None, settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Iterator[Sender]:
    """The peer beta. The vertex has a new name, so that it finds nothing of other tests in Redis."""
    settings.VERTEX_NAME = name = uuid4().hex
    monkeypatch.setattr(sending, "own_keys", lambda: OWN)
    yield Sender.accepted("beta")
    if left := redis_commands.send(("KEYS", f"{name}:*"))[0]:
        redis_commands.send(("DEL", *left))
