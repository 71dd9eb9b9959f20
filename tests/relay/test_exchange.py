"""Tests of the messages in a room: their delivery, their limits, and requests that wait for them."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import pytest
import redis

from relay.client import Exchanged, Relay, RelayUnavailable
from tests.relay.conftest import Party, room_of
from tests.relay.messages import LONG, SOON, bodies, message_from
from tests.relay.test_rooms import refused


@pytest.fixture(params=["sign", "keygen"])
def kind(request: pytest.FixtureRequest) -> str:
    """The kind of session in the room. The relay keeps messages of `sign` in memory, and those of `keygen` in Redis."""
    return str(request.param)


@pytest.fixture
def room(alice: Party, bob: Party, carol: Party, kind: str) -> str:
    return room_of(alice, bob, carol, kind=kind)


def test_party_gets_broadcasts_and_messages_to_it_but_not_its_own(
    relay: Relay, room: str, alice: Party, bob: Party, carol: Party
) -> None:
    sent = [
        message_from(alice, None, b"all"),
        message_from(alice, bob, b"to bob"),
        message_from(alice, carol, b"to carol"),
    ]
    assert relay.exchange(room, party=alice.id, messages=sent).messages == ()
    assert relay.exchange(room, party=bob.id).messages == (sent[0], sent[1])
    assert relay.exchange(room, party=carol.id).messages == (sent[0], sent[2])


def test_cursor_continues_after_the_last_message(relay: Relay, room: str, alice: Party, bob: Party) -> None:
    relay.exchange(
        room, party=alice.id, messages=[message_from(alice, None, b"1", 1), message_from(alice, None, b"2", 2)]
    )
    first = relay.exchange(room, party=bob.id)
    assert bodies(first) == [b"1", b"2"]
    nothing = relay.exchange(room, party=bob.id, after=first.cursor)
    assert nothing.messages == ()
    relay.exchange(room, party=alice.id, messages=[message_from(alice, None, b"3", 3)])
    for cursor, expected in [(first.cursor, [b"3"]), (nothing.cursor, [b"3"]), ("", [b"1", b"2", b"3"])]:
        assert bodies(relay.exchange(room, party=bob.id, after=cursor)) == expected


def test_repeated_message_is_accepted_but_stored_once(relay: Relay, room: str, alice: Party, bob: Party) -> None:
    message = message_from(alice, bob, b"once")
    for batch in ([message], [message], [message, message]):
        relay.exchange(room, party=alice.id, messages=batch)
    assert bodies(relay.exchange(room, party=bob.id)) == [b"once"]


@pytest.mark.parametrize("earlier", ["stored before", "in the same batch"])
def test_second_body_for_a_slot_is_refused_with_its_whole_batch(
    relay: Relay, room: str, alice: Party, bob: Party, earlier: str
) -> None:
    first, other = message_from(alice, bob, b"first"), message_from(alice, bob, b"other")
    before, batch = ([first], [other]) if earlier == "stored before" else ([], [first, other])
    relay.exchange(room, party=alice.id, messages=before)
    with refused("slot_taken"):
        relay.exchange(room, party=alice.id, messages=[message_from(alice, bob, b"good", 7), *batch])
    assert bodies(relay.exchange(room, party=bob.id)) == [message.body for message in before]


def test_slot_depends_on_session_round_and_receiver(
    relay: Relay, room: str, alice: Party, bob: Party, carol: Party
) -> None:
    sent = [
        message_from(alice, bob, b"1"),
        message_from(alice, bob, b"2", round=2),
        message_from(alice, bob, b"3", session="t"),
        message_from(alice, None, b"4"),
        message_from(alice, carol, b"5"),
    ]
    relay.exchange(room, party=alice.id, messages=sent)
    assert bodies(relay.exchange(room, party=bob.id)) == [b"1", b"2", b"3", b"4"]


def test_message_with_another_sender_is_refused(
    relay: Relay, room: str, alice: Party, bob: Party, carol: Party
) -> None:
    with refused("bad_request_params"):
        relay.exchange(room, party=alice.id, messages=[message_from(bob, carol, b"forged")])
    assert relay.exchange(room, party=carol.id).messages == ()


def test_party_that_has_not_joined_can_not_exchange_messages(relay: Relay, room: str, alice: Party) -> None:
    stranger = Party(relay)
    relay.exchange(room, party=alice.id, messages=[message_from(alice, None, b"ours")])
    with refused("not_joined"):
        relay.exchange(room, party=stranger.id, messages=[message_from(stranger, None, b"mine")])


@pytest.mark.parametrize("private", [True, False])
def test_waiting_request_is_answered_when_a_message_arrives(
    relay: Relay, room: str, alice: Party, bob: Party, pool: ThreadPoolExecutor, private: bool
) -> None:
    waiting = pool.submit(relay.exchange, room, party=bob.id, wait=LONG)
    relay.exchange(room, party=alice.id, messages=[message_from(alice, bob if private else None, b"wake")])
    assert bodies(waiting.result(timeout=SOON)) == [b"wake"]


def test_wait_without_a_message_ends_after_its_time(relay: Relay, room: str, bob: Party) -> None:
    answer = relay.exchange(room, party=bob.id, wait=150)
    assert answer.messages == ()


def test_request_can_wait_for_two_messages(
    relay: Relay, room: str, alice: Party, bob: Party, carol: Party, pool: ThreadPoolExecutor
) -> None:
    waiting = pool.submit(relay.exchange, room, party=bob.id, wait=LONG, want=2)
    relay.exchange(room, party=alice.id, messages=[message_from(alice, bob, b"one")])
    relay.exchange(room, party=carol.id, messages=[message_from(carol, bob, b"two")])
    assert bodies(waiting.result(timeout=SOON)) == [b"one", b"two"]


def test_request_for_two_messages_returns_one_after_its_time(relay: Relay, room: str, alice: Party, bob: Party) -> None:
    relay.exchange(room, party=alice.id, messages=[message_from(alice, bob, b"one")])
    assert bodies(relay.exchange(room, party=bob.id, wait=150, want=2)) == [b"one"]


def test_waiting_request_is_answered_when_a_party_refuses_a_signature(
    relay: Relay, alice: Party, bob: Party, pool: ThreadPoolExecutor
) -> None:
    room = room_of(alice, bob)
    waiting = pool.submit(relay.exchange, room, party=bob.id, wait=LONG)
    relay.refuse(room, party=alice.id, err_type="policy_validation_failed")
    answer = waiting.result(timeout=SOON)
    assert (answer.refused, answer.messages) == ("policy_validation_failed", ())


def test_refusal_is_returned_with_the_messages_that_are_there(relay: Relay, alice: Party, bob: Party) -> None:
    room = room_of(alice, bob)
    relay.exchange(room, party=alice.id, messages=[message_from(alice, bob, b"one")])
    relay.refuse(room, party=alice.id, err_type="policy_validation_failed")
    answer = relay.exchange(room, party=bob.id, wait=LONG, want=2)
    assert (bodies(answer), answer.refused) == ([b"one"], "policy_validation_failed")


def test_no_message_is_lost_with_a_broken_subscription(
    relay: Relay, memory: redis.Redis, room: str, alice: Party, bob: Party, pool: ThreadPoolExecutor
) -> None:
    waiting = pool.submit(relay.exchange, room, party=bob.id, wait=LONG)
    memory.execute_command("CLIENT", "KILL", "TYPE", "pubsub")
    relay.exchange(room, party=alice.id, messages=[message_from(alice, bob, b"kept")])
    assert bodies(waiting.result(timeout=60)) == [b"kept"]


def test_old_cursor_starts_from_the_beginning_after_redis_was_flushed(
    relay: Relay, memory: redis.Redis, alice: Party, bob: Party
) -> None:
    room = room_of(alice, bob, kind="keygen")
    relay.exchange(room, party=alice.id, messages=[message_from(alice, bob, b"before")])
    old = relay.exchange(room, party=bob.id).cursor
    memory.flushdb()
    with refused("room_not_found"):
        relay.exchange(room, party=bob.id, after=old, wait=100)
    relay.put_room(room, room_size=2)
    alice.join(room, kind="keygen")
    bob.join(room, kind="keygen")
    relay.exchange(room, party=alice.id, messages=[message_from(alice, bob, b"before")])
    # Use a cursor that is an hour ahead, as if the relay's clock had been set back.
    epoch, position = old.split(":")
    milliseconds, _, number = position.partition("-")
    ahead = f"{epoch}:{int(milliseconds) + 3_600_000}-{number}"
    assert bodies(relay.exchange(room, party=bob.id, after=ahead)) == [b"before"]


def test_two_parties_exchange_40_kilobytes(
    relay: Relay, room: str, alice: Party, bob: Party, pool: ThreadPoolExecutor
) -> None:
    sent = {alice.id: bytes(range(256)) * 160, bob.id: bytes(reversed(range(256))) * 160}

    def swap(me: Party, other: Party) -> Exchanged:
        return relay.exchange(room, party=me.id, wait=LONG, messages=[message_from(me, other, sent[me.id])])

    alices_answer, bobs_answer = pool.map(swap, (alice, bob), (bob, alice))
    assert (bodies(alices_answer), bodies(bobs_answer)) == ([sent[bob.id]], [sent[alice.id]])


def test_messages_expire_together_with_their_room(relay: Relay, memory: redis.Redis, alice: Party, bob: Party) -> None:
    room = room_of(alice, bob, kind="keygen")
    relay.exchange(room, party=alice.id, messages=[message_from(alice, None, b"x")])
    expiry = {key: memory.expiretime(key) for key in memory.scan_iter(f"relay:room:{room}*")}
    assert {key.decode().rpartition(":")[2] for key in expiry} == {room, "parties", "log", "bodies"}
    assert set(expiry.values()) == {memory.expiretime(f"relay:room:{room}")}


@pytest.mark.parametrize(
    ("sizes", "err_type"),
    [
        ([1000], None),
        ([1001], "too_large"),
        ([900, 900, 900], None),
        ([1000, 1000, 1000], "too_large"),  # each message is short enough, but the whole request is too long
        ([1] * 5, None),
        ([1] * 6, "room_limit"),
    ],
)
def test_limits_of_a_batch_are_enforced(tight: Relay, kind: str, sizes: list[int], err_type: str | None) -> None:
    party = Party(tight)
    room = room_of(party, size=2, kind=kind)
    batch = [message_from(party, None, b"x" * size, round=i) for i, size in enumerate(sizes)]
    with refused(err_type) if err_type else nullcontext():
        tight.exchange(room, party=party.id, messages=batch)


def test_bytes_of_a_room_are_limited_and_repeated_messages_do_not_count(tight: Relay, kind: str) -> None:
    party = Party(tight)
    room = room_of(party, size=2, kind=kind)
    batches = [[message_from(party, None, b"x" * 1000, round=i)] for i in range(5)]
    for batch in [*batches[:3], *batches[:3]]:
        tight.exchange(room, party=party.id, messages=batch)
    with refused("room_limit"):
        for batch in batches[3:]:
            tight.exchange(room, party=party.id, messages=batch)


def test_long_answer_is_divided(tight: Relay, kind: str) -> None:
    sender, receiver = Party(tight), Party(tight)
    room = room_of(sender, receiver, kind=kind)
    sent = [message_from(sender, None, bytes([i]) * 700, round=i) for i in range(4)]
    for message in sent:
        tight.exchange(room, party=sender.id, messages=[message])
    parts, cursor = [], ""
    for _ in range(3):
        answer = tight.exchange(room, party=receiver.id, after=cursor)
        parts.append(answer.messages)
        cursor = answer.cursor
    assert parts == [tuple(sent[:2]), tuple(sent[2:]), ()]


def test_number_of_rooms_of_an_api_key_is_limited(tight: Relay, other_tight: Relay, memory: redis.Redis) -> None:
    rooms = [tight.create_room(2) for _ in range(3)]
    with pytest.raises(RelayUnavailable, match="RELAY_MAX_ROOMS"):
        tight.create_room(2)
    other_tight.create_room(2)
    [used] = [key for key in memory.scan_iter("relay:used:*") if memory.type(key) == b"zset" and memory.zcard(key) == 3]
    memory.delete(f"relay:room:{rooms[0]}")
    memory.zadd(used, {room: time.time() - 1 for room in rooms})  # two rooms still exist, so one more is allowed
    tight.create_room(2)
    with pytest.raises(RelayUnavailable, match="RELAY_MAX_ROOMS"):
        tight.create_room(2)
    with refused("bad_request_params"):
        tight.create_room(5)


def test_bytes_of_an_api_key_are_limited_until_its_rooms_end(tight: Relay, other_tight: Relay, kind: str) -> None:
    def fill(relay: Relay) -> tuple[str, Party]:
        room, party = relay.create_room(1), Party(relay)
        party.join(room, kind=kind)
        for number in range(3):
            relay.exchange(room, party=party.id, messages=[message_from(party, None, b"x" * 1000, round=number)])
        return room, party

    room, party = fill(tight)
    with pytest.raises(RelayUnavailable, match="RELAY_MAX_BYTES"):
        fill(tight)
    fill(other_tight)
    tight.done(room, party=party.id)
    fill(tight)
