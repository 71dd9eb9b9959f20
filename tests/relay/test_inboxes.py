"""Tests of inboxes, from which a party reads the events in its rooms."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from relay.client import Inbox, Message, Relay, RelayRefused
from relay.settings import INBOX_LIFE, INBOX_NEWS
from relay.wire import MAX_NEWS
from tests.relay.conftest import LimitedServer, Party, room_of
from tests.relay.messages import LONG, SOON


@pytest.fixture
def room(alice: Party, bob: Party, carol: Party) -> str:
    """A reshare room that all three parties have joined. Unlike signing rooms, it reports messages to the inboxes."""
    return room_of(alice, bob, carol, kind="reshare")


def post(relay: Relay, room: str, sender: Party, round: int, receiver: Party | None = None) -> None:
    message = Message("s", round, sender.id, receiver.id if receiver else "", b"x")
    relay.exchange(room, party=sender.id, messages=[message])


def events(inbox: Inbox) -> list[str]:
    return [news.event for news in inbox.news]


def test_receivers_of_a_message_in_a_reshare_room_get_news(
    relay: Relay, room: str, alice: Party, bob: Party, carol: Party
) -> None:
    cursors = {party.id: relay.inbox(party.inbox).cursor for party in (alice, bob, carol)}

    def unread_events(party: Party) -> list[str]:
        answer = relay.inbox(party.inbox, after=cursors[party.id])
        assert {news.room for news in answer.news} <= {room}
        cursors[party.id] = answer.cursor
        return events(answer)

    post(relay, room, alice, 1)
    assert [unread_events(party) for party in (alice, bob, carol)] == [[], ["message"], ["message"]]
    post(relay, room, alice, 1, receiver=bob)
    assert [unread_events(party) for party in (alice, bob, carol)] == [[], ["message"], []]
    post(relay, room, alice, 1)
    assert [unread_events(party) for party in (alice, bob, carol)] == [[], [], []], (
        "a repeated message must give no news"
    )


def test_messages_in_a_signing_room_give_no_news(relay: Relay, alice: Party, bob: Party) -> None:
    post(relay, room_of(alice, bob), alice, 1)
    assert relay.inbox(bob.inbox).news == ()


def test_party_that_waits_for_messages_gets_no_news_of_them(
    server: LimitedServer, relay: Relay, room: str, alice: Party, bob: Party
) -> None:
    before = relay.inbox(bob.inbox).cursor
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(relay.exchange, room, party=bob.id, wait=LONG, want=2)
        server.until_waiting(1)
        post(relay, room, alice, 1)
        assert relay.inbox(bob.inbox, after=before).news == ()
        post(relay, room, alice, 2)
        assert len(waiting.result(timeout=SOON).messages) == 2
    post(relay, room, alice, 3)
    assert relay.inbox(bob.inbox, after=before).news == (), "Bob computes, and will ask again"
    relay.exchange(room, party=bob.id, wait=10, want=9)
    post(relay, room, alice, 4)
    assert events(relay.inbox(bob.inbox, after=before)) == ["message"]


def test_several_messages_give_one_news_until_it_is_read(relay: Relay, room: str, alice: Party, bob: Party) -> None:
    for number in range(3):
        post(relay, room, alice, number)
    first = relay.inbox(bob.inbox)
    assert events(first) == ["full", "message"]
    post(relay, room, alice, 3)
    assert events(relay.inbox(bob.inbox, after=first.cursor)) == ["message"]


def test_news_can_be_read_again_without_a_cursor(relay: Relay, room: str, alice: Party, bob: Party) -> None:
    post(relay, room, alice, 1)
    assert relay.inbox(bob.inbox) == relay.inbox(bob.inbox)


def test_waiting_request_is_answered_when_the_room_is_full(relay: Relay, alice: Party, bob: Party) -> None:
    room = room_of(alice, size=2)
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(relay.inbox, alice.inbox, wait=LONG)
        bob.join(room)
        assert events(waiting.result(timeout=SOON)) == ["full"]


def test_many_inboxes_can_wait_at_the_same_time(relay: Relay) -> None:
    parties = [Party(relay) for _ in range(20)]
    room = room_of(*parties, size=21, max_size=21)
    with ThreadPoolExecutor(20) as pool:
        waits = [pool.submit(relay.inbox, party.inbox, wait=LONG) for party in parties]
        Party(relay).join(room, max_size=21)
        assert [events(wait.result()) for wait in waits] == [["full"]] * 20


def test_old_cursor_starts_from_the_beginning_after_redis_was_flushed(
    relay: Relay, memory: redis.Redis, alice: Party, bob: Party
) -> None:
    before = relay.inbox(alice.inbox)
    epoch, _ = before.cursor.split(":")
    ahead = f"{epoch}:{int((time.time() + 3600) * 1000)}-0"  # an hour ahead, as if the clock was set back
    assert relay.inbox(alice.inbox, after=ahead).epoch == before.epoch
    memory.flushdb()
    room_of(alice, bob)
    after = relay.inbox(alice.inbox, after=ahead, wait=LONG)
    assert events(after) == ["full"]
    assert after.epoch != before.epoch


def test_inboxes_are_limited_read_in_parts_and_deleted_ten_minutes_after_the_last_read(
    relay: Relay, memory: redis.Redis, alice: Party, bob: Party
) -> None:
    key = f"relay:inbox:{alice.inbox}"
    room_of(alice, bob)
    assert INBOX_LIFE - 30 < memory.ttl(key) <= INBOX_LIFE
    news = memory.xrange(key)[0][1]
    for _ in range(INBOX_NEWS + 400):
        memory.xadd(key, news)
    last_room = room_of(alice, bob)
    assert INBOX_NEWS <= memory.xlen(key) < INBOX_NEWS + 200
    memory.expire(key, 100)
    part = relay.inbox(alice.inbox)
    assert len(part.news) == MAX_NEWS
    assert INBOX_LIFE - 30 < memory.ttl(key) <= INBOX_LIFE
    assert INBOX_LIFE - 30 < memory.ttl(f"{key}:read") <= INBOX_LIFE
    while part.news:
        last, part = part, relay.inbox(alice.inbox, after=part.cursor)
    assert last.news[-1].room == last_room


def test_reading_an_unused_inbox_stores_nothing(relay: Relay, memory: redis.Redis, alice: Party) -> None:
    assert relay.inbox(alice.inbox).news == ()
    assert list(memory.scan_iter("relay:inbox:*")) == []


@pytest.mark.parametrize("inbox", ["", "short", "../rooms", "F" * 64, "a" * 129])
def test_invalid_inbox_id_is_refused(relay: Relay, inbox: str) -> None:
    with pytest.raises(RelayRefused, match=r"^not_found:"):
        relay.inbox(inbox)
