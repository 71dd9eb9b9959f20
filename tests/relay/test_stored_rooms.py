"""Tests of rooms that another release of the relay has left in Redis."""

import time
from uuid import uuid4

import msgspec
import pytest

from relay.client import Message, RelayRefused, RelayUnavailable
from tests.relay.conftest import Party, identity, room_of


def store_as_24741f1(memory, *parties, size=0, kind="reshare", messages=(), refused=None):
    """Write a room with the keys and fields that the relay of 24741f1 wrote, and return its id."""
    room, expires, size = str(uuid4()), int(time.time()) + 3600, size or len(parties)
    key = f"relay:room:{room}"
    memory.hset(key, mapping={"size": size, "expires": expires, "kind": kind})
    memory.zadd("relay:rooms", {room: expires})
    memory.hset(f"{key}:parties", mapping={party.id: party.inbox for party in parties})
    if size == len(parties):
        memory.hset(key, "filled", 1_700_000_000_000_000)
    if refused:
        memory.hset(key, "refused", refused)
    for each in messages:
        slot = msgspec.msgpack.encode((each.session, each.round, each.sender, each.receiver))
        memory.hset(f"{key}:bodies", slot, each.body)
        memory.xadd(f"{key}:log", {"slot": slot, "sender": each.sender, "receiver": each.receiver})
        memory.hincrby(key, "messages", 1)
        memory.hincrby(key, "bytes", len(slot) + len(each.body))
    for name in memory.keys(f"{key}*"):
        memory.expireat(name, expires)
    return room


def receipt(party, name, body=b"signed"):
    return Message(f"receipt/{name}", 0, party.id, "", body)


def restore(party, room, size=2, **other):
    """Do what vertices of every release do after `not_joined`."""
    party.relay.put_room(room, room_size=size)
    return party.join(room, kind="reshare", max_size=size, **other)


def refusal(call, *arguments, **named):
    with pytest.raises(RelayRefused) as caught:
        call(*arguments, **named)
    return caught.value.err_type


def test_votes_continue_in_a_room_of_the_first_release(memory, relay, alice, bob):
    stored, vote = receipt(alice, "stored"), receipt(alice, "vote")
    room = store_as_24741f1(memory, alice, bob, messages=[stored])
    for party in (alice, bob):
        assert refusal(relay.exchange, room, party=party.id) == "not_joined"
        assert restore(party, room).filled == 1_700_000_000_000_000
        assert [(news.room, news.event) for news in relay.inbox(party.inbox).news] == [(room, "message")]
    relay.exchange(room, party=alice.id, messages=[stored, vote])
    assert relay.exchange(room, party=bob.id).messages == (stored, vote)
    for party in (alice, bob):
        relay.done(room, party=party.id)
    assert refusal(restore, alice, room) == "room_used"


def test_room_of_the_first_release_can_still_fill(memory, relay, alice, bob):
    room = store_as_24741f1(memory, alice, size=2)
    assert bob.join(room, kind="reshare").full
    assert [news.event for news in relay.inbox(alice.inbox).news] == ["full"]


def test_refusal_in_a_room_of_the_first_release_stays(memory, alice, bob):
    room = store_as_24741f1(memory, alice, size=2, refused="key_id_not_exists")
    assert bob.join(room, kind="reshare").refused == "key_id_not_exists"


def test_only_the_inbox_gives_a_place_in_a_room_of_the_first_release(memory, stranger, alice, bob):
    room = store_as_24741f1(memory, alice, bob, messages=[receipt(bob, "stored")])
    assert refusal(restore, Party(stranger, id=alice.id), room) == "party_taken"
    assert refusal(restore, Party(stranger), room) == "room_full"
    for _ in ("before alice returns", "after it"):
        assert refusal(stranger.exchange, room, party=alice.id) == "not_joined"
        assert refusal(stranger.done, room, party=alice.id) == "not_joined"
        restore(alice, room)


def test_room_of_the_first_release_counts_for_the_api_keys_of_its_parties(memory, tight, other_tight):
    alice, bob = Party(tight), Party(other_tight)
    room = store_as_24741f1(memory, alice, bob, messages=[receipt(alice, "long", bytes(4800))])
    for party in (alice, bob, alice):
        restore(party, room)
    for party in (alice, bob):
        fresh = room_of(party, kind="reshare")
        party.relay.exchange(fresh, party=party.id, messages=[receipt(party, "fits", bytes(600))])
        more = {"party": party.id, "messages": [receipt(party, "more", bytes(600))]}
        if party is alice:
            with pytest.raises(RelayUnavailable, match="RELAY_MAX_BYTES"):
                tight.exchange(fresh, **more)
        else:
            other_tight.exchange(fresh, **more)
    tight.create_room(2)
    with pytest.raises(RelayUnavailable, match="RELAY_MAX_ROOMS"):
        tight.create_room(2)


def test_room_without_a_format_number_works_on(memory, relay, alice, bob):
    room, vote = room_of(alice, bob, kind="reshare"), receipt(alice, "vote")
    assert memory.hdel(f"relay:room:{room}", "format") == 1  # the other fields are those of 15820cbd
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
