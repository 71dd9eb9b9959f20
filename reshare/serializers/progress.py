"""A reshare's progress, and the operators' votes on it."""

from typing import Any

from rest_framework import serializers

from keys.models import Scheme
from keys.serializers import help_texts
from keys.serializers.answer_fields import Hex, KeygenId, PartyNames
from keys.serializers.people import DecisionSerializer
from keys.validation.fields import (
    HexField,
    PageSerializer,
    StrictBooleanField,
    StrictCharField,
    StrictChoiceField,
    StrictKeyIdField,
)
from keys.validation.unknown_fields import RequestSerializer
from reshare.engine.alarms import Alarm
from reshare.history.serializers import (
    OldHolderAnswer,
    OwnDecisionAnswer,
    TimelineEntryAnswer,
    WaiverAnswer,
)
from reshare.models import Reshare
from reshare.orders.decisions import CHOICES
from reshare.possession.serializers import NewHolderAnswer, OldLossAnswer
from reshare.status.serializers import RiskAnswer, SituationAnswer
from vertex.openapi import ErrorSerializer, with_values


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


class OverrideSerializer(DecisionSerializer):
    """An operator's approval of giving up the new shares despite lost or silent old holders."""

    accept_key_loss = StrictBooleanField(
        required=False, default=False, help_text="Must be true. It states that you accept that the key may be lost."
    )


class PartyAnswer(serializers.Serializer[Any]):
    keygen_id = KeygenId(help_text=help_texts.KEYGEN_ID)
    digits = serializers.CharField(help_text="30 digits that identify the party, to compare by telephone.")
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


class ResharePageSerializer(PageSerializer):
    key_id = StrictKeyIdField(
        required=False,
        help_text="Only list the reshares that replace or create this share. A public key in hex finds all reshares "
        "of that key.",
    )
    state = StrictChoiceField(Reshare.State.values, required=False, help_text="Only list reshares in this state.")
    rid = HexField(max_bytes=32, required=False, help_text="Only list the reshare with this `rid`.")


class QuorumAnswer(serializers.Serializer[Any]):
    threshold = serializers.IntegerField(allow_null=True, help_text=f"{help_texts.THRESHOLD} Null if not yet known.")
    parties = serializers.ListField(child=KeygenId(), help_text="Keygen IDs of the quorum's parties.")


class ReshareLineAnswer(serializers.Serializer[Any]):
    reshare_id = serializers.UUIDField(help_text="ID of the reshare at this vertex only.")
    rid = Hex(32, allow_null=True, help_text=f"{help_texts.RID} Null until all parties have joined.")
    state = serializers.ChoiceField(choices=Reshare.State.choices, help_text=help_texts.RESHARE_STATE)
    role = serializers.ChoiceField(choices=Reshare.Role.choices, help_text=help_texts.RESHARE_ROLE)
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
        help_text="When all remaining old or parked shares were written off as lost, stolen or refused. "
        "If it is set, stop waiting for "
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
            holder_silent="A holder has not answered a request to prove its share.",
            pair_state_missing="A new holder lacks a pair state, so confirmations wait until operators waive that.",
            old_shares_lost="The old shares may not be enough to sign, so the vertex doesn't give up the new ones.",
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
            override="Allow an abort or a discard although the old shares may not be enough to sign.",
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
    asked_by = serializers.CharField(
        allow_null=True, help_text="Who asked this vertex for the reshare. Null if it only received the receipts."
    )
    own_decisions = OwnDecisionAnswer(many=True, help_text="This vertex's approvals and rejections, oldest first.")
    situation = SituationAnswer(help_text="Where the reshare stands, and what this vertex's operators can do.")
    risks = RiskAnswer(many=True, help_text="What the change of quorums puts at risk, the gravest first.")
    waivers = WaiverAnswer(many=True, help_text="The proofs that this vertex's operators have waived, oldest first.")
    new_holders = NewHolderAnswer(
        many=True,
        help_text="Whether each new holder still has its share. Empty until the shares are computed, and after the "
        "reshare has completed or been given up. The key's ledger reports later losses in `survives`.",
    )
    old_losses = OldLossAnswer(
        many=True,
        help_text="The old shares that are known to be gone. Empty once the new shares are active or destroyed.",
    )
    old_quorum_short = serializers.BooleanField(
        help_text="Whether too few old shares remain to sign after `old_losses`. Rejections and deadlines then wait."
    )
    held = serializers.CharField(
        allow_null=True,
        help_text=with_values(
            "This vertex's step that has to wait, or null. It continues by itself once the cause is gone.",
            confirmation="The deletion is confirmed, but the vertex has not voted, because it lacks proofs, is "
            "stopped or paused, or has taken part in a later reshare. Operators can still abort.",
            erasure="The vertex keeps its old share until enough new shares are proved.",
            rejection="The reshare is rejected, but the vertex has not voted, because too few old holders have "
            "proved their shares. Operators can still confirm.",
        ),
    )
    vote_deadline = serializers.DateTimeField(
        allow_null=True,
        help_text="When the old holders that have not voted, even with a held confirmation, vote to abort, once "
        "enough old shares are proved. Null once the reshare is committed or has ended.",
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
