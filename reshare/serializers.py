"""Serializers of requests and answers about reshares."""

from typing import Any, get_args

from django.conf import settings
from drf_spectacular.utils import extend_schema_field, extend_schema_serializer
from rest_framework import serializers

from keys.models import Scheme
from keys.party_lists import MAX_PARTIES
from keys.serializers.answer_fields import Hex, KeygenId, PartyNames
from keys.serializers.people import ACCEPT_KIT_RISK
from keys.serializers.rooms import NO_POLICY, ExpectedKeyMixin, IdListField, IdListMixin, QuorumField, RoomSerializer
from keys.validation.fields import (
    MAX_NAME,
    HexField,
    KeyIdField,
    StrictBooleanField,
    StrictCharField,
    StrictDictField,
    StrictIntegerField,
    StrictKeyIdField,
    StrictListField,
    StrictUUIDField,
)
from keys.validation.unknown_fields import RequestSerializer, UnsupportedField
from mpc.wire import MAX_RECEIPT_BYTES, MAX_RECEIPTS
from reshare.account.serializers import OldHolderAnswer, TimelineEntryAnswer
from reshare.engine.alarms import Alarm
from reshare.models import Move, Reshare
from reshare.orders.decisions import CHOICES
from reshare.services.move_keys import MAX_KEYS, Stage
from vertex.openapi import BackupsDecisionSerializer, ErrorSerializer, PeerOutcomeSerializer


@extend_schema_field({"type": "integer", "minimum": 1, "maximum": settings.VERTEX_MAX_PARTIES})
class DeletionsField(StrictIntegerField):
    """The number of deletions that complete a reshare. The service checks its range (`bad_n_and_t_params`)."""


class ReshareSerializer(ExpectedKeyMixin, IdListMixin, RoomSerializer):
    """A request of a party of a reshare. `keygen_ids` are those of the new quorum.

    The old quorum must have the given threshold and public key."""

    unsupported = {"policy_id": NO_POLICY}

    new_threshold = QuorumField()
    deletions_required = DeletionsField(
        required=False,
        allow_null=True,
        help_text="By default n - t + 1 of the old quorum. The reshare fails unless all old parties agree on it.",
    )
    old_threshold = QuorumField(
        required=False,
        allow_null=True,
        help_text="The call fails if the key has another one. An old party checks this and `expected_pubkey` at "
        "once, a joining party when the room is full.",
    )


class JoiningSerializer(ReshareSerializer):
    """A request of a party that joins. It needs `expected_pubkey` if no party of the old quorum stays."""

    kits = StrictListField(
        child=HexField(max_bytes=32),
        required=False,
        max_length=MAX_RECEIPTS,
        help_text="The ids of all recovery kits of the key, unless operators have approved its move here.",
    )


_THRESHOLDS, _PARTIES = ("threshold", "new_threshold"), ("keygen_ids", "others_keygen_ids")


@extend_schema_serializer(exclude_fields=(*_THRESHOLDS, *_PARTIES))
class RefreshSerializer(ExpectedKeyMixin, RoomSerializer):
    """A reshare to the same quorum."""

    harmless = ("keygen_id", "old_threshold")
    unsupported = {"deletions_required": UnsupportedField("A refresh takes no number of deletions. A reshare does.")}

    # Programs repeat the fields of a keygen or a reshare. The call is refused if they describe another quorum.
    threshold = QuorumField(required=False, allow_null=True)
    new_threshold = QuorumField(required=False, allow_null=True)
    keygen_ids = IdListField(required=False, allow_null=True)
    others_keygen_ids = IdListField(required=False, allow_null=True)

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        thresholds = [value for name in _THRESHOLDS if (value := attrs.pop(name, None)) is not None]
        parties = [value for name in _PARTIES if (value := attrs.pop(name, None)) is not None]
        return attrs | {"kept_thresholds": thresholds, "kept_parties": parties}


class VoteSerializer(RequestSerializer):
    """This vertex's vote. `statement_hash` names the statement that the caller saw."""

    reason = StrictCharField(required=False, allow_blank=True, max_length=1000, default="")
    exports_destroyed = StrictBooleanField(required=False, default=False)
    statement_hash = HexField(required=False, allow_null=True)


class MoveVoteSerializer(VoteSerializer):
    """An operator's approval of a move."""

    accept_kit_risk = StrictBooleanField(required=False, default=False, help_text=ACCEPT_KIT_RISK)


class PartyAnswer(serializers.Serializer[Any]):
    keygen_id = KeygenId()
    here = serializers.BooleanField()
    role = serializers.ChoiceField(choices=["remaining", "joining", "departing"])
    stored = serializers.BooleanField(allow_null=True)
    failed = serializers.BooleanField(allow_null=True)
    vote = serializers.ChoiceField(
        choices=["confirmed", "aborted"],
        allow_null=True,
        help_text="The receipt that the party signed. A holder that only followed the others signs `confirmed` too; "
        "`old_holders` tells them apart.",
    )
    deleted = serializers.BooleanField(allow_null=True)
    completed = serializers.BooleanField(allow_null=True)


class QuorumAnswer(serializers.Serializer[Any]):
    threshold = serializers.IntegerField(allow_null=True)
    parties = serializers.ListField(child=KeygenId())


class ReshareLineAnswer(serializers.Serializer[Any]):
    reshare_id = serializers.UUIDField()
    rid = Hex(32, allow_null=True)
    state = serializers.ChoiceField(choices=Reshare.State.choices)
    role = serializers.ChoiceField(choices=Reshare.Role.choices)
    scheme = serializers.ChoiceField(choices=Scheme.choices)
    key_id = serializers.UUIDField(allow_null=True)
    old_key_id = serializers.UUIDField(allow_null=True)
    public_key = Hex(32, 33, allow_null=True)
    created_at = serializers.DateTimeField()
    completed_at = serializers.DateTimeField(allow_null=True)
    lost_at = serializers.DateTimeField(
        allow_null=True,
        help_text="Since when all old or parked shares that remain are recorded as lost. That is an end.",
    )
    alarms = serializers.ListField(
        child=serializers.ChoiceField(choices=[str(alarm) for alarm in Alarm]),
        help_text="`hung`: no outcome in time. `deletions_overdue`: old shares remain too long. `two_faces`: a "
        "party equivocated. `restored`: the keystore lacks receipts of its party. `unsigned_receipt`: a receipt "
        "lacks the signature of its party's vertex.",
    )


class SupersedeAnswer(serializers.Serializer[Any]):
    open = serializers.BooleanField()
    ordered = serializers.BooleanField()
    holding = serializers.IntegerField()
    needed = serializers.IntegerField()


class CarryAnswer(serializers.Serializer[Any]):
    open = serializers.BooleanField()
    ordered = serializers.BooleanField()
    k = serializers.IntegerField(allow_null=True)
    promised = serializers.IntegerField()
    needed = serializers.IntegerField()
    instead = Hex(32, allow_null=True)


class WaysAnswer(serializers.Serializer[Any]):
    supersede = SupersedeAnswer()
    carry = CarryAnswer()


class DecisionAnswer(serializers.Serializer[Any]):
    decision = serializers.ChoiceField(choices=list(CHOICES))
    open = serializers.BooleanField()
    why_not = serializers.CharField(allow_null=True)
    statement_hash = Hex(32)
    proposed_by = serializers.CharField(allow_null=True)
    ordered = serializers.BooleanField()


class ReshareAnswer(ReshareLineAnswer):
    k = serializers.IntegerField(allow_null=True)
    gid = Hex(32, allow_null=True)
    digest = Hex(32, allow_null=True)
    old_quorum = QuorumAnswer()
    new_quorum = QuorumAnswer()
    deletions_required = serializers.IntegerField(allow_null=True)
    parties = PartyAnswer(many=True)
    old_holders = OldHolderAnswer(many=True, help_text="How each old holder voted, and what happened to its share.")
    timeline = TimelineEntryAnswer(many=True, help_text="The steps so far, the earliest first.")
    party_names = PartyNames()
    stored = serializers.IntegerField()
    confirmed = serializers.IntegerField(help_text="The number of `parties` whose `vote` is `confirmed`.")
    deleted = serializers.IntegerField()
    confirmations_needed = serializers.IntegerField()
    deletions_needed = serializers.IntegerField()
    complete = serializers.BooleanField()
    clean = serializers.BooleanField()
    old_shares_left = serializers.IntegerField()
    known_by_all = serializers.BooleanField()
    ways_on = WaysAnswer(allow_null=True)
    decisions = DecisionAnswer(many=True)
    pause_seconds = serializers.FloatField(allow_null=True)
    conflicts = serializers.ListField(child=serializers.ListField(child=serializers.CharField()))
    waiting = serializers.CharField(allow_null=True)
    error = ErrorSerializer(allow_null=True)


class ReshareListAnswer(serializers.Serializer[Any]):
    results = ReshareLineAnswer(many=True)
    next = serializers.CharField(allow_null=True)


class PartyListSerializer(RequestSerializer):
    key_ids = StrictListField(child=StrictKeyIdField(), min_length=1, max_length=MAX_PARTIES)


class PartyListAnswer(serializers.Serializer[Any]):
    party_list = serializers.CharField(help_text="A JWT that the vertex and all listed parties have signed.")


class ReceivedRuleSerializer(RequestSerializer):
    name = StrictCharField(max_length=MAX_NAME)
    kind = StrictCharField(max_length=MAX_NAME)
    parameters = StrictDictField(required=False)
    same_as = StrictCharField(
        required=False,
        max_length=64,
        help_text="Instead of `parameters`: the SHA-256 hash of those of another rule here (docs/reference/moves.md).",
    )

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if ("parameters" in attrs) == ("same_as" in attrs):
            raise serializers.ValidationError("send either parameters or same_as")
        return attrs


class ReceivedPolicySerializer(RequestSerializer):
    """A policy of the old quorum, as `GET /moves/{move_id}` returns it there. Its grants are ignored."""

    name = StrictCharField(max_length=MAX_NAME)
    rules = StrictListField(child=ReceivedRuleSerializer(), max_length=100)


class MovedKeySerializer(RequestSerializer):
    """A key to move, and its new quorum. A vertex that joins the quorum describes the old one too."""

    harmless = ("name", "keygen_id")
    unsupported = {"deletions_required": UnsupportedField("Send it with the reshare of each key, not with the move.")}

    key_id = KeyIdField()
    keygen_ids = IdListField()
    new_threshold = QuorumField()
    old_keygen_ids = IdListField(required=False)
    old_threshold = QuorumField(required=False)
    public_key = HexField(required=False, max_bytes=33)
    policies = StrictListField(child=ReceivedPolicySerializer(), required=False, max_length=100)
    kits = StrictListField(
        child=HexField(max_bytes=MAX_RECEIPT_BYTES),
        required=False,
        max_length=MAX_RECEIPTS,
        help_text="The certificates in `facts.kits` of the old quorum's moves.",
    )
    restored = StrictBooleanField(required=False, help_text="Whether one of these moves has `facts.restored`.")


class MoveSerializer(RequestSerializer):
    """Keys to move, and the signed party lists of all other vertices that hold them before or afterwards."""

    keys = StrictListField(child=MovedKeySerializer(), min_length=1, max_length=MAX_KEYS)
    party_lists = StrictListField(
        child=StrictCharField(), required=False, default=list, max_length=2 * settings.VERTEX_MAX_PARTIES
    )


class MoveLineAnswer(serializers.Serializer[Any]):
    move_id = serializers.UUIDField()
    state = serializers.ChoiceField(choices=Move.State.choices)
    decision_id = serializers.UUIDField(allow_null=True)
    vertices = serializers.DictField(
        child=serializers.CharField(), help_text="The digits of each vertex's key, and the API user there."
    )
    peer_names = serializers.DictField(
        child=serializers.CharField(),
        help_text="For each name in `vertices` with the digits of a peer: the peer's name.",
    )
    created_at = serializers.DateTimeField()
    approved_at = serializers.DateTimeField(allow_null=True)
    stages = serializers.DictField(child=serializers.IntegerField(), help_text="The number of keys in each stage.")


class MoveListAnswer(serializers.Serializer[Any]):
    results = MoveLineAnswer(many=True)
    next = serializers.CharField(allow_null=True)


class MovedKeyAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField()
    public_key = Hex(32, 33)
    keygen_ids = serializers.ListField(child=KeygenId())
    facts = serializers.DictField(help_text="What operators were shown about this key.")
    stage = serializers.ChoiceField(choices=get_args(Stage))
    rid = Hex(32, allow_null=True)
    waits_for = serializers.ListField(child=serializers.CharField(), help_text="Vertices with an old share.")
    waits_for_parties = serializers.ListField(child=KeygenId(), help_text="The parties of these old shares.")
    lost = serializers.BooleanField(
        help_text="Whether all these old shares are recorded as lost, so that none is awaited."
    )
    reason = serializers.CharField(allow_null=True)


class PlanAnswer(serializers.Serializer[Any]):
    """A move through one vertex. Vertices have this vertex's names for them."""

    initiator = serializers.CharField()
    driver = serializers.CharField(help_text="The vertex that asks the others. Their outcomes are as it reports them.")
    staying = serializers.ListField(child=serializers.CharField())
    leaving = serializers.ListField(child=serializers.CharField())
    joining = serializers.ListField(child=serializers.CharField())
    absent = serializers.ListField(child=serializers.CharField())
    old_threshold = serializers.IntegerField()
    new_threshold = serializers.IntegerField()
    until = serializers.DateTimeField(help_text="No reshare begins after this time.")
    state = serializers.ChoiceField(choices=["checking", "deciding", "running", "done", "failed"])
    reason = serializers.CharField(allow_null=True)
    operation_id = serializers.UUIDField(allow_null=True)
    vertices = PeerOutcomeSerializer(many=True)
    without_grant = serializers.ListField(
        child=serializers.CharField(),
        help_text="Joining vertices whose `callers` lack this one, if it is the initiator.",
    )


class MoveAnswer(MoveLineAnswer):
    plan = PlanAnswer(allow_null=True)
    backups_decision = BackupsDecisionSerializer(allow_null=True)
    keys = MovedKeyAnswer(many=True)
    party_names = PartyNames()


class ReportSerializer(RequestSerializer):
    move_id = StrictUUIDField(required=False, help_text="Only this move.")
    key_id = KeyIdField(required=False, help_text="Only this key, with all its generations.")
    until = StrictCharField(required=False, max_length=64, help_text="The last day or time, which is included.")

    def get_fields(self) -> Any:
        text = "The first day or time, such as `2026-01-31` or `2026-01-31T14:05`. UTC, unless it has an offset."
        return super().get_fields() | {"from": StrictCharField(required=False, max_length=64, help_text=text)}


class ReportAnswer(serializers.Serializer[Any]):
    verdict = serializers.CharField(help_text="The report's first line.")
    settled = serializers.BooleanField(
        help_text="Each key has new shares, and no old share, parked share, old backup, whole key or kit is left."
    )
    only_kits_stand = serializers.BooleanField(help_text="The keys would be settled without their recovery kits.")
    only_lost_shares_stand = serializers.BooleanField(
        help_text="Besides any kits, all that is left are shares that operators have recorded as lost, too few to sign."
    )
    text = serializers.CharField(help_text="The report, as `vertex verify_moves` prints it with the peers' cards.")
    page = serializers.CharField(help_text="The same as an HTML file, for printing.")
    proof = serializers.CharField(help_text="The file for `vertex verify_moves`, in the format `vertex-moves/2`.")
