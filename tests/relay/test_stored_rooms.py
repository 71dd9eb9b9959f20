"""Tests of rooms that another release of the relay has left in Redis."""

import pytest

from relay.client import Message, RelayUnavailable
from tests.relay.conftest import Party, identity, room_of


def receipt(party, name, body=b"signed"):
    return Message(f"receipt/{name}", 0, party.id, "", body)


def test_room_without_a_format_number_works_on(memory, relay, alice, bob):
    room, vote = room_of(alice, bob, kind="reshare"), receipt(alice, "vote")
    assert memory.hdel(f"relay:room:{room}", "format") == 1
    relay.exchange(room, party=alice.id, messages=[vote])
    assert relay.exchange(room, party=bob.id).messages == (vote,)


def test_room_of_a_newer_format_is_left_unchanged(memory, relay, monkeypatch):
    monkeypatch.setattr("relay.transport.REPEAT_FOR", 0)
    room = relay.create_room(2)
    memory.hset(f"relay:room:{room}", "format", 3)
    before = memory.hgetall(f"relay:room:{room}")
    with pytest.raises(RelayUnavailable, match="upgrade the relay"):
        Party(relay, id=identity()).join(room)
    assert memory.hgetall(f"relay:room:{room}") == before
