"""Tests of the limits on letters and letterboxes, of their expiry, and of malformed requests."""

import time

import httpx
import msgspec
import pytest
import redis

from relay.client import MAX_LETTER, MAX_LETTERBOXES, MAX_LETTERS, Letter, Message, Relay, RelayUnavailable
from relay.settings import ANSWER_LETTER_BYTES, LETTERBOX_BYTES, LETTERBOX_LETTERS
from relay.wire import MAX_NEWS
from tests.relay.conftest import LOW_LIMITS, LimitedServer, Party, identity, room_of
from tests.relay.test_letters import bodies, letterbox_of, post, unread

BOX = "ab" * 32


def drain(party: Party) -> list[list[bytes]]:
    """Read and acknowledge all letters. Return the bodies of each answer."""
    answers, answer = [], party.relay.inbox(party.inbox)
    while answer.news:
        answers.append(bodies(answer))
        answer = party.relay.inbox(party.inbox, after=answer.cursor)
    return answers


@pytest.mark.parametrize(
    ("count", "size"), [(LETTERBOX_LETTERS, 1), (LETTERBOX_BYTES // MAX_LETTER, MAX_LETTER)], ids=["letters", "bytes"]
)
def test_letterbox_is_full_until_its_letters_are_acknowledged(
    relay: Relay, alice: Party, count: int, size: int
) -> None:
    box = letterbox_of(alice)
    assert post(relay, box, *[bytes(size)] * count, b"1") == [None] * count + ["letterbox_full"]
    cursor = relay.inbox(alice.inbox).cursor
    assert post(relay, box, b"1") == ["letterbox_full"]
    relay.inbox(alice.inbox, after=cursor)
    assert post(relay, box, b"1") == [None]


def test_full_letterboxes_lose_nothing_and_delay_no_other(relay: Relay, alice: Party, bob: Party) -> None:
    *flooded, quiet = boxes = [identity() for _ in range(13)]
    relay.put_letterboxes(alice.inbox, boxes)
    flood = [Letter(box, f"{box} {n:02}".encode(), 60) for box in flooded for n in range(LETTERBOX_LETTERS)]
    assert relay.post_letters(flood) == [None] * len(flood)
    post(relay, quiet, b"quiet")
    room_of(alice, bob)
    assert relay.inbox(alice.inbox).news[0].event == "full"
    answers = drain(alice)
    assert b"quiet" in answers[0][: len(boxes)]
    assert max(map(len, answers)) == MAX_NEWS
    by_letterbox = sorted((body for answer in answers for body in answer), key=lambda body: body[:64])
    assert by_letterbox == sorted([*(each.body for each in flood), b"quiet"]), "each once, and in its order"


def test_large_letters_come_in_parts_and_take_turns(relay: Relay, alice: Party) -> None:
    first, second, third = boxes = [identity() for _ in range(3)]
    relay.put_letterboxes(alice.inbox, boxes)
    letters = [Letter(box, name * MAX_LETTER, 60) for box, name in [(first, b"a")] * 3 + [(second, b"b")] * 2]
    assert relay.post_letters([*letters, Letter(third, b"c", 60)]) == [None] * 6
    answers = drain(alice)
    assert b"".join(body[:1] for answer in answers for body in answer) == b"acbaba"
    assert max(sum(map(len, answer)) for answer in answers) <= ANSWER_LETTER_BYTES


def test_cursor_does_not_acknowledge_the_letters_of_a_lost_answer(relay: Relay, tight: Relay) -> None:
    alice, boxes = Party(tight), [identity(), identity()]
    tight.put_letterboxes(alice.inbox, boxes)
    relay.post_letters([Letter(boxes[0], b"a" * 2000, 60), Letter(boxes[1], b"b" * 1000, 60)])
    assert unread(alice) == [b"a" * 2000], "an answer has one letter even if that exceeds its limit"
    assert drain(alice) == [[b"a" * 2000], [b"b" * 1000]]


def test_only_the_letter_that_is_too_large_is_refused(relay: Relay, tight: Relay, alice: Party) -> None:
    box = letterbox_of(alice)
    assert post(relay, box, b"1", bytes(MAX_LETTER + 1), b"2") == [None, "too_large", None]
    over_message, over_body = (bytes(int(LOW_LIMITS[name]) + 1) for name in ("RELAY_MAX_MESSAGE", "RELAY_MAX_BODY"))
    assert post(tight, box, over_message, b"3", over_body, b"4") == ["too_large", None, "too_large", None]
    assert unread(alice) == [b"1", b"2", b"3", b"4"]


def test_relay_itself_refuses_a_letter_that_is_too_large(server: LimitedServer, alice: Party) -> None:
    body = msgspec.msgpack.encode([[letterbox_of(alice), bytes(MAX_LETTER + 1), 60]])
    answer = httpx.post(f"{server.url}/relay/letters", content=body, headers={"Authorization": server.api_key})
    assert msgspec.msgpack.decode(answer.content) == ["too_large"]


def test_letters_use_up_only_their_senders_allowance_for_letters(tight: Relay, other_tight: Relay) -> None:
    recipient, sender = Party(other_tight), Party(tight)
    box = letterbox_of(recipient)
    assert post(tight, box, *[b""] * 6) == [None] * 5 + ["too_many_bytes"], "empty letters take memory too"
    assert post(other_tight, box, b"1") == [None]
    room = room_of(sender, recipient, kind="keygen")
    tight.exchange(room, party=sender.id, messages=[Message("s", 1, sender.id, "", bytes(1000))])
    drain(recipient)
    assert post(tight, box, *[b""] * 5) == [None] * 5


def test_expired_letters_are_not_delivered_and_not_counted(
    relay: Relay, tight: Relay, memory: redis.Redis, alice: Party, bob: Party, carol: Party
) -> None:
    full, read, abandoned = map(letterbox_of, (alice, bob, carol))
    assert post(tight, abandoned, *[b""] * 6, seconds=1)[-1] == "too_many_bytes"
    assert post(relay, full, *[b"old"] * (LETTERBOX_LETTERS + 1), seconds=1)[-1] == "letterbox_full"
    post(relay, read, b"delivered", seconds=1)
    relay.inbox(bob.inbox)
    relay.post_letters([Letter(read, b"waiting", 1), Letter(read, b"lasting", 60)])
    time.sleep(1.01)
    assert len(memory.keys("relay:letter:*")) == 1
    assert unread(bob) == [b"lasting"]
    assert post(relay, full, b"new") == post(tight, full, b"newer") == [None]
    assert unread(alice) == [b"new", b"newer"]


def test_letterboxes_are_limited_for_each_api_key(tight: Relay, other_tight: Relay) -> None:
    first, second, (a, b, c, d) = identity(), identity(), [identity() for _ in range(4)]
    tight.put_letterboxes(first, [a, b])
    tight.put_letterboxes(second, [c])
    with pytest.raises(RelayUnavailable, match="too many letterboxes"):
        tight.put_letterboxes(second, [c, d])
    assert post(tight, c, b"") + post(tight, d, b"") == [None, "letterbox_not_found"]
    tight.put_letterboxes(first, [a, d])
    other_tight.put_letterboxes(first, [a, d])  # the vertex has got a new API key
    tight.put_letterboxes(second, [b, c, identity()])
    assert tight.post_letters([Letter(box, b"", 60) for box in (a, b, d)]) == [None] * 3


def test_expired_registrations_are_not_counted(relay: Relay, memory: redis.Redis) -> None:
    inboxes = sorted(identity() for _ in range(20))  # more than one request cleans up
    for inbox in inboxes:
        relay.put_letterboxes(inbox, [identity()])
    [ledger] = memory.keys("relay:used:*:letterboxes")
    memory.zadd(ledger, dict.fromkeys(memory.zrange(ledger, 0, -1), 1))
    memory.delete(*memory.keys("relay:inbox:*"), *memory.keys("relay:letterbox:*"))
    for inbox in (inboxes[-1], identity()):
        relay.put_letterboxes(inbox, [identity()])
    assert memory.get(ledger + b":total") == b"2"


MALFORMED_LETTERS = {
    "short address": [BOX[1:], b"", 60],
    "upper-case address": [BOX.upper(), b"", 60],
    "address with a newline": [BOX + "\n", b"", 60],
    "text as the body": [BOX, "text", 60],
    "no time": [BOX, b"", 0],
    "too long a time": [BOX, b"", 601],
    "fraction of seconds": [BOX, b"", 1.5],
    "missing field": [BOX, b""],
    "unknown field": [BOX, b"", 60, 1],
}
MALFORMED = {
    **{name: ("POST", msgspec.msgpack.encode([[BOX, b"", 60], each])) for name, each in MALFORMED_LETTERS.items()},
    "too many letters": ("POST", msgspec.msgpack.encode([[BOX, b"", 60]] * (MAX_LETTERS + 1))),
    "not msgpack": ("POST", b"\xc1"),
    "no letterboxes": ("PUT", b"{}"),
    "invalid letterbox": ("PUT", b'{"letterboxes": ["a b"]}'),
    "too many letterboxes": ("PUT", msgspec.json.encode({"letterboxes": ["cd" * 32] * (MAX_LETTERBOXES + 1)})),
}


@pytest.mark.parametrize(("method", "body"), MALFORMED.values(), ids=MALFORMED)
def test_malformed_request_changes_nothing(server: LimitedServer, alice: Party, method: str, body: bytes) -> None:
    alice.relay.put_letterboxes(alice.inbox, [BOX])
    path = "letters" if method == "POST" else f"inboxes/{alice.inbox}/letterboxes"
    headers = {"Authorization": server.api_key}
    answer = httpx.request(method, f"{server.url}/relay/{path}", content=body, headers=headers)
    assert (answer.status_code, answer.json()["err_type"]) == (400, "bad_request_params")
    post(alice.relay, BOX, b"1")
    assert unread(alice) == [b"1"]


@pytest.mark.parametrize("number", ["-1", "inf", "1e9", "1" * 16])
def test_malformed_acknowledgement_is_refused(server: LimitedServer, number: str) -> None:
    headers = {"Authorization": server.api_key, "Vertex-Letters": number}
    answer = httpx.get(f"{server.url}/relay/inboxes/{BOX}", headers=headers)
    assert answer.json()["err_type"] == "bad_request_params"
