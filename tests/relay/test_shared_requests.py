"""Tests of requests that exchange messages in several rooms."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any
from uuid import uuid4

import pytest

from relay.client import Exchanged, Message, Relay, RelayRefused
from relay.wire import MAX_ROOMS, ExchangeQuery, RoomExchange
from tests.relay.conftest import Party, room_of
from tests.relay.messages import LONG, SOON


def part(room: str, party: Party, body: bytes = b"", wait: int = 0) -> RoomExchange:
    messages = (Message("protocol", 1, party.id, "", body),) if body else ()
    return RoomExchange(room, ExchangeQuery(party.id, wait=wait), messages)


def shown(answers: list[Any]) -> list[Any]:
    """Return the bodies of each room's messages, or the type of its error, or None."""
    return [
        [message.body for message in each.messages] if isinstance(each, Exchanged) else each and each.err_type
        for each in answers
    ]


@pytest.fixture
def rooms(alice: Party, bob: Party) -> list[str]:
    return [room_of(alice, bob, kind="reshare") for _ in range(3)]


def test_silent_room_does_not_hold_up_the_others(
    relay: Relay, rooms: list[str], alice: Party, bob: Party, pool: ThreadPoolExecutor
) -> None:
    waiting = pool.submit(relay.exchange_all, [part(room, alice, room.encode(), LONG) for room in rooms])
    assert shown(relay.exchange_all([part(rooms[2], bob, wait=LONG)])) == [[rooms[2].encode()]]
    answers = relay.exchange_all([part(rooms[0], bob, b"0"), part(rooms[1], bob, b"1")])
    assert shown(answers) == [[room.encode()] for room in rooms[:2]]
    assert shown(waiting.result(timeout=SOON)) == [[b"0"], [b"1"], None]


def test_each_room_has_its_own_wait(relay: Relay, rooms: list[str], alice: Party) -> None:
    assert shown(relay.exchange_all([part(rooms[0], alice, wait=600), part(rooms[1], alice, wait=LONG)])) == [[], None]


def test_refusal_concerns_only_its_room(relay: Relay, rooms: list[str], alice: Party, bob: Party) -> None:
    relay.exchange_all([part(rooms[0], alice, b"first")])
    asked = [part(room, alice, b"second") for room in (rooms[0], str(uuid4()), rooms[1])]
    assert shown(relay.exchange_all(asked)) == ["slot_taken", "room_not_found", []]
    assert shown(relay.exchange_all([part(room, bob) for room in rooms])) == [[b"first"], [b"second"], []]


def test_other_api_key_can_t_act_for_a_party(stranger: Relay, rooms: list[str], alice: Party) -> None:
    assert shown(stranger.exchange_all([part(room, alice, b"x") for room in rooms])) == ["not_joined"] * 3


def test_rooms_that_don_t_fit_into_the_answer_are_left_for_the_next_request(
    relay: Relay, rooms: list[str], alice: Party, bob: Party
) -> None:
    for room in rooms:
        relay.exchange_all([part(room, alice, bytes(6 << 20))])
    assert [each is None for each in relay.exchange_all([part(room, bob) for room in rooms])] == [False, False, True]
    assert relay.exchange_all([part(rooms[2], bob)]) != [None]


def test_malformed_request_posts_nothing(relay: Relay, rooms: list[str], alice: Party, bob: Party) -> None:
    good = part(rooms[0], alice, b"x")
    forged = RoomExchange(rooms[1], good.query, part(rooms[1], bob, b"x").messages)
    for asked in ([good, forged], [good, part("../x", alice)], [good] * (MAX_ROOMS + 1)):
        with pytest.raises(RelayRefused, match="bad_request_params"):
            relay.exchange_all(asked)
    assert shown(relay.exchange_all([part(rooms[0], bob)])) == [[]]


def test_room_may_be_named_twice(relay: Relay, rooms: list[str], alice: Party) -> None:
    assert shown(relay.exchange_all([part(rooms[0], alice, b"x")] * 2)) == [[], []]
