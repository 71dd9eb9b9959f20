"""Requests and answers about new keys, moves and refreshes through one vertex."""

from typing import Any, ClassVar

from django.conf import settings
from drf_spectacular.utils import extend_schema_serializer
from rest_framework import serializers

from keys.models import Scheme
from keys.serializers import calls
from keys.serializers.answer_fields import Hex
from keys.serializers.answers import KeyIdAnswer
from keys.serializers.people import ConfirmationSerializer
from keys.serializers.rooms import NO_POLICY, ExpectedKeyMixin, QuorumField
from keys.validation.fields import (
    MAX_NAME,
    KeyIdField,
    NameField,
    StrictBooleanField,
    StrictIntegerField,
    StrictKeyIdField,
    StrictListField,
    StrictUUIDField,
)
from keys.validation.unknown_fields import RequestSerializer, UnsupportedField
from peers.plans.content import MAX_REQUEST_REASON
from peers.plans.terms import MAX_KEYS_A_DAY
from reshare import serializers as rooms
from reshare.models import Reshare
from vertex.openapi import AcceptedAnswer

MAX_NAMED_KEYS = 10_000
_BY_NAMES = UnsupportedField("This call names vertices. The routes with a room take keygen ids.")
_NO_DELETIONS = UnsupportedField(
    "A move through one vertex completes after n - t + 1 deletions. A room can ask for more."
)


class NamesField(StrictListField):
    """The names of vertices: this vertex's own, or those of its peers."""

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(child=NameField(max_length=MAX_NAME), max_length=2 * settings.VERTEX_MAX_PARTIES, **kwargs)


class _Absent(RequestSerializer):
    synonyms = {"absent": "without gone missing skip"}

    absent = NamesField(required=False, default=list, help_text="Leaving vertices that are not waited for.")


def _proposed_callers() -> NamesField:
    return NamesField(required=False, help_text="Without a room: the vertices that are proposed as callers.")


def reason_field() -> NameField:
    """Return the field for the reason of a request through one vertex."""
    text = "Without a room: why you ask, in one line. The operators of all vertices read it."
    return NameField(required=False, allow_blank=True, allow_null=True, max_length=MAX_REQUEST_REASON, help_text=text)


class _KeygenByNames(RequestSerializer):
    unsupported = calls.KeygenSerializer.unsupported
    synonyms = {"parties": "peers vertices members"}

    parties = NamesField(help_text="Without a room: the names of all vertices of the key, this one included.")
    threshold = QuorumField()
    name = NameField(required=False, default="", max_length=MAX_NAME, help_text="Without a room: the key's name.")
    num_parties = QuorumField(required=False)
    callers = _proposed_callers()
    reason = reason_field()

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if attrs.pop("num_parties", None) not in (None, len(attrs["parties"])):
            raise serializers.ValidationError({"num_parties": "Leave this out, or name so many vertices in `parties`."})
        return attrs


class _MoveByNames(_Absent):
    references = "key_ids"
    unsupported = {
        "deletions_required": _NO_DELETIONS,
        "new_threshold": UnsupportedField("A move keeps the thresholds."),
    }
    synonyms = {"key_ids": "keys key_id public_keys", "from": "leaving source", "to": "joining target"}

    to = NameField(max_length=MAX_NAME, help_text="The vertex that joins.")
    callers = _proposed_callers()
    reason = reason_field()
    key_ids = StrictListField(
        child=StrictKeyIdField(),
        required=False,
        min_length=1,
        max_length=MAX_NAMED_KEYS,
        help_text="By default all your keys of which `from` holds a share.",
    )

    def get_fields(self) -> dict[str, Any]:
        return {"from": NameField(max_length=MAX_NAME, help_text="The vertex that leaves."), **super().get_fields()}


class _TwoWays(RequestSerializer):
    """A request that either names a room and parties (`with_rooms`), or vertices (`by_names`).

    It is read as the first if it has one of the `marks`. The schema has the fields of both.
    """

    with_rooms: ClassVar[type[RequestSerializer]]
    by_names: ClassVar[type[RequestSerializer]]
    marks: ClassVar[frozenset[str]]

    def get_fields(self) -> dict[str, Any]:
        fields = self.by_names().get_fields() | self.with_rooms().get_fields()
        for field in fields.values():
            field.required = False
        return fields

    def run_validation(self, data: Any = serializers.empty) -> Any:
        with_rooms, names = self.with_rooms(), self.by_names()
        if not isinstance(data, dict) or self.is_marked(data):
            return with_rooms.run_validation(data)
        # The first error is the answer, so begin with the checks whose advice fits best.
        self.check_names({name: value for name, value in data.items() if name in self.fields or self.known.spelt(name)})
        if data.keys() & (names.fields.keys() - with_rooms.fields.keys()):
            names.check_names(data)
        # A misspelt mark must not turn a call with a room into one through the peers.
        with_rooms.check_names({name: value for name, value in data.items() if name not in names.fields})
        return names.run_validation(data)

    def is_marked(self, data: dict[str, Any]) -> bool:
        """Return whether a body is meant for the way with rooms."""
        return bool(data.keys() & self.marks)


class KeygenSerializer(_TwoWays):
    """A new key. It names either `parties`, or a room, a `key_id`, `num_parties` and the keygen ids."""

    with_rooms, by_names = calls.KeygenSerializer, _KeygenByNames
    marks = frozenset({"room_uuid", "room_size", "relay_address", "key_id", "keygen_ids", "others_keygen_ids"})
    unsupported, harmless = calls.KeygenSerializer.unsupported, calls.KeygenSerializer.harmless
    further_schema = {
        "required": ["threshold"],
        "anyOf": [
            {"required": ["key_id", "room_uuid", "num_parties"], **calls.KeygenSerializer.further_schema},
            {"required": ["parties"], "not": {"anyOf": [{"required": [name]} for name in sorted(marks)]}},
        ],
    }


class MoveSerializer(_TwoWays):
    """Keys to move: either `from` and `to` by name, or `keys` with the other vertices' signed `party_lists`."""

    with_rooms, by_names = rooms.MoveSerializer, _MoveByNames
    marks = frozenset({"keys", "party_lists"})
    further_schema = {"anyOf": [{"required": ["keys"]}, {"required": ["from", "to"]}]}

    def is_marked(self, data: dict[str, Any]) -> bool:
        keys = data.get("keys")
        means_key_ids = "from" in data and isinstance(keys, list) and any(isinstance(key, str) for key in keys)
        return super().is_marked(data) and not means_key_ids


@extend_schema_serializer(exclude_fields=("threshold", "new_threshold", "keygen_ids", "others_keygen_ids"))
class RefreshSerializer(rooms.RefreshSerializer):
    """A reshare to the same quorum."""

    room_uuid = StrictUUIDField(required=False, help_text="Without it, this vertex asks its peers.")
    reason = reason_field()

    def to_internal_value(self, data: Any) -> Any:
        if isinstance(data, dict) and "room_uuid" not in data:
            text = "A refresh keeps the quorum, and needs all of its vertices. The route `reshare` changes it."
            if errors := {name: [text] for name in ("parties", "absent") if data.get(name)}:
                raise serializers.ValidationError(errors)
        elif isinstance(data, dict):  # a room carries no reason
            data = {name: value for name, value in data.items() if name != "reason"}
        return super().to_internal_value(data)

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        calls.check_way(attrs)
        return super().validate(attrs)


class NewQuorumSerializer(ExpectedKeyMixin, _Absent):
    """A key's new quorum. `absent` also takes the keygen ids of old parties that belong to no peer."""

    synonyms = {"parties": "new_parties peers vertices members to"}
    unsupported = {
        "policy_id": NO_POLICY,
        "deletions_required": _NO_DELETIONS,
        **dict.fromkeys(("room_uuid", "keygen_ids", "others_keygen_ids"), _BY_NAMES),
    }

    key_id = KeyIdField()
    parties = NamesField(help_text="The names of all vertices of the new quorum.")
    new_threshold = QuorumField()
    callers = _proposed_callers()
    reason = reason_field()
    old_threshold = QuorumField(required=False, allow_null=True)


class ContinueSerializer(_Absent):
    pass


class ApproveSerializer(ConfirmationSerializer):
    """An operator's approval. The other fields are the terms on which this vertex takes a share of a peer's keys."""

    synonyms = {"user_id": "owner owner_id"}

    user_id = StrictUUIDField(required=False, help_text="The owner. By default a user named after the initiator.")
    policy_id = StrictUUIDField(required=False, help_text="A policy of this vertex.")
    take_rules = StrictBooleanField(
        required=False, help_text="Whether the keys get the rules that are passed on. By default only without a policy."
    )
    callers = NamesField(required=False, help_text="By default those of the policy, the request or the old quorum.")
    callers_sign_anything = StrictBooleanField(required=False, help_text="Lets `callers` ask without a judging rule.")
    keys_a_day = StrictIntegerField(
        required=False, min_value=0, max_value=MAX_KEYS_A_DAY, help_text="Also approves so many keys like this a day."
    )


class _Granted(serializers.Serializer[Any]):
    without_grant = serializers.ListField(
        child=serializers.CharField(), required=False, help_text="New parties whose `callers` lack this vertex, if any."
    )


class KeygenAnswer(_Granted):
    """The key. With a room, the answer is empty."""

    key_id = serializers.UUIDField(required=False)
    public_key = Hex(32, 33, required=False)


class MoveAcceptedAnswer(AcceptedAnswer):
    """The move has been asked for. There is one for each old quorum and each 250 keys, and `move_id` is the first."""

    move_id = serializers.UUIDField()
    move_ids = serializers.ListField(child=serializers.UUIDField())


class ResharedAnswer(_Granted):
    """The key, which its new quorum can sign with. `key_id` is the old share's if this vertex has left."""

    key_id = serializers.UUIDField()
    public_key = Hex(32, 33)
    move_id = serializers.UUIDField()
    rid = Hex(32)


class MovedAnswer(_Granted):
    """The public keys that have moved, and the reason for each other one."""

    move_ids = serializers.ListField(child=serializers.UUIDField())
    moved = serializers.ListField(child=Hex(32, 33))
    failed = serializers.DictField(child=serializers.CharField())


class StandingApprovalAnswer(serializers.Serializer[Any]):
    standing_approval_id = serializers.UUIDField()
    peer = serializers.CharField()
    scheme = serializers.ChoiceField(choices=Scheme.choices)
    parties = serializers.ListField(child=serializers.CharField())
    threshold = serializers.IntegerField()
    user_id = serializers.UUIDField()
    policy_id = serializers.UUIDField(allow_null=True)
    keys_a_day = serializers.IntegerField()
    keys_today = serializers.IntegerField(help_text="Within the last 24 hours.")
    in_force = serializers.BooleanField(help_text="False while its policy differs, or a party is no active peer.")
    created_at = serializers.DateTimeField()


class StandingApprovalListAnswer(serializers.Serializer[Any]):
    results = StandingApprovalAnswer(many=True)


class RefreshedAnswer(KeyIdAnswer):
    """The new share, and the old ones at the call's end. `GET /operations/{id}` has their present state."""

    # The stored answers of 0.2.0 and earlier lack these fields.
    rid = Hex(32, required=False)
    reshare_state = serializers.ChoiceField(choices=Reshare.State.choices, required=False)
    old_shares_erased = serializers.BooleanField(required=False, help_text="Whether every party has erased its own.")
    old_shares_lost = serializers.BooleanField(
        required=False, help_text="Whether all that remain are recorded as lost."
    )
    awaited = serializers.ListField(
        child=serializers.CharField(),
        required=False,
        help_text="The vertices that have yet to erase, by name or else by keygen id. Empty after an abort.",
    )
