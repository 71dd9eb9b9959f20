"""Tests that a slip in a body never turns a call with a room into one through the peers, or the other way round."""

from typing import Any
from uuid import uuid4

import pytest
from rest_framework.exceptions import ValidationError

from keys.serializers import calls
from keys.validation.requests import valid
from mpc.identity import encode_keygen_id
from peers.views.plan_serializers import KeygenSerializer, MoveSerializer, RefreshSerializer
from reshare.serializers import moves, start
from tests.peers.plans.others import new_party

ID, PARTIES = str(uuid4()), [encode_keygen_id(new_party().public) for _ in range(2)]
KEYGEN = {"key_id": ID, "num_parties": 2, "threshold": 2, "keygen_ids": PARTIES}
BY_NAMES, FROM_TO = {"parties": ["a", "b"], "threshold": 2}, {"from": "c", "to": "d"}
MOVED = [{"key_id": ID, "keygen_ids": PARTIES, "new_threshold": 2}]
ROOMS = ("roomUuid", "room-uuid", "ROOM_UUID", "room_uuid ", "room_uid", "rom_uuid", "room_id", "room")
# The serializer, a body, and the field that its error must name.
REFUSED: dict[str, tuple[Any, dict[str, Any], str]] = {
    "keygen that forgets its room": (KeygenSerializer, KEYGEN, "room_uuid"),
    "keygen that forgets its room, with names": (KeygenSerializer, KEYGEN | BY_NAMES, "room_uuid"),
    "names with a room": (KeygenSerializer, BY_NAMES | {"room_uuid": ID}, "parties"),
    "names with a relay": (KeygenSerializer, BY_NAMES | {"relay_address": "https://relay.example"}, "parties"),
    "names with a key": (KeygenSerializer, BY_NAMES | {"key_id": ID}, "parties"),
    "names with a misspelt key": (KeygenSerializer, BY_NAMES | {"keyId": ID}, "key_id"),
    "names with a wrapped room": (KeygenSerializer, BY_NAMES | {"options": {"room_uuid": ID}}, "room_uuid"),
    "misspelt parties": (KeygenSerializer, {"partys": ["a", "b"], "threshold": 2}, "parties"),
    "synonym of parties": (KeygenSerializer, {"peers": ["a", "b"], "threshold": 2}, "`parties`"),
    **{f"keygen with {name!r}": (KeygenSerializer, BY_NAMES | {name: ID}, "room_uuid") for name in ROOMS},
    **{f"refresh with {name!r}": (RefreshSerializer, {"key_id": ID, name: ID}, "room_uuid") for name in ROOMS},
    "refresh with null for the room": (RefreshSerializer, {"key_id": ID, "room_uuid": None}, "room_uuid"),
    "refresh with an empty room": (RefreshSerializer, {"key_id": ID, "room_uuid": ""}, "room_uuid"),
    "refresh with only a room's size": (RefreshSerializer, {"key_id": ID, "room_size": 3}, "room_uuid"),
    "refresh with only a relay": (RefreshSerializer, {"key_id": ID, "relay_address": "https://a.example"}, "room_uuid"),
    "refresh with a wrapped room": (RefreshSerializer, {"key_id": ID, "options": {"room_uuid": ID}}, "room_uuid"),
    "move that forgets its keys": (MoveSerializer, {"party_lists": []}, "keys"),
    "move with misspelt keys": (MoveSerializer, {"Keys": MOVED}, "`keys`"),
    "names with misspelt lists": (MoveSerializer, FROM_TO | {"partyLists": ["x"]}, "partyLists"),
    "names with the keys of rooms": (MoveSerializer, FROM_TO | {"keys": [ID]}, "key_ids"),
    # Without `key_ids`, all keys would move.
    **{
        f"move with {name!r}": (MoveSerializer, FROM_TO | {name: value}, "`key_ids`")
        for name, value in {"keyIds": [ID], "key_id": ID, "public_keys": [ID], "ids": [ID], "only": [ID]}.items()
    },
}
AS_WITH_ROOMS: dict[str, tuple[Any, Any, Any]] = {
    "keygen": (KeygenSerializer, calls.KeygenSerializer, KEYGEN | {"room_uuid": ID}),
    "keygen with fields of its own": (
        KeygenSerializer,
        calls.KeygenSerializer,
        KEYGEN | {"room_uuid": ID, "name": 7, "parties": 2},
    ),
    "keygen without a threshold": (KeygenSerializer, calls.KeygenSerializer, {"key_id": ID, "room_uuid": ID}),
    "keygen as a list": (KeygenSerializer, calls.KeygenSerializer, [KEYGEN]),
    "refresh": (RefreshSerializer, start.RefreshSerializer, {"key_id": ID, "room_uuid": ID, "room_size": 3}),
    "refresh with a keygen's body": (RefreshSerializer, start.RefreshSerializer, KEYGEN | {"room_uuid": ID}),
    "move": (MoveSerializer, moves.MoveSerializer, {"keys": MOVED}),
    "move with fields of its own": (MoveSerializer, moves.MoveSerializer, {"keys": MOVED} | FROM_TO),
    "move of no keys": (MoveSerializer, moves.MoveSerializer, {"keys": []}),
}


def outcome(serializer: Any, body: Any) -> object:
    try:
        return valid(serializer, body)
    except ValidationError as error:
        return error.detail


@pytest.mark.parametrize("case", REFUSED)
def test_slip_is_refused_and_the_error_names_the_field(case: str) -> None:
    serializer, body, field = REFUSED[case]
    with pytest.raises(ValidationError, match=field):
        valid(serializer, body)


@pytest.mark.parametrize("case", AS_WITH_ROOMS)
def test_body_with_a_room_is_read_as_if_there_were_no_other_way(case: str) -> None:
    both, with_rooms, body = AS_WITH_ROOMS[case]
    assert outcome(both, body) == outcome(with_rooms, body)


def test_body_with_names_may_carry_the_callers_own_data() -> None:
    own = {"metadata": {"ticket": ID}}
    assert valid(KeygenSerializer, BY_NAMES | own) == BY_NAMES | {"name": ""}
    assert valid(MoveSerializer, FROM_TO | own) == FROM_TO | {"absent": []}
