"""Tests of rooms in which parties of different releases meet, and of the relay's version."""

import time

import httpx
import pytest

from relay.client import RELEASES_DIFFER, Message
from tests.relay.conftest import room_of
from tests.relay.test_stored_rooms import receipt, refusal
from vertex.version import VERSION

GROUP = "ab" * 32


@pytest.fixture
def join_as_24741f1(server):
    """A function that joins as a vertex of protocol 1 does, without the field `group`. It returns the answer's body."""

    def join(party, room, kind="sign", **headers):
        body = {"party": party.id, "inbox": party.inbox, "kind": kind, "until": int(time.time()) + 60}
        url, headers = f"{server.url}/relay/rooms/{room}/join", {"Authorization": server.api_key, **headers}
        return httpx.post(url, json=body | {"min_size": 2, "max_size": 3}, headers=headers).json()

    return join


def refusals(party):
    return [news.err_type for news in party.relay.inbox(party.inbox).news if news.event == "refused"]


def hello(party, version):
    return Message("protocol", 0, party.id, "", bytes([version]) + b"rest of the envelope")


def test_signer_of_protocol_1_that_waits_learns_of_a_later_one(relay, alice, bob, join_as_24741f1):
    room = relay.create_room(2)
    join_as_24741f1(alice, room)
    assert refusal(bob.join, room, group=GROUP) == "other_release"
    assert refusals(alice) == [RELEASES_DIFFER]
    assert len(RELEASES_DIFFER) <= 40, "older vertices show no more"
    relay.done(room, party=alice.id)
    assert refusal(bob.join, room, group=GROUP) == "other_release", "also after the room has ended"


def test_signer_that_waits_learns_of_one_with_protocol_1(alice, bob, carol, join_as_24741f1):
    room = room_of(alice, size=3, group=GROUP, signers=[alice.id, bob.id, carol.id])
    assert "upgrade all parties" in join_as_24741f1(bob, room)["err_msg"]
    assert refusals(alice) == [RELEASES_DIFFER]
    assert carol.join(room, group=GROUP).refused == RELEASES_DIFFER


def test_party_of_another_key_does_not_end_a_signature(alice, bob, carol, join_as_24741f1):
    room = room_of(alice, size=2, group=GROUP, signers=[alice.id, bob.id])
    assert join_as_24741f1(carol, room)["err_type"] == "other_release"
    assert bob.join(room, group=GROUP).full
    assert refusals(alice) == []


def test_signature_that_has_begun_is_not_ended(relay, alice, bob, carol, join_as_24741f1):
    room = room_of(alice, bob, group=GROUP, signers=[alice.id, bob.id, carol.id])
    assert join_as_24741f1(carol, room)["err_type"] == "other_release"
    assert relay.exchange(room, party=alice.id).refused is None


def test_signers_of_protocol_1_meet(relay, alice, bob, join_as_24741f1):
    room = relay.create_room(2)
    assert [join_as_24741f1(party, room)["full"] for party in (alice, bob)] == [False, True]


@pytest.mark.parametrize("signers", ["xyz", "0" * 15, ",".join(["0" * 16] * 129)], ids=["not hex", "short", "many"])
def test_malformed_list_of_signers_is_refused(relay, alice, join_as_24741f1, signers):
    answer = join_as_24741f1(alice, relay.create_room(2), **{"Vertex-Signers": signers})
    assert answer["err_type"] == "bad_request_params"


@pytest.mark.parametrize(("first", "second"), [(1, 2), (2, 1), (2, 3)])
def test_hellos_of_different_versions_end_the_call_for_all(relay, alice, bob, carol, first, second):
    room = room_of(alice, bob, carol, kind="keygen")
    assert relay.exchange(room, party=alice.id, messages=[hello(alice, first)]).refused is None
    assert relay.exchange(room, party=bob.id, messages=[hello(bob, second)]).refused == RELEASES_DIFFER
    answer = relay.exchange(room, party=alice.id, want=2, wait=10_000)
    assert (answer.refused, answer.messages) == (RELEASES_DIFFER, (hello(bob, second),))
    assert refusals(carol) == [RELEASES_DIFFER]


def test_parties_of_different_releases_exchange_receipts(relay, alice, bob, join_as_24741f1):
    room = relay.create_room(2)
    join_as_24741f1(alice, room, "reshare")
    assert bob.join(room, kind="reshare").full
    relay.exchange(room, party=alice.id, messages=[hello(alice, 1), receipt(alice, "vote", b"\x01")])
    answer = relay.exchange(room, party=bob.id, messages=[receipt(bob, "vote", b"\x02")])
    assert (answer.refused, len(answer.messages)) == (None, 2)


def test_version_needs_no_api_key(server):
    assert httpx.get(f"{server.url}/version").json() == {"version": VERSION, "relay_api_version": 2}
