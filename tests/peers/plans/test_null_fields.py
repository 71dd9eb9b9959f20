"""Tests of null in optional fields, which generated clients send for the fields that a program doesn't set."""

from typing import Any
from uuid import uuid4

import pytest

from keys.serializers import calls, people, policies, webhooks
from keys.validation.requests import valid
from peers.views import kit_serializers, plan_serializers
from reshare.serializers.moves import MovedKeySerializer
from vertex.errors import as_api_error

ID, OTHER = str(uuid4()), str(uuid4())
KEYGEN = {"parties": ["a", "b", "c"], "threshold": 2}
IN_ROOM = {"key_id": ID, "room_uuid": OTHER, "num_parties": 2, "threshold": 2, "keygen_ids": ["x"]}
MOVE = {"from": "c", "to": "d"}
MOVED = {"key_id": ID, "keygen_ids": ["x", "y"], "new_threshold": 2}
RESHARE = {"key_id": ID, "parties": ["a", "b"], "new_threshold": 2}
# A serializer, a valid body, and the fields in which null must mean the same as omission.
OMITTED: dict[str, tuple[Any, dict[str, Any], str]] = {
    "keygen by names": (plan_serializers.KeygenSerializer, KEYGEN, "room_size relay_address room_uuid key_id name"),
    "keygen in a room": (plan_serializers.KeygenSerializer, IN_ROOM, "parties name reason others_keygen_ids"),
    "move": (plan_serializers.MoveSerializer, MOVE, "absent party_lists"),
    "move of some keys": (plan_serializers.MoveSerializer, MOVE | {"key_ids": [ID]}, "keys"),
    "reshare": (plan_serializers.NewQuorumSerializer, RESHARE, "absent"),
    "batch": (calls.Ed25519BatchSerializer, {"sign_requests": [{"key_id": ID, "msg": "00"}]}, "key_id"),
    "confirmation": (people.ConfirmationSerializer, {}, "reason exports_destroyed"),
}
# A serializer, a valid body, and a field whose omission would ask for more or protect less.
REFUSED: dict[str, tuple[Any, dict[str, Any], str]] = {
    "keys of a move": (plan_serializers.MoveSerializer, MOVE, "key_ids"),
    "keys of a move, by another name": (plan_serializers.MoveSerializer, MOVE, "keys"),
    "key of a request in a batch": (calls.Ed25519BatchItem, {"msg": "00"}, "key_id"),
    "rules of the old quorum": (MovedKeySerializer, MOVED, "policies"),
    "custodians": (kit_serializers.MakeKitsSerializer, {"all_keys": True}, "custodians"),
    "keys of a kit": (kit_serializers.MakeKitsSerializer, {"all_keys": True}, "key_ids"),
    "room of a signature": (calls.Ed25519SignSerializer, {"key_id": ID, "msg": "00"}, "room_uuid"),
    "callers": (plan_serializers.NewQuorumSerializer, RESHARE, "callers"),
    "policy of a joiner": (plan_serializers.ApproveSerializer, {}, "policy_id"),
    "rules": (policies.PolicySerializer, {"name": "p"}, "rules"),
    "life of an API key": (people.OwnKeySerializer, {}, "expires_in"),
    "events": (webhooks.WebhookSerializer, {"url": "https://hooks.example/"}, "events"),
    "required field": (plan_serializers.KeygenSerializer, KEYGEN, "threshold"),
}


@pytest.mark.parametrize(("serializer", "body", "names"), OMITTED.values(), ids=OMITTED)
def test_null_means_omitted(serializer: Any, body: dict[str, Any], names: str) -> None:
    for nulls in (names.split(), *([name] for name in names.split())):
        assert valid(serializer, body | dict.fromkeys(nulls)) == valid(serializer, body), nulls


@pytest.mark.parametrize(("serializer", "body", "name"), REFUSED.values(), ids=REFUSED)
def test_null_is_refused_where_omission_would_widen_the_request(
    serializer: Any, body: dict[str, Any], name: str
) -> None:
    with pytest.raises(Exception, match=name) as refused:
        valid(serializer, body | {name: None})
    assert as_api_error(refused.value).message.startswith(f"{name}: This field ")
