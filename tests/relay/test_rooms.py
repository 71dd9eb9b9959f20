"""Tests of rooms: creating, joining, refusing and ending them, and the times after which they expire."""

import time
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import pytest
import redis

from relay.client import Joined, Relay, RelayRefused
from tests.relay.conftest import Party, identity, room_of

DAY = 86_400
NO_ROOM = "00000000-0d5e-4c7a-9b1f-6e8d7c5b4a39"
SLACK = 30  # tolerance in seconds for the time that a test takes


def refused(err_type: str) -> "pytest.RaisesExc[RelayRefused]":
    return pytest.raises(RelayRefused, match=f"^{err_type}:")


def expires_after(memory: redis.Redis, room: str, seconds: int) -> bool:
    """Return whether all data of the room expires after `seconds`."""
    left = [memory.ttl(key) for key in memory.scan_iter(f"relay:room:{room}*")]
    return bool(left) and all(seconds - SLACK < ttl <= seconds for ttl in left)


def test_room_is_full_after_the_last_party_joined(relay: Relay, alice: Party, bob: Party) -> None:
    room = relay.create_room(2)
    assert alice.join(room) == Joined(full=False, room_size=2, joined=1, refused=None, filled=None)
    full = bob.join(room)
    assert full == Joined(full=True, room_size=2, joined=2, refused=None, filled=full.filled)
    assert full.filled
    assert bob.join(room) == alice.join(room) == full, "joining again must change nothing"


def test_last_party_sees_the_full_room_in_its_answer_and_the_others_in_their_inbox(
    relay: Relay, alice: Party, bob: Party
) -> None:
    room = room_of(alice, size=2)
    full = bob.join(room)
    (news,) = relay.inbox(alice.inbox).news
    assert (news.room, news.event, news.filled, news.room_size) == (room, "full", full.filled, 2)
    assert relay.inbox(bob.inbox).news == ()


def test_numbers_of_full_rooms_increase_even_after_redis_was_flushed(relay: Relay, memory: redis.Redis) -> None:
    first, second, third = (relay.create_room(1) for _ in range(3))
    order = [Party(relay).join(room).filled for room in (second, first, third)]
    memory.flushdb()
    order.append(Party(relay).join(relay.create_room(1)).filled)
    assert order == sorted(set(order))


def test_parallel_joins_can_not_exceed_the_size_of_a_room(relay: Relay) -> None:
    room = relay.create_room(3)

    def join(party: Party) -> Joined | str:
        try:
            return party.join(room)
        except RelayRefused as error:
            return error.err_type

    with ThreadPoolExecutor(6) as pool:
        answers = list(pool.map(join, [Party(relay) for _ in range(6)]))
    joined = [answer for answer in answers if isinstance(answer, Joined)]
    assert sorted(answer.joined for answer in joined) == [1, 2, 3]
    assert [answer.joined for answer in joined if answer.full] == [3]
    assert answers.count("room_full") == 3


@pytest.mark.parametrize(
    ("parameters", "err_type"),
    [
        ({"kind": "keygen"}, "room_kind"),
        ({"min_size": 4}, "room_size"),
        ({"max_size": 2}, "room_size"),
        ({"kind": "Sign!"}, "bad_request_params"),
        ({"inbox": "short"}, "bad_request_params"),
    ],
)
def test_join_with_unsuitable_parameters_is_refused_and_takes_no_place(
    alice: Party, bob: Party, parameters: dict[str, object], err_type: str
) -> None:
    room = room_of(alice, size=3)
    with refused(err_type):
        bob.join(room, **parameters)
    assert bob.join(room).joined == 2


def test_party_can_not_join_again_with_another_inbox(alice: Party) -> None:
    room = room_of(alice, size=2)
    with refused("party_taken"):
        alice.join(room, inbox=identity())


@pytest.mark.parametrize("room", [NO_ROOM, NO_ROOM.upper(), "../inboxes/" + "0" * 64, ""])
def test_unknown_room_is_refused(relay: Relay, alice: Party, room: str) -> None:
    for call in (
        lambda: alice.join(room),
        lambda: relay.exchange(room, party=alice.id),
        lambda: relay.refuse(room, party=alice.id, err_type="too_late"),
        lambda: relay.done(room, party=alice.id),
    ):
        with refused("room_not_found"):
            call()


def test_room_ends_when_all_parties_are_done_and_can_not_be_used_again(
    relay: Relay, memory: redis.Redis, alice: Party, bob: Party
) -> None:
    room = room_of(alice, bob)
    relay.exchange(room, party=alice.id)
    relay.done(room, party=alice.id)
    relay.done(room, party=alice.id)
    assert relay.exchange(room, party=bob.id).messages == (), (
        "one party alone must not end the room, even with two calls"
    )
    relay.done(room, party=bob.id)
    assert list(memory.scan_iter(f"relay:room:{room}*")) == [f"relay:room:{room}".encode()]
    assert 0 < memory.ttl(f"relay:room:{room}") <= 600
    relay.done(room, party=bob.id)
    for call in (
        lambda: alice.join(room),
        lambda: relay.exchange(room, party=alice.id),
        lambda: relay.put_room(room, room_size=2),
    ):
        with refused("room_used"):
            call()


def test_party_that_has_not_joined_can_not_be_done(relay: Relay, alice: Party, bob: Party) -> None:
    room = room_of(alice, size=2)
    with refused("not_joined"):
        relay.done(room, party=bob.id)


def test_room_can_be_created_again_after_redis_was_flushed(
    relay: Relay, memory: redis.Redis, alice: Party, bob: Party
) -> None:
    room = room_of(alice, size=2)
    memory.flushdb()
    for _ in range(2):
        relay.put_room(room, room_size=2)
    with refused("room_size"):
        relay.put_room(room, room_size=3)
    assert [alice.join(room).joined, bob.join(room).joined] == [1, 2]


@pytest.mark.parametrize(
    ("kind", "seconds"),
    [("sign", 120), ("keygen", DAY), ("import", DAY), ("reshare", 30 * DAY), ("refresh", 30 * DAY)],
)
def test_full_room_expires_after_the_time_of_its_kind(
    memory: redis.Redis, alice: Party, bob: Party, kind: str, seconds: int
) -> None:
    assert expires_after(memory, room_of(alice, bob, kind=kind), seconds)


def test_room_that_is_not_full_expires_with_the_last_waiting_party(relay: Relay, memory: redis.Redis) -> None:
    room = relay.create_room(4)
    assert expires_after(memory, room, 600), "a room without parties must expire after ten minutes"
    for ahead, seconds in [(700, 700), (5000, 5000), (200, 5000)]:
        Party(relay).join(room, until=int(time.time()) + ahead)
        assert expires_after(memory, room, seconds), "the room must last until the latest deadline of its parties"


def test_party_can_not_keep_a_room_for_more_than_30_days(memory: redis.Redis, alice: Party) -> None:
    room = room_of(alice, size=2, until=int(time.time()) + 400 * DAY)
    assert expires_after(memory, room, 30 * DAY)


@pytest.mark.parametrize(
    ("kind", "full", "effective"),
    [("sign", False, True), ("sign", True, True), ("reshare", False, True), ("reshare", True, False)],
)
def test_refusal_is_effective_unless_a_reshare_room_is_full(
    relay: Relay, alice: Party, bob: Party, carol: Party, kind: str, full: bool, effective: bool
) -> None:
    room = relay.create_room(2)
    alice.join(room, kind=kind)
    if full:
        bob.join(room, kind=kind)
    relay.refuse(room, party=carol.id, err_type="policy_validation_failed")
    hint = "policy_validation_failed" if effective else None
    assert relay.exchange(room, party=alice.id).refused == hint
    refusals = [(news.room, news.err_type) for news in relay.inbox(alice.inbox).news if news.event == "refused"]
    assert refusals == ([(room, hint)] if effective else [])


def test_party_that_joins_a_refused_room_gets_the_reason_but_no_place(relay: Relay, alice: Party, bob: Party) -> None:
    room = relay.create_room(2)
    relay.refuse(room, party=alice.id, err_type="key_id_not_exists")
    relay.refuse(room, party=alice.id, err_type="a_second_hint")
    reason = {"refused": "key_id_not_exists", "refused_by": alice.id}
    assert bob.join(room) == Joined(full=False, room_size=2, joined=0, filled=None, **reason)
    with refused("not_joined"):
        relay.exchange(room, party=bob.id)


def test_refused_room_gives_its_reason_even_after_the_party_left(relay: Relay, alice: Party, bob: Party) -> None:
    room = room_of(alice, size=2)
    relay.refuse(room, party=alice.id, err_type="executor_result")
    relay.done(room, party=alice.id)
    assert bob.join(room).refused == "executor_result"


def test_stranger_who_knows_a_room_can_neither_join_a_signature_nor_end_it(
    relay: Relay, stranger: Relay, alice: Party, bob: Party
) -> None:
    room, mallory = relay.create_room(2), Party(stranger)
    stranger.refuse(room, party=mallory.id, err_type="before_all")
    assert alice.join(room, group="aa").refused is None
    for group in ("", "bb"):
        with refused("room_kind"):
            mallory.join(room, group=group)
        stranger.refuse(room, party=alice.id, err_type="not_possible", group=group)
    assert bob.join(room, group="aa").full
    stranger.refuse(room, party=alice.id, err_type="not_possible")
    assert relay.exchange(room, party=alice.id).refused is None
    stranger.refuse(room, party=mallory.id, err_type="not_possible", group="cc")
    assert "refused" not in [news.event for news in relay.inbox(alice.inbox).news]
    for call in (stranger.exchange, stranger.done):
        with refused("not_joined"):
            call(room, party=alice.id)
    relay.refuse(room, party=bob.id, err_type="executor_result", group="aa")
    assert relay.exchange(room, party=alice.id).refused == "executor_result"


def test_party_goes_on_with_a_new_api_key_after_it_has_joined_again(
    relay: Relay, stranger: Relay, alice: Party, bob: Party
) -> None:
    room = relay.create_room(2)
    alice.join(room)
    bob.join(room)
    assert Party(stranger, alice.id, alice.inbox).join(room).full
    stranger.exchange(room, party=alice.id)


def test_refusals_of_strangers_do_not_fill_the_memory(relay: Relay, memory: redis.Redis, alice: Party) -> None:
    room = relay.create_room(2)
    for number in range(50):
        relay.refuse(room, party=alice.id, err_type="x", group=f"{number:04x}")
    assert memory.hlen(f"relay:room:{room}") <= 4 + 2 * 8, "at most 8 refusals, each with its party"


def test_first_party_creates_the_room_if_it_states_the_size(relay: Relay, alice: Party, bob: Party) -> None:
    room = str(uuid4())
    assert alice.join(room, room_size=2).room_size == 2
    with refused("room_size"):
        bob.join(room, room_size=3)
    assert bob.join(room, room_size=2).full
    with refused("room_not_found"):
        alice.join(str(uuid4()))


def test_a_refusal_can_come_before_the_room_exists(relay: Relay, alice: Party, bob: Party) -> None:
    room = str(uuid4())
    relay.refuse(room, party=bob.id, err_type="policy_validation_failed", room_size=2)
    assert alice.join(room, room_size=2).refused == "policy_validation_failed"


def test_a_joining_party_can_not_create_a_room_that_is_too_large(relay: Relay) -> None:
    with pytest.raises(RelayRefused, match="room_size may be at most"):
        Party(relay).join(str(uuid4()), room_size=1000, max_size=1000)


def test_parties_learn_the_round_trips_that_they_have_measured(relay: Relay, alice: Party, bob: Party) -> None:
    room = room_of(alice, size=2)
    relay._transport._round_trips.append(0.24)
    try:
        bob.join(room)
    finally:
        relay._transport._round_trips.clear()
    assert relay.parties(room, party=alice.id).round_trips == {bob.id: 240}


def test_only_a_party_of_the_room_learns_who_has_joined_and_when(
    relay: Relay, stranger: Relay, memory: redis.Redis, alice: Party, bob: Party, carol: Party
) -> None:
    before = memory.time()[0]
    room = room_of(alice, bob, size=3)
    found = relay.parties(room, party=alice.id)
    assert (found.room_size, found.joined.keys()) == (3, {alice.id, bob.id})
    assert 1000 * before <= found.joined[alice.id] <= found.joined[bob.id] < 1000 * (memory.time()[0] + 1)
    for client, party in ((relay, carol), (stranger, alice)):
        with refused("not_joined"):
            client.parties(room, party=party.id)
    with refused("bad_request_params"):
        relay.parties(room, party="alice")
    with refused("room_not_found"):
        relay.parties(NO_ROOM, party=alice.id)
    for party in (alice, bob):
        party.join(room)
        relay.done(room, party=party.id)
    assert relay.parties(room, party=alice.id) == found, "neither a second join nor the room's end changes it"
