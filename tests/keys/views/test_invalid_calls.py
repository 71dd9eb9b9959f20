"""Tests that a call with an invalid body refuses the rooms that it names."""

from uuid import uuid4

import pytest

from keys.models import KeyShare
from keys.sessions.rooms import group_of
from keys.shares.identities import identity_create
from tests.api import error_of

INVALID = (400, "bad_request_params")
ROUTES = (
    "keygen",
    "import/key-importer",
    "import/import-key-share-recipient",
    "export/full",
    "refresh",
    "reshare/existing-party",
    "reshare/new-party",
    "reshare/departing-party",
    "sign",
    "batch-sign",
)


@pytest.fixture
def own(vertex, alice):
    return KeyShare.objects.create(user=alice.user, identity=identity_create(), scheme="ecdsa", chain_code=bytes(32))


def test_every_protocol_call_refuses_its_room_if_its_body_is_invalid(vertex, alice, own):
    for route in ROUTES:
        room = vertex.room(2)
        body = {"room_uuid": room, "key_id": 7 if route == "refresh" else str(own.id)}
        assert error_of(alice.call(f"POST /ecdsa/{route}", body)) == INVALID
        group = group_of(own, room) if route.endswith("sign") else ""
        assert vertex.relay.rooms[room].refusals == {group: "bad_request_params"}, route


def test_invalid_batch_refuses_the_room_of_each_request(vertex, alice, own):
    rooms = [str(uuid4()), str(uuid4())]
    body = {"key_id": str(own.id), "room_size": 2, "sign_requests": [{"room_uuid": room} for room in rooms]}
    assert error_of(alice.call("POST /ecdsa/batch-sign", body)) == INVALID
    assert [vertex.relay.rooms[room].refusals for room in rooms] == [
        {group_of(own, room): "bad_request_params"} for room in rooms
    ]


def test_invalid_call_of_a_stranger_does_not_refuse_a_signature(vertex, anonymous, bob, own):
    room = vertex.room(2)
    body = {"room_uuid": room, "key_id": str(own.id)}
    assert anonymous.call("POST /ecdsa/sign", body).status_code == 401
    assert vertex.relay.rooms[room].refusals == {}
    assert error_of(bob.call("POST /ecdsa/sign", body)) == INVALID
    assert group_of(own, room) not in vertex.relay.rooms[room].refusals


def test_invalid_repetition_does_not_refuse_the_room_in_which_its_party_waits(vertex, alice):
    a, b = vertex.party("alice"), vertex.party("b")
    room = vertex.room(2)
    vertex.ask_keygen(a, [a, b], 2, room)
    assert error_of(alice.call("POST /ecdsa/keygen", {"room_uuid": room, "key_id": str(a.key_id)})) == INVALID
    assert vertex.relay.rooms[room].refusals == {}


def test_body_without_a_valid_room_refuses_none(vertex, alice):
    room = vertex.room(2)
    for body in (
        [],
        {"room_uuid": 1},
        {"room_uuid": room, "room_size": True},
        {"room_uuid": room, "relay_address": "x"},
    ):
        assert error_of(alice.call("POST /ecdsa/keygen", body)) == INVALID
    assert error_of(alice.call("POST /ecdsa/keygen", raw=b"{")) == INVALID
    assert vertex.relay.rooms[room].refusals == {}
