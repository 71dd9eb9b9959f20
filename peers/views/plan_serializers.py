"""Requests and answers about new keys, moves and refreshes through one vertex."""

from typing import Any, ClassVar

from django.conf import settings
from drf_spectacular.utils import extend_schema_serializer
from rest_framework import serializers

from keys.models import Scheme
from keys.serializers import calls, help_texts
from keys.serializers.answer_fields import Hex
from keys.serializers.answers import KeyIdAnswer
from keys.serializers.people import ConfirmationSerializer
from keys.serializers.rooms import NO_POLICY, ONE_ID_LIST, ExpectedKeyMixin, QuorumField
from keys.validation.fields import (
    MAX_NAME,
    KeyIdField,
    NameField,
    StrictBooleanField,
    StrictCharField,
    StrictIntegerField,
    StrictKeyIdField,
    StrictListField,
    StrictUUIDField,
)
from keys.validation.synonyms import WIDE_IF_OMITTED
from keys.validation.unknown_fields import RequestSerializer, UnsupportedField, without_nulls
from peers.plans.content import MAX_REQUEST_REASON
from peers.plans.terms import MAX_KEYS_A_DAY
from reshare.models import Reshare
from reshare.serializers import moves, start
from vertex.openapi import AcceptedAnswer, constrained

MAX_NAMED_KEYS = 10_000
_BY_NAMES = UnsupportedField("This request takes vertex names. Keygen IDs are only for requests that use a room.")
_NO_DELETIONS = UnsupportedField(
    "A quorum change requested through one vertex completes after n - t + 1 deletions. To require more, use a room."
)


class NamesField(StrictListField):
    """The names of vertices: this vertex's own, or those of its peers."""

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(child=NameField(max_length=MAX_NAME), max_length=2 * settings.VERTEX_MAX_PARTIES, **kwargs)


class _Absent(RequestSerializer):
    synonyms = {"absent": "without gone missing skip"}

    absent = NamesField(
        required=False,
        default=list,
        help_text="Names of leaving vertices to go ahead without, because they are down or refuse.",
    )


def _proposed_callers() -> NamesField:
    return NamesField(
        required=False, help_text="Names of the vertices that you propose may request signatures. Only without a room."
    )


def reason_field() -> NameField:
    """Return the field for the reason of a request through one vertex."""
    text = "One line that explains the request to the operators of all vertices. Only without a room."
    return NameField(required=False, allow_blank=True, allow_null=True, max_length=MAX_REQUEST_REASON, help_text=text)


class _KeygenByNames(RequestSerializer):
    unsupported = calls.KeygenSerializer.unsupported
    synonyms = {"parties": "peers vertices members"}

    parties = NamesField(help_text="Names of all vertices that get a share, including this one. Only without a room.")
    threshold = QuorumField(help_text=help_texts.THRESHOLD)
    name = NameField(
        required=False,
        allow_blank=True,
        default="",
        max_length=MAX_NAME,
        help_text="Name of the key. If omitted or empty, the scheme and the date are used. Only without a room.",
    )
    num_parties = QuorumField(required=False)
    callers = _proposed_callers()
    reason = reason_field()

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if attrs.pop("num_parties", None) not in (None, len(attrs["parties"])):
            raise serializers.ValidationError(
                {"num_parties": ("Omit this field, or set it to the number of vertices in `parties`.")}
            )
        return attrs


class _MoveByNames(_Absent):
    references = "key_ids"
    unsupported = {
        "deletions_required": _NO_DELETIONS,
        "new_threshold": UnsupportedField("This endpoint keeps each key's threshold unchanged."),
    }
    synonyms = {"key_ids": "keys key_id public_keys", "from": "leaving source", "to": "joining target"}

    to = NameField(max_length=MAX_NAME, help_text="Name of the vertex that joins.")
    callers = _proposed_callers()
    reason = reason_field()
    key_ids = StrictListField(
        child=StrictKeyIdField(),
        required=False,
        min_length=1,
        max_length=MAX_NAMED_KEYS,
        help_text="The keys to move. Defaults to all your keys of which `from` holds a share.",
    )

    def get_fields(self) -> dict[str, Any]:
        return {
            "from": NameField(max_length=MAX_NAME, help_text="Name of the vertex that leaves."),
            **super().get_fields(),
        }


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
        if isinstance(data, dict):
            data = without_nulls(data, (self.fields.keys() - WIDE_IF_OMITTED) | self.marks)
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


_ROOM_FIELDS = frozenset({"room_uuid", "room_size", "relay_address", "key_id", "keygen_ids", "others_keygen_ids"})
_KEYGEN_WAYS = [
    {"required": ["key_id", "room_uuid", "num_parties"], **ONE_ID_LIST},
    {"required": ["parties"], "not": {"anyOf": [{"required": [name]} for name in sorted(_ROOM_FIELDS)]}},
]


@constrained(required=["threshold"], allOf=[{"anyOf": _KEYGEN_WAYS}])
class KeygenSerializer(_TwoWays):
    """A new key. Send `parties`, or else `room_uuid`, `key_id`, `num_parties` and `keygen_ids`."""

    with_rooms, by_names = calls.KeygenSerializer, _KeygenByNames
    marks = _ROOM_FIELDS
    unsupported, harmless = calls.KeygenSerializer.unsupported, calls.KeygenSerializer.harmless


@constrained(allOf=[{"anyOf": [{"required": ["keys"]}, {"required": ["from", "to"]}]}])
class MoveSerializer(_TwoWays):
    """Keys to move: either `from` and `to` by name, or `keys` with the other vertices' signed `party_lists`."""

    with_rooms, by_names = moves.MoveSerializer, _MoveByNames
    marks = frozenset({"keys", "party_lists"})

    def run_validation(self, data: Any = serializers.empty) -> Any:
        if isinstance(data, dict) and data.get("keys", ()) is None and "from" in data and "key_ids" not in data:
            raise serializers.ValidationError({"keys": "This field may not be null. Omit it to move all keys."})
        return super().run_validation(data)

    def is_marked(self, data: dict[str, Any]) -> bool:
        keys = data.get("keys")
        means_key_ids = "from" in data and isinstance(keys, list) and any(isinstance(key, str) for key in keys)
        return super().is_marked(data) and not means_key_ids


@extend_schema_serializer(exclude_fields=("threshold", "new_threshold", "keygen_ids", "others_keygen_ids"))
class RefreshSerializer(start.RefreshSerializer):
    """A reshare to the same quorum."""

    room_uuid = StrictUUIDField(
        required=False,
        help_text="ID of the room in which all parties meet. Omit it to have this vertex invite its peers.",
    )
    reason = reason_field()

    def to_internal_value(self, data: Any) -> Any:
        if isinstance(data, dict) and "room_uuid" not in data:
            text = (
                "A refresh keeps the same quorum and needs all of its vertices. To change the quorum, use the "
                "`reshare` endpoint."
            )
            if errors := {name: [text] for name in ("parties", "absent") if data.get(name)}:
                raise serializers.ValidationError(errors)
        elif isinstance(data, dict):  # a room carries no reason
            data = {name: value for name, value in data.items() if name != "reason"}
        return super().to_internal_value(data)

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        calls.check_way(attrs)
        return attrs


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
    new_threshold = QuorumField(help_text=help_texts.NEW_THRESHOLD)
    callers = _proposed_callers()
    reason = reason_field()
    old_threshold = QuorumField(
        required=False,
        allow_null=True,
        help_text="If given, the request fails unless this is the key's current threshold.",
    )


class ContinueSerializer(_Absent):
    pass


class ApproveSerializer(ConfirmationSerializer):
    """An operator's approval. The other fields are the terms on which this vertex takes a share of a peer's keys."""

    synonyms = {"user_id": "owner owner_id"}

    user_id = StrictUUIDField(
        required=False,
        help_text="ID of the API user that will own the new shares. Defaults to their former owner if this vertex "
        "has held the keys before. Otherwise it defaults to the user named after the initiator, which is created "
        "without an API key if necessary, and is required if that user has API keys.",
    )
    policy_id = StrictUUIDField(
        required=False, help_text="ID of a policy for the new shares. It is copied if the callers or rules differ."
    )
    take_rules = StrictBooleanField(
        required=False,
        help_text="Whether to adopt the rules that the other vertices send. Defaults to true unless you choose a "
        "policy.",
    )
    decline_rules = StrictListField(
        child=StrictCharField(max_length=16),
        max_length=1000,
        required=False,
        help_text="IDs of rules not to adopt, from `plan.passed_rules` in the decision's statement.",
    )
    callers = NamesField(
        required=False,
        help_text=f"{help_texts.CALLERS} Defaults to the callers of the policy, the request or the old quorum.",
    )
    callers_sign_anything = StrictBooleanField(required=False, help_text=f"{help_texts.SIGN_ANYTHING} Off by default.")
    keys_a_day = StrictIntegerField(
        required=False,
        min_value=0,
        max_value=MAX_KEYS_A_DAY,
        help_text="Creates a standing approval for this many further keys per 24 hours, with the same initiator, "
        "quorum and settings.",
    )


class _Granted(serializers.Serializer[Any]):
    without_grant = serializers.ListField(
        child=serializers.CharField(),
        required=False,
        help_text="Names of new holders that won't sign at this vertex's request, because their `callers` don't "
        "include it.",
    )


class KeygenAnswer(_Granted):
    """The new key. The response is empty if the request named a room."""

    key_id = serializers.UUIDField(required=False, help_text=help_texts.KEY_ID)
    public_key = Hex(32, 33, required=False, help_text=help_texts.PUBLIC_KEY)


class MoveAcceptedAnswer(AcceptedAnswer):
    """The move has been requested. Each move covers up to 250 keys with the same old quorum."""

    move_id = serializers.UUIDField(help_text="The first of `move_ids`.")
    move_ids = serializers.ListField(
        child=serializers.UUIDField(), help_text="IDs of all moves that the request was split into."
    )


class ResharedAnswer(_Granted):
    """A key whose new quorum can now sign."""

    key_id = serializers.UUIDField(help_text="ID of the new share, or of the old one if this vertex has left.")
    public_key = Hex(32, 33, help_text=help_texts.PUBLIC_KEY)
    move_id = serializers.UUIDField(help_text="ID of the move, for `GET /moves/{move_id}`.")
    rid = Hex(32, help_text=help_texts.RID)


class MovedAnswer(_Granted):
    """The result of a move."""

    move_ids = serializers.ListField(
        child=serializers.UUIDField(), help_text="IDs of all moves that the request was split into."
    )
    moved = serializers.ListField(child=Hex(32, 33), help_text="Public keys of the keys that have moved.")
    failed = serializers.DictField(
        child=serializers.CharField(),
        help_text="Why each remaining key didn't move, or has an unknown outcome, by public key.",
    )


class StandingApprovalAnswer(serializers.Serializer[Any]):
    standing_approval_id = serializers.UUIDField(help_text="ID of the standing approval.")
    peer = serializers.CharField(help_text="Name of the peer that may request keys.")
    scheme = serializers.ChoiceField(choices=Scheme.choices, help_text=help_texts.SCHEME)
    parties = serializers.ListField(
        child=serializers.CharField(), help_text="Names of the vertices that must hold each key."
    )
    threshold = serializers.IntegerField(help_text=help_texts.THRESHOLD)
    user_id = serializers.UUIDField(help_text=help_texts.OWNER)
    policy_id = serializers.UUIDField(allow_null=True, help_text="ID of the policy that the keys get, if any.")
    keys_a_day = serializers.IntegerField(help_text="Maximum number of keys in 24 hours.")
    keys_today = serializers.IntegerField(help_text="Number of keys approved in the last 24 hours.")
    in_force = serializers.BooleanField(
        help_text="False while the policy differs from the approved one, or a party is not an active peer."
    )
    created_at = serializers.DateTimeField(help_text="When operators granted it.")


class StandingApprovalListAnswer(serializers.Serializer[Any]):
    results = StandingApprovalAnswer(many=True, help_text="All standing approvals.")


class RefreshedAnswer(KeyIdAnswer):
    """The new share, and the state of the old ones. Poll `GET /operations/{operation_id}` for updates."""

    # A stored answer may lack these fields.
    rid = Hex(32, required=False, help_text=help_texts.RID)
    reshare_state = serializers.ChoiceField(
        choices=Reshare.State.choices, required=False, help_text=help_texts.RESHARE_STATE
    )
    old_shares_erased = serializers.BooleanField(
        required=False,
        help_text="Whether every party has erased its old share. It is false even in the state `clean` if only a "
        "restored copy was erased, until that holder's operators state that the original is destroyed.",
    )
    old_shares_lost = serializers.BooleanField(
        required=False, help_text="Whether all remaining old shares are written off as lost, stolen or refused."
    )
    awaited = serializers.ListField(
        child=serializers.CharField(),
        required=False,
        help_text="The vertices that have yet to erase, by name or else by keygen id. Empty after an abort.",
    )
