"""Requests and responses about moves, which change the quorum of many keys."""

from typing import Any, get_args

from django.conf import settings
from rest_framework import serializers

from keys.party_lists import MAX_PARTIES
from keys.serializers import help_texts
from keys.serializers.answer_fields import Hex, KeygenId, PartyNames
from keys.serializers.rooms import IdListField, QuorumField
from keys.validation.fields import (
    MAX_NAME,
    HexField,
    KeyIdField,
    StrictBooleanField,
    StrictCharField,
    StrictDictField,
    StrictKeyIdField,
    StrictListField,
    StrictUUIDField,
)
from keys.validation.unknown_fields import RequestSerializer, UnsupportedField
from mpc.wire import MAX_RECEIPT_BYTES, MAX_RECEIPTS
from reshare.models import Move
from reshare.serializers.progress import VoteSerializer
from reshare.services.move_keys import MAX_KEYS, Stage
from vertex.openapi import BackupsDecisionSerializer, PeerOutcomeSerializer, with_values


class MoveVoteSerializer(VoteSerializer):
    """An operator's approval of a move."""

    accept_kit_risk = StrictBooleanField(required=False, default=False, help_text=help_texts.ACCEPT_KIT_RISK)


class PartyListSerializer(RequestSerializer):
    key_ids = StrictListField(
        child=StrictKeyIdField(), min_length=1, max_length=MAX_PARTIES, help_text="The shares whose parties to list."
    )


class PartyListAnswer(serializers.Serializer[Any]):
    party_list = serializers.CharField(help_text="A JWT that the vertex and all listed parties have signed.")


class ReceivedRuleSerializer(RequestSerializer):
    name = StrictCharField(max_length=MAX_NAME, help_text="Name of the rule.")
    kind = StrictCharField(max_length=MAX_NAME, help_text="Type of the rule. See docs/reference/rules.md.")
    parameters = StrictDictField(required=False, help_text="The rule's settings. Send either this or `same_as`.")
    same_as = StrictCharField(
        required=False,
        max_length=64,
        help_text="SHA-256 of another rule's identical `parameters` in this request, as compact UTF-8 JSON with "
        "sorted names.",
    )

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if ("parameters" in attrs) == ("same_as" in attrs):
            raise serializers.ValidationError("send either parameters or same_as")
        return attrs


class ReceivedPolicySerializer(RequestSerializer):
    """A policy of the old quorum, as `GET /moves/{move_id}` returns it there. Its grants are ignored."""

    name = StrictCharField(max_length=MAX_NAME, help_text="Name of the policy.")
    rules = StrictListField(child=ReceivedRuleSerializer(), max_length=100, help_text="The policy's rules.")


class MovedKeySerializer(RequestSerializer):
    """A key to move, and its new quorum. A vertex that joins the quorum describes the old one too."""

    harmless = ("name", "keygen_id")
    wide_if_omitted = ("policies", "kits", "restored")
    unsupported = {"deletions_required": UnsupportedField("Send it with the reshare of each key, not with the move.")}

    key_id = KeyIdField()
    keygen_ids = IdListField(help_text="Keygen IDs of the new quorum.")
    new_threshold = QuorumField(help_text=help_texts.NEW_THRESHOLD)
    old_keygen_ids = IdListField(required=False, help_text="Keygen IDs of the old quorum. Only for a joining vertex.")
    old_threshold = QuorumField(required=False, help_text="Threshold of the old quorum. Only for a joining vertex.")
    public_key = HexField(required=False, max_bytes=33, help_text="The public key in hex. Only for a joining vertex.")
    policies = StrictListField(
        child=ReceivedPolicySerializer(),
        required=False,
        max_length=100,
        help_text="The old quorum's policies, for a joining vertex to adopt.",
    )
    kits = StrictListField(
        child=HexField(max_bytes=MAX_RECEIPT_BYTES),
        required=False,
        max_length=MAX_RECEIPTS,
        help_text="The certificates in `facts.kits` of the old quorum's moves.",
    )
    restored = StrictBooleanField(
        required=False, help_text="Whether any of the old quorum's moves has `facts.restored` for this key."
    )


class MoveSerializer(RequestSerializer):
    """Keys to move, and the signed party lists of all other vertices that hold them before or afterwards."""

    keys = StrictListField(
        child=MovedKeySerializer(),
        min_length=1,
        max_length=MAX_KEYS,
        help_text="The keys and their new quorums, for a move with rooms.",
    )
    party_lists = StrictListField(
        child=StrictCharField(),
        required=False,
        default=list,
        max_length=2 * settings.VERTEX_MAX_PARTIES,
        help_text="Each other vertex's `party_list`, from `POST /party-list`. Only with `keys`.",
    )


class MoveLineAnswer(serializers.Serializer[Any]):
    move_id = serializers.UUIDField(help_text="ID of the move, for `GET /moves/{move_id}`.")
    state = serializers.ChoiceField(
        choices=Move.State.choices,
        help_text=with_values(
            "What this vertex's operators have decided. For progress, see `stages`.",
            waiting="They have not decided yet.",
            approved="The keys may move.",
            paused="No further deletions are confirmed until they approve again.",
            rejected="The move was rejected.",
        ),
    )
    decision_id = serializers.UUIDField(
        allow_null=True, help_text="ID of the operators' decision about the move, if any."
    )
    vertices = serializers.DictField(
        child=serializers.CharField(), help_text="The fingerprint and API user of each vertex, by its name."
    )
    peer_names = serializers.DictField(
        child=serializers.CharField(),
        help_text="This vertex's name for each entry of `vertices` whose fingerprint matches a peer.",
    )
    created_at = serializers.DateTimeField(help_text="When the move was requested.")
    approved_at = serializers.DateTimeField(allow_null=True, help_text="When the move was approved, if it has been.")
    stages = serializers.DictField(child=serializers.IntegerField(), help_text="The number of keys in each stage.")


class MoveListAnswer(serializers.Serializer[Any]):
    results = MoveLineAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)


class MovedKeyAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField(help_text=help_texts.KEY_ID)
    public_key = Hex(32, 33, help_text=help_texts.PUBLIC_KEY)
    keygen_ids = serializers.ListField(child=KeygenId(), help_text="Keygen IDs of the new quorum.")
    facts = serializers.DictField(help_text="What operators were shown about this key.")
    stage = serializers.ChoiceField(
        choices=get_args(Stage),
        help_text=with_values(
            "Progress of this key.",
            refused="This vertex skips the key. Others may still complete a reshare that has started.",
            waiting="Its reshare has not started.",
            moving="The new shares are being created.",
            stored="The new shares are computed. Once all are stored, the old holders vote on deleting theirs.",
            committed="Enough have confirmed, and are erasing their shares.",
            moved="The new quorum can sign.",
            failed="The latest reshare failed, or was aborted or superseded.",
        ),
    )
    rid = Hex(32, allow_null=True, help_text="ID of the key's latest reshare, if any.")
    waits_for = serializers.ListField(
        child=serializers.CharField(), help_text="Names of the vertices that have yet to erase their old share."
    )
    waits_for_parties = serializers.ListField(child=KeygenId(), help_text="Keygen IDs of the parties in `waits_for`.")
    lost = serializers.BooleanField(
        help_text="Whether all these old shares are written off as lost, stolen or refused, so that none is awaited."
    )
    reason = serializers.CharField(allow_null=True, help_text="Why the key was refused or failed, if known.")


class PlanAnswer(serializers.Serializer[Any]):
    """A move that one vertex coordinates. All names are those used at this vertex."""

    initiator = serializers.CharField(help_text="The vertex that requested the move.")
    driver = serializers.CharField(
        help_text="The vertex that currently coordinates it, and reports the others' outcomes."
    )
    staying = serializers.ListField(
        child=serializers.CharField(), help_text="Vertices in both the old and the new quorum."
    )
    leaving = serializers.ListField(child=serializers.CharField(), help_text="Vertices that leave the quorum.")
    joining = serializers.ListField(child=serializers.CharField(), help_text="Vertices that join the quorum.")
    absent = serializers.ListField(
        child=serializers.CharField(), help_text="Leaving vertices that the move goes ahead without."
    )
    renews = serializers.CharField(
        required=False, help_text="The vertex that stays, but replaces its party because it has renewed its identity."
    )
    old_threshold = serializers.IntegerField(help_text="Threshold of the old quorum.")
    new_threshold = serializers.IntegerField(help_text=help_texts.NEW_THRESHOLD)
    until = serializers.DateTimeField(help_text="No reshare begins after this time.")
    state = serializers.ChoiceField(
        choices=["checking", "deciding", "running", "done", "failed"],
        help_text=with_values(
            "Overall progress.",
            checking="The vertices are validating the request.",
            deciding="Waiting for operators.",
            running="The keys are being reshared.",
            done="Ended, and at least one key has moved.",
            failed="Ended, and this vertex knows of no key that has moved.",
        ),
    )
    reason = serializers.CharField(allow_null=True, help_text="Why the move stopped or left keys out, if it did.")
    operation_id = serializers.UUIDField(
        allow_null=True, help_text="ID of the move's operation at this vertex, if it has one."
    )
    vertices = PeerOutcomeSerializer(many=True, help_text="The progress of each vertex.")
    without_grant = serializers.ListField(
        child=serializers.CharField(),
        help_text="Joining vertices whose `callers` don't include this vertex. Only known to an initiator that stays.",
    )


class MoveAnswer(MoveLineAnswer):
    plan = PlanAnswer(allow_null=True, help_text="Quorums and progress of the vertices. Null for a move with rooms.")
    backups_decision = BackupsDecisionSerializer(
        allow_null=True, help_text="The pending decision to declare old backups destroyed, if any."
    )
    held_keys = serializers.IntegerField(help_text="Number of keys that wait for a lost or unresponsive new holder.")
    held_for = serializers.ListField(child=serializers.CharField(), help_text="The vertices of those holders.")
    keys = MovedKeyAnswer(many=True, help_text="The progress of each key.")
    party_names = PartyNames()


class ReportSerializer(RequestSerializer):
    move_id = StrictUUIDField(required=False, help_text="Limits the report to this move.")
    key_id = KeyIdField(required=False, help_text="Limits the report to this key, with all its generations.")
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
        help_text="Besides any kits, all that is left are lost, stolen or refused shares, too few to sign."
    )
    keystore_copies_could_sign = serializers.BooleanField(
        help_text="Erased shares may survive in copies of enough keystores to sign. The other flags are then false."
    )
    text = serializers.CharField(help_text="The report, as `vertex verify_moves` prints it with the peers' cards.")
    page = serializers.CharField(help_text="The same as an HTML file, for printing.")
    proof = serializers.CharField(help_text="The file for `vertex verify_moves`, in the format `vertex-moves/2`.")
