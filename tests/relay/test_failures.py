"""Tests of how the relay passes on refusals and notices of failures."""

from unittest.mock import Mock

import httpx
import pytest

from relay.client import NOBODY, Message, Relay, RelayUnavailable, failing_fast
from relay.connection import Connection, ConnectionFailed
from tests.relay.conftest import identity, room_of
from tests.relay.test_waiting_joins import LONG, SOON


def test_notice_ends_a_wait_for_more_messages(server, relay, alice, bob, carol, pool):
    room = room_of(alice, bob, carol, kind="keygen")
    waiting = pool.submit(relay.exchange, room, party=alice.id, wait=LONG, want=4)
    server.until_waiting(1)
    notice = Message("failure", 0, bob.id, "", b"cause")
    relay.exchange(room, party=bob.id, messages=[notice])
    assert waiting.result(timeout=SOON).messages == (notice,)


@pytest.mark.parametrize("kind", ["keygen", "sign"])
def test_refusal_names_its_party(relay, alice, bob, kind):
    room = room_of(alice, size=2, kind=kind)
    relay.refuse(room, party=bob.id, err_type="bad_request_params")
    [news] = relay.inbox(alice.inbox).news
    answers = (news, alice.join(room, kind=kind), relay.exchange(room, party=alice.id))
    assert [each.refused_by for each in answers] == [bob.id] * 3


def test_refusal_does_not_reveal_the_inbox_that_an_older_vertex_sends_as_its_party(server, relay, alice):
    older, unknown = room_of(alice, size=2), room_of(alice, size=2)
    body, headers = {"party": identity(), "err_type": "not_ready"}, {"Authorization": server.api_key}
    httpx.post(f"{server.url}/relay/rooms/{older}/refuse", json=body, headers=headers)
    relay.refuse(unknown, party=NOBODY, err_type="not_ready")
    answers = [alice.join(older), alice.join(unknown)]
    assert [(each.refused, each.refused_by) for each in answers] == [("not_ready", None)] * 2
    assert [news.refused_by for news in relay.inbox(alice.inbox).news] == [None] * 2


FAILURES = {
    "limit": ((429, b'{"err_type": "too_many_rooms", "err_msg": "full"}'), False),
    "error of one call": ((500, b"error"), False),
    "gateway": ((502, b"bad gateway"), True),
    "silence": (ConnectionFailed("silent", broken=False), True),
    "broken connection": (ConnectionFailed("reset", broken=True), True),
}


@pytest.mark.parametrize(("failure", "is_remembered"), FAILURES.values(), ids=FAILURES)
def test_only_an_unreachable_relay_fails_further_calls_fast(monkeypatch, failure, is_remembered):
    monkeypatch.setattr("relay.transport.REPEAT_FOR", -1)
    monkeypatch.setattr(Connection, "request", request := Mock(side_effect=[failure] * 4))
    client = Relay("http://127.0.0.1:1", "key")
    with failing_fast():
        for _ in range(2):
            request.reset_mock()
            with pytest.raises(RelayUnavailable):
                client.inbox("0" * 64)
    assert request.called != is_remembered
