"""Tests of parties that wait in `join` until their room is full.

A party learns that the room is full from the answer to `join`, or from its inbox if it no longer waits.
"""

import json
import mmap
import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from uuid import uuid4

import pytest

from relay.client import Message, Relay, RelayRefused
from relay.wire import MAX_WAIT, ExchangeQuery, RoomExchange
from tests.relay.conftest import LimitedServer, Party, room_of
from tests.relay.messages import LONG, SOON

pytestmark = pytest.mark.long


def events(party: Party) -> list[str]:
    return [news.event for news in party.relay.inbox(party.inbox).news]


def test_waiting_parties_get_the_full_room_as_answer_and_no_news(
    server: LimitedServer, relay: Relay, alice: Party, bob: Party, carol: Party, pool: ThreadPoolExecutor
) -> None:
    room = relay.create_room(3)
    waiting = [pool.submit(party.join, room, wait=LONG) for party in (alice, bob)]
    server.until_waiting(2)
    full = carol.join(room, wait=LONG)
    assert full.full
    assert [each.result(timeout=SOON) for each in waiting] == [full, full]
    assert [events(party) for party in (alice, bob, carol)] == [[], [], []]


def test_party_gets_news_after_it_has_waited_in_vain(relay: Relay, alice: Party, bob: Party) -> None:
    room = relay.create_room(2)
    assert not alice.join(room, wait=200).full
    bob.join(room)
    assert events(alice) == ["full"]


def test_party_gets_news_after_its_connection_broke(
    server: LimitedServer, relay: Relay, alice: Party, bob: Party
) -> None:
    room = relay.create_room(2)
    body = {"party": alice.id, "inbox": alice.inbox, "kind": "sign", "min_size": 1, "max_size": 9}
    with closing(HTTPConnection("127.0.0.1", server.port)) as connection:
        sent = json.dumps(body | {"until": int(time.time()) + 60})
        headers = {"Authorization": server.api_key, "Vertex-Seconds": "60"}
        connection.request("POST", f"/relay/rooms/{room}/join?wait={LONG}", sent, headers)
        server.until_waiting(1)
    server.until_waiting(0)
    bob.join(room)
    assert [news.event for news in relay.inbox(alice.inbox, wait=LONG).news] == ["full"]


def test_refusal_ends_the_wait(
    server: LimitedServer, relay: Relay, alice: Party, carol: Party, pool: ThreadPoolExecutor
) -> None:
    room = relay.create_room(2)
    waiting = pool.submit(alice.join, room, wait=LONG)
    server.until_waiting(1)
    relay.refuse(room, party=carol.id, err_type="policy_validation_failed")
    assert waiting.result(timeout=SOON).refused == "policy_validation_failed"


def test_no_party_misses_a_room_that_fills_when_its_wait_ends(relay: Relay, pool: ThreadPoolExecutor) -> None:
    chosen = random.Random(1)
    for _ in range(60):
        alice, bob = Party(relay), Party(relay)
        room = relay.create_room(2)
        waiting = pool.submit(alice.join, room, wait=20)
        time.sleep(chosen.uniform(0.015, 0.03))
        joined = [(bob, bob.join(room)), (alice, waiting.result())]
        assert all(answer.full or events(party) == ["full"] for party, answer in joined)


def test_room_that_is_full_already_is_returned_at_once(relay: Relay, alice: Party, bob: Party) -> None:
    room = room_of(alice, bob)
    assert alice.join(room, wait=LONG).full


def hello(party: Party) -> Message:
    return Message("protocol", 0, party.id, "", party.id.encode())


def test_parties_join_and_send_their_first_messages_in_one_request(
    relay: Relay, alice: Party, bob: Party, carol: Party, pool: ThreadPoolExecutor
) -> None:
    room, parties = str(uuid4()), (alice, bob, carol)
    sent = [pool.submit(each.join, room, wait=LONG, room_size=3, messages=[hello(each)]) for each in parties]
    for party, joined in zip(parties, [each.result(timeout=SOON) for each in sent], strict=True):
        assert joined.exchanged
        assert set(joined.exchanged.messages) == {hello(each) for each in parties if each is not party}
        assert relay.exchange(room, party=party.id, after=joined.exchanged.cursor).messages == ()


def test_messages_are_not_posted_if_the_room_is_not_full_in_time(relay: Relay, alice: Party, bob: Party) -> None:
    room = str(uuid4())
    assert alice.join(room, wait=100, room_size=2, messages=[hello(alice)]).exchanged is None
    joined = bob.join(room, room_size=2, messages=[hello(bob)])
    assert joined.exchanged
    assert joined.exchanged.messages == ()
    other = Message("protocol", 0, alice.id, "", b"another hello")
    assert relay.exchange(room, party=alice.id, messages=[other]).messages == (hello(bob),)


def test_nobody_can_send_a_message_of_another_party_while_joining(relay: Relay, alice: Party, bob: Party) -> None:
    with pytest.raises(RelayRefused, match="message's sender"):
        alice.join(relay.create_room(2), messages=[hello(bob)])


@pytest.mark.parametrize("route", ["exchange", "exchanges"])
def test_waiting_requests_don_t_keep_their_messages(
    server: LimitedServer, relay: Relay, alice: Party, bob: Party, route: str
) -> None:
    """Post 120 MiB with requests that then wait. They come in turn, so that each can use the memory of the last."""

    def memory() -> int:
        return int(Path(f"/proc/{server.child.pid}/statm").read_text().split()[1]) * mmap.PAGESIZE

    def post(*messages: Message) -> object:
        if route == "exchange":
            return relay.exchange(room, party=alice.id, wait=MAX_WAIT, messages=messages)
        return relay.exchange_all([RoomExchange(room, ExchangeQuery(alice.id, wait=MAX_WAIT), messages)])

    room = room_of(alice, bob, kind="keygen")
    large = Message("protocol", 1, alice.id, "", bytes(2 << 20))
    before, cursor, waiting = memory(), "", []
    with ThreadPoolExecutor(60) as pool:
        for number in range(60):
            waiting.append(pool.submit(post, large, Message("count", number, alice.id, "", b"")))
            cursor = relay.exchange(room, party=bob.id, after=cursor, wait=LONG).cursor
        grown = memory() - before
        relay.exchange(room, party=bob.id, messages=[Message("end", 0, bob.id, "", b"")])
        for each in waiting:
            each.result()
    assert grown < 60 << 20
