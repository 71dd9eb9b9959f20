"""Tests of letterboxes: their registration, and the delivery and acknowledgement of letters."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest
import redis

from relay.client import MAX_LETTERBOXES, Inbox, Letter, News, Relay
from relay.settings import INBOX_LIFE
from tests.relay.conftest import LimitedServer, Party, identity, room_of
from tests.relay.messages import LONG, SOON


def letterbox_of(party: Party) -> str:
    """Give the party's inbox one new letterbox, and return its address."""
    address = identity()
    party.relay.put_letterboxes(party.inbox, [address])
    return address


def post(relay: Relay, letterbox: str, *bodies: bytes, seconds: int = 60) -> list[str | None]:
    return relay.post_letters([Letter(letterbox, body, seconds) for body in bodies])


def bodies(answer: Inbox) -> list[bytes]:
    return [news.letter for news in answer.news if news.event == "letter"]


def unread(party: Party, after: str = "") -> list[bytes]:
    return bodies(party.relay.inbox(party.inbox, after=after))


def test_one_request_posts_to_several_letterboxes(relay: Relay, stranger: Relay, alice: Party, bob: Party) -> None:
    first, second, garbage = letterbox_of(alice), letterbox_of(bob), bytes(range(256))
    letters = [
        Letter(first, garbage, 60),
        Letter(identity(), b"lost", 9),
        Letter(second, b"b", 600),
        Letter(first, b"", 9),
    ]
    assert stranger.post_letters(letters) == [None, "letterbox_not_found", None, None]
    assert relay.inbox(alice.inbox).news == tuple(
        News(event="letter", letterbox=first, letter=body) for body in (garbage, b"")
    )
    assert unread(bob) == [b"b"]


def test_registered_letterboxes_are_found_without_a_change(stranger: Relay, memory: redis.Redis, alice: Party) -> None:
    box, unknown = letterbox_of(alice), identity()
    before = set(memory.keys())
    assert (stranger.registered([unknown, box]), stranger.registered([])) == ([box], [])
    assert set(memory.keys()) == before


def test_cursor_deletes_only_the_letters_that_it_covers(relay: Relay, memory: redis.Redis, alice: Party) -> None:
    box = letterbox_of(alice)
    post(relay, box, b"1")
    first = relay.inbox(alice.inbox)
    post(relay, box, b"2")
    assert unread(alice) == [b"1", b"2"], "no cursor has acknowledged them"
    assert unread(alice, first.cursor) == unread(alice, first.cursor) == [b"2"], "an answer may be lost"
    restarted = relay.inbox(alice.inbox)
    assert bodies(restarted) == [b"2"]
    assert unread(alice, restarted.cursor) == unread(alice) == []
    assert memory.keys("relay:letter:*") == []


def test_letters_and_news_of_rooms_share_a_cursor(relay: Relay, alice: Party, bob: Party) -> None:
    box = letterbox_of(alice)
    post(relay, box, b"1")
    room_of(alice, bob)
    answer = relay.inbox(alice.inbox)
    assert [news.event for news in answer.news] == ["full", "letter"]
    assert relay.inbox(alice.inbox, after=answer.cursor).news == ()


def test_letter_ends_a_wait_in_another_process(
    server: LimitedServer, tight: Relay, alice: Party, pool: ThreadPoolExecutor
) -> None:
    box = letterbox_of(alice)
    waiting = pool.submit(alice.relay.inbox, alice.inbox, wait=LONG)
    server.until_waiting(1)
    post(tight, box, b"1")
    assert bodies(waiting.result(timeout=SOON)) == [b"1"]


@pytest.mark.parametrize("reader", ["without letterboxes", "of an older release"])
def test_answer_without_letters_keeps_its_bytes(server: LimitedServer, alice: Party, bob: Party, reader: str) -> None:
    older = reader == "of an older release"
    post(bob.relay, letterbox_of(alice if older else bob), b"1")
    room = room_of(alice, bob)
    filled = alice.join(room).filled
    headers = {"Authorization": server.api_key} | ({} if older else {"Vertex-Letters": "0"})
    answer = httpx.get(f"{server.url}/relay/inboxes/{alice.inbox}", headers=headers)
    assert answer.text.startswith(f'{{"news":[{{"room":"{room}","event":"full","filled":{filled},"room_size":2}}],')
    assert list(answer.json()) == ["news", "cursor", "epoch"]
    assert "/" not in answer.json()["cursor"]


def test_registration_replaces_the_set_and_deletes_dropped_letters(
    relay: Relay, memory: redis.Redis, alice: Party
) -> None:
    dropped, kept, added = identity(), identity(), identity()
    relay.put_letterboxes(alice.inbox, [dropped, kept, kept])
    letters = [Letter(box, box.encode(), 60) for box in (dropped, kept, added)]
    assert relay.post_letters(letters) == [None, None, "letterbox_not_found"]
    relay.put_letterboxes(alice.inbox, [kept, added])
    assert unread(alice) == [kept.encode()]
    assert relay.post_letters(letters) == ["letterbox_not_found", None, None]
    relay.put_letterboxes(alice.inbox, [])
    assert relay.post_letters(letters) == ["letterbox_not_found"] * 3
    assert unread(alice) == []
    assert memory.keys("relay:letter:*") == memory.keys("relay:letterbox:*") == memory.keys("relay:inbox:*") == []


def test_latest_registration_gets_the_letterbox_with_its_letters(relay: Relay, alice: Party, bob: Party) -> None:
    box = letterbox_of(alice)
    post(relay, box, b"1")
    cursor = relay.inbox(alice.inbox).cursor
    relay.put_letterboxes(bob.inbox, [box])
    assert (unread(alice, cursor), unread(bob)) == ([], [b"1"])
    relay.put_letterboxes(alice.inbox, [box])
    assert (unread(alice), unread(bob)) == ([b"1"], []), "an unchanged set is a registration too"
    relay.put_letterboxes(bob.inbox, [])
    assert post(relay, box, b"2") == [None]
    assert unread(alice) == [b"1", b"2"]


def test_unchanged_set_is_written_again_only_to_renew_it(relay: Relay, memory: redis.Redis, alice: Party) -> None:
    boxes = [identity() for _ in range(MAX_LETTERBOXES)]
    key = f"relay:letterbox:{boxes[0]}"
    relay.put_letterboxes(alice.inbox, boxes)
    memory.expire(key, 100)
    relay.put_letterboxes(alice.inbox, boxes[::-1])
    assert memory.ttl(key) <= 100
    assert 0 < memory.ttl(f"relay:inbox:{alice.inbox}:fresh") <= 30
    memory.delete(f"relay:inbox:{alice.inbox}:fresh")
    relay.put_letterboxes(alice.inbox, boxes)
    assert INBOX_LIFE <= memory.ttl(key) <= INBOX_LIFE + 30


def test_all_that_letters_store_expires(relay: Relay, memory: redis.Redis, alice: Party) -> None:
    post(relay, letterbox_of(alice), b"1")
    relay.inbox(alice.inbox)
    lasting = {key for key in memory.scan_iter() if not 0 < memory.ttl(key) <= INBOX_LIFE + 30}
    assert lasting == {b"relay:epoch", b"relay:letters"}


def test_letters_arrive_again_after_redis_was_flushed(relay: Relay, memory: redis.Redis, alice: Party) -> None:
    box = letterbox_of(alice)
    post(relay, box, b"1", b"2", b"3")
    cursor = relay.inbox(alice.inbox).cursor
    memory.flushdb()
    assert post(relay, box, b"4") == ["letterbox_not_found"]
    relay.put_letterboxes(alice.inbox, [box])
    post(relay, box, b"5")
    assert unread(alice, cursor) == unread(alice, cursor) == [b"5"], "the old cursor acknowledges nothing"


def test_letters_outlast_a_restart_of_the_relay(relay: Relay, relay_redis_url: str, tmp_path: Path) -> None:
    server = LimitedServer(relay_redis_url, tmp_path, {})
    server.start()
    try:
        alice = Party(Relay(server.url, server.api_key))
        box = letterbox_of(alice)
        post(alice.relay, box, b"1")
        cursor = alice.relay.inbox(alice.inbox).cursor
        post(alice.relay, box, b"2")
    finally:
        server.stop()
    assert post(relay, box, b"3") == [None]
    assert bodies(relay.inbox(alice.inbox, after=cursor)) == [b"2", b"3"]
