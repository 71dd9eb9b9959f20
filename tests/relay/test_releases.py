"""Tests of rooms in which parties of different protocol versions meet, and of the relay's version."""

import httpx
import pytest

from relay.client import RELEASES_DIFFER, Message
from tests.relay.conftest import room_of
from vertex.version import VERSION


def refusals(party):
    return [news.err_type for news in party.relay.inbox(party.inbox).news if news.event == "refused"]


def hello(party, version):
    return Message("protocol", 0, party.id, "", bytes([version]) + b"rest of the envelope")


@pytest.mark.parametrize(("first", "second"), [(1, 2), (2, 1), (2, 3)])
def test_hellos_of_different_versions_end_the_call_for_all(relay, alice, bob, carol, first, second):
    room = room_of(alice, bob, carol, kind="keygen")
    assert relay.exchange(room, party=alice.id, messages=[hello(alice, first)]).refused is None
    assert relay.exchange(room, party=bob.id, messages=[hello(bob, second)]).refused == RELEASES_DIFFER
    answer = relay.exchange(room, party=alice.id, want=2, wait=10_000)
    assert (answer.refused, answer.messages) == (RELEASES_DIFFER, (hello(bob, second),))
    assert refusals(carol) == [RELEASES_DIFFER]


def test_parties_of_different_versions_exchange_receipts(relay, alice, bob):
    room = room_of(alice, bob, kind="reshare")
    relay.exchange(room, party=alice.id, messages=[hello(alice, 1), Message("receipt/vote", 0, alice.id, "", b"\x01")])
    answer = relay.exchange(room, party=bob.id, messages=[Message("receipt/vote", 0, bob.id, "", b"\x02")])
    assert (answer.refused, len(answer.messages)) == (None, 2)


def test_version_needs_no_api_key(server):
    assert httpx.get(f"{server.url}/version").json() == {"version": VERSION, "relay_api_version": 2}
