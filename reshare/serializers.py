"""Serializers of requests and answers about reshares."""

from typing import Any, get_args

from django.conf import settings
from drf_spectacular.utils import extend_schema_field, extend_schema_serializer
from rest_framework import serializers

from keys.models import Scheme
from keys.party_lists import MAX_PARTIES
from keys.serializers import help_texts
from keys.serializers.answer_fields import Hex, KeygenId, PartyNames
from keys.serializers.people import DecisionSerializer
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
from reshare.possession.serializers import NewHolderAnswer
from reshare.services.move_keys import MAX_KEYS, Stage
from vertex.openapi import BackupsDecisionSerializer, ErrorSerializer, PeerOutcomeSerializer, with_values


@extend_schema_field({"type": "integer", "minimum": 1, "maximum": settings.VERTEX_MAX_PARTIES})
class DeletionsField(StrictIntegerField):
    """The number of deletions that complete a reshare. The service checks its range (`bad_n_and_t_params`)."""


class ReshareSerializer(ExpectedKeyMixin, IdListMixin, RoomSerializer):
    """One party's request to reshare a key in a room. `keygen_ids` lists the new quorum."""

    unsupported = {"policy_id": NO_POLICY}

    new_threshold = QuorumField(help_text=help_texts.NEW_THRESHOLD)
    deletions_required = DeletionsField(
        required=False,
        allow_null=True,
        help_text="Number of old shares that must be erased before the new ones can sign. The default and minimum is "
        "n - t + 1 of the old quorum. All old parties must agree on it.",
    )
    old_threshold = QuorumField(
        required=False,
        allow_null=True,
        help_text="If given, the request fails unless this is the key's current threshold. An old party checks this "
        "and `expected_pubkey` immediately, and a joining party once the room is full.",
    )


class JoiningSerializer(ReshareSerializer):
    """A joining party's request. `expected_pubkey` is required if no party of the old quorum stays."""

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
    unsupported = {"deletions_required": UnsupportedField("This field applies only to a reshare, not to a refresh.")}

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
    """This vertex's vote on deleting its old share."""

    reason = StrictCharField(required=False, allow_blank=True, max_length=1000, default="", help_text=help_texts.REASON)
    exports_destroyed = StrictBooleanField(required=False, default=False, help_text=help_texts.EXPORTS_DESTROYED)
    statement_hash = HexField(required=False, allow_null=True, help_text=help_texts.SEEN_HASH)


class WaiverSerializer(DecisionSerializer):
    """An operator's approval of a waiver."""

    checked_with_holders = StrictBooleanField(
        required=False,
        default=False,
        help_text="Must be true. It states that you have asked the holders whether they still have their new shares.",
    )


class MoveVoteSerializer(VoteSerializer):
    """An operator's approval of a move."""

    accept_kit_risk = StrictBooleanField(required=False, default=False, help_text=help_texts.ACCEPT_KIT_RISK)


class PartyAnswer(serializers.Serializer[Any]):
    keygen_id = KeygenId(help_text=help_texts.KEYGEN_ID)
    here = serializers.BooleanField(help_text="Whether this vertex is the holder.")
    role = serializers.ChoiceField(
        choices=["remaining", "joining", "departing"],
        help_text="Whether the party is in both quorums (`remaining`), only the new one (`joining`) or only the old "
        "one (`departing`).",
    )
    stored = serializers.BooleanField(
        allow_null=True, help_text="Whether it has stored its new share. Null for a departing party."
    )
    failed = serializers.BooleanField(
        allow_null=True, help_text="Whether it has reported failing to store its new share. Null for a departing party."
    )
    vote = serializers.ChoiceField(
        choices=["confirmed", "aborted"],
        allow_null=True,
        help_text="The vote that the party signed on deleting the old shares: `confirmed`, `aborted`, or null for "
        "none. A holder that only followed the others also signs `confirmed`; `old_holders` tells them apart.",
    )
    deleted = serializers.BooleanField(
        allow_null=True,
        help_text="Whether it has signed a receipt for erasing its old share. Null for a joining party.",
    )
    completed = serializers.BooleanField(
        allow_null=True,
        help_text="Whether it has acknowledged that the reshare is complete. Null for a departing party.",
    )


class QuorumAnswer(serializers.Serializer[Any]):
    threshold = serializers.IntegerField(allow_null=True, help_text=f"{help_texts.THRESHOLD} Null if not yet known.")
    parties = serializers.ListField(child=KeygenId(), help_text="Keygen IDs of the quorum's parties.")


class ReshareLineAnswer(serializers.Serializer[Any]):
    reshare_id = serializers.UUIDField(help_text="ID of the reshare at this vertex only.")
    rid = Hex(32, allow_null=True, help_text=f"{help_texts.RID} Null until all parties have joined.")
    state = serializers.ChoiceField(choices=Reshare.State.choices, help_text=help_texts.RESHARE_STATE)
    role = serializers.ChoiceField(
        choices=Reshare.Role.choices,
        help_text="Whether this vertex is in both quorums (`existing`), only the new one (`joining`) or only the old "
        "one (`departing`).",
    )
    scheme = serializers.ChoiceField(choices=Scheme.choices, help_text=help_texts.SCHEME)
    key_id = serializers.UUIDField(allow_null=True, help_text="ID of this vertex's new share, if it has one.")
    old_key_id = serializers.UUIDField(allow_null=True, help_text="ID of this vertex's old share, if it had one.")
    public_key = Hex(32, 33, allow_null=True, help_text=help_texts.PUBLIC_KEY)
    created_at = serializers.DateTimeField(help_text="When this vertex recorded the reshare.")
    completed_at = serializers.DateTimeField(
        allow_null=True, help_text="When this vertex learned that the reshare is complete, if it has."
    )
    lost_at = serializers.DateTimeField(
        allow_null=True,
        help_text="When all remaining old or parked shares were recorded as lost. If it is set, stop waiting for "
        "`clean`.",
    )
    alarms = serializers.ListField(
        child=serializers.ChoiceField(choices=[str(alarm) for alarm in Alarm]),
        help_text=with_values(
            "Problems that need an operator's attention.",
            hung="The reshare had no outcome by its deadline.",
            deletions_overdue="Old shares have remained for too long.",
            two_faces="A party signed contradictory receipts.",
            restored="The keystore lacks receipts that its own party signed.",
            unsigned_receipt="A receipt lacks the signature of its party's vertex.",
            share_missing="A new holder has lost its share, so the deletions are held.",
            holder_silent="A new holder has not answered a request to prove its share.",
        ),
    )


class SupersedeAnswer(serializers.Serializer[Any]):
    open = serializers.BooleanField(help_text="Whether operators can choose this option now.")
    ordered = serializers.BooleanField(help_text="Whether this vertex's operators have already chosen this option.")
    holding = serializers.IntegerField(
        help_text="Number of old parties that still have their share, as far as this vertex knows."
    )
    needed = serializers.IntegerField(help_text="Number of them that another reshare needs.")


class CarryAnswer(serializers.Serializer[Any]):
    open = serializers.BooleanField(help_text="Whether operators can choose this option now.")
    ordered = serializers.BooleanField(help_text="Whether this vertex's operators have already chosen this option.")
    k = serializers.IntegerField(allow_null=True, help_text="Ballot number of the latest proposal, if any.")
    promised = serializers.IntegerField(help_text="Number of old parties that have agreed to that proposal.")
    needed = serializers.IntegerField(help_text="Number of old parties that must agree.")
    instead = Hex(32, allow_null=True, help_text="The `rid` of a newer reshare that must be proposed instead, if any.")


class WaysAnswer(serializers.Serializer[Any]):
    supersede = SupersedeAnswer(help_text="The option of replacing this reshare with another one.")
    carry = CarryAnswer(help_text="The option of proposing this committed reshare again, so that it completes.")


class DecisionAnswer(serializers.Serializer[Any]):
    decision = serializers.ChoiceField(
        choices=list(CHOICES),
        help_text=with_values(
            "The action, which is also the last part of its route.",
            supersede="Let another reshare replace this one.",
            carry="Propose this committed reshare again.",
            agree="Continue despite suspicious receipts or a restored keystore.",
            discard="Destroy the unused new share of an aborted reshare.",
            waive="Go ahead without the proofs of the new holders that are lost or not responding.",
        ),
    )
    open = serializers.BooleanField(help_text="Whether operators can choose this option now.")
    why_not = serializers.CharField(allow_null=True, help_text="Why it can't be chosen, or null if it is `open`.")
    statement_hash = Hex(32, help_text=help_texts.STATEMENT_HASH)
    proposed_by = serializers.CharField(allow_null=True, help_text=help_texts.PROPOSED_BY)
    ordered = serializers.BooleanField(help_text="Whether this vertex's operators have already chosen this option.")


class ReshareAnswer(ReshareLineAnswer):
    k = serializers.IntegerField(
        allow_null=True,
        help_text="Ballot number, which orders competing reshares of the same shares. Null until it is known.",
    )
    gid = Hex(32, allow_null=True, help_text="ID of the generation of shares being replaced, once it is known.")
    digest = Hex(
        32,
        allow_null=True,
        help_text="Hash of the protocol's public result, which the `STORED` receipts sign. Null until it is known.",
    )
    old_quorum = QuorumAnswer(help_text="The parties and threshold before the reshare.")
    new_quorum = QuorumAnswer(help_text="The parties and threshold after the reshare.")
    deletions_required = serializers.IntegerField(
        allow_null=True, help_text="Number of old shares that must be erased before the new ones can sign."
    )
    parties = PartyAnswer(many=True, help_text="The receipts that this vertex has from each old and new party.")
    old_holders = OldHolderAnswer(many=True, help_text="How each old holder voted, and what happened to its share.")
    new_holders = NewHolderAnswer(
        many=True,
        help_text="Whether each new holder still has its share. Empty until the shares are computed, and after the "
        "reshare has completed or been given up. The key's ledger reports later losses in `survives`.",
    )
    held = serializers.CharField(
        allow_null=True,
        help_text=with_values(
            "This vertex's step that waits for `new_holders` to prove their shares, or null. It continues by itself.",
            confirmation="The deletion is confirmed, but the vertex has not voted. Operators can still abort.",
            erasure="The vertex keeps its old share until enough new shares are proved.",
        ),
    )
    vote_deadline = serializers.DateTimeField(
        allow_null=True,
        help_text="When the old holders that have not voted, even with a held confirmation, vote to abort. Null once "
        "the reshare is committed or has ended.",
    )
    timeline = TimelineEntryAnswer(many=True, help_text="The steps so far, the earliest first.")
    party_names = PartyNames()
    stored = serializers.IntegerField(help_text="Number of parties that have stored their new share.")
    confirmed = serializers.IntegerField(help_text="The number of `parties` whose `vote` is `confirmed`.")
    deleted = serializers.IntegerField(help_text="Number of erasures that count towards `deletions_required`.")
    confirmations_needed = serializers.IntegerField(
        help_text="Number of confirmations still missing before old shares are erased."
    )
    deletions_needed = serializers.IntegerField(
        help_text="Number of erasures still missing before the new shares can sign."
    )
    complete = serializers.BooleanField(
        help_text="Whether `state` is `complete` or `clean`, so that the new quorum can sign."
    )
    clean = serializers.BooleanField(help_text="Whether all old holders have reported erasing their shares.")
    old_shares_left = serializers.IntegerField(help_text="Number of old holders without an erasure receipt.")
    known_by_all = serializers.BooleanField(
        help_text="Whether the reshare is clean, and every new party has acknowledged its completion."
    )
    ways_on = WaysAnswer(
        allow_null=True, help_text="Recovery options in case the reshare hangs. Null unless its outcome is open."
    )
    decisions = DecisionAnswer(many=True, help_text="The actions that operators can take on this reshare.")
    pause_seconds = serializers.FloatField(
        allow_null=True,
        help_text="How long signing may have been impossible, from the first erasure to completion. Null until then.",
    )
    conflicts = serializers.ListField(
        child=serializers.ListField(child=serializers.CharField()),
        help_text="Evidence of contradictory receipts. Each entry starts with the signer's keygen ID.",
    )
    waiting = serializers.CharField(
        allow_null=True,
        help_text="Human-readable description of what the protocol is waiting for, or null once it has ended.",
    )
    error = ErrorSerializer(allow_null=True, help_text="Why the protocol failed at this vertex, if it did.")


class ReshareListAnswer(serializers.Serializer[Any]):
    results = ReshareLineAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)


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
        help_text="Whether all these old shares are recorded as lost, so that none is awaited."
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
        help_text="Besides any kits, all that is left are shares that operators have recorded as lost, too few to sign."
    )
    text = serializers.CharField(help_text="The report, as `vertex verify_moves` prints it with the peers' cards.")
    page = serializers.CharField(help_text="The same as an HTML file, for printing.")
    proof = serializers.CharField(help_text="The file for `vertex verify_moves`, in the format `vertex-moves/2`.")
