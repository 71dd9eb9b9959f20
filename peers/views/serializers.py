"""Requests and answers about cards and peers."""

from typing import Any

from rest_framework import serializers

from keys.serializers.decisions import ReasonSerializer
from keys.validation.fields import StrictBooleanField, StrictCharField, StrictChoiceField
from keys.validation.unknown_fields import RequestSerializer, UnsupportedField
from peers.remaining import LISTED, Kind
from vertex.openapi import with_values

STATES = ("active", "suspended", "receipts_only", "removed")
_OF_POLICY = UnsupportedField(
    "This field belongs to a policy. Accept the card, list the peer in `callers` when you call create-policy, and "
    "attach that policy.",
    harmless=(False,),
)


class AcceptPeerSerializer(ReasonSerializer):
    synonyms = {"digits": "fingerprint", "replace": "overwrite"}
    unsupported = dict.fromkeys(("callers", "callers_sign_anything"), _OF_POLICY)

    name = StrictCharField(help_text="This vertex's name for the peer: 1 to 64 ASCII letters, digits, `_`, `.` or `-`.")
    card = StrictCharField(help_text="The line that `GET /card` returns at the other vertex.")
    digits = StrictCharField(
        required=False,
        help_text="The card's 30-digit fingerprint, obtained over a separate channel. If given, the card must match "
        "it.",
    )
    replace = StrictBooleanField(
        required=False, default=False, help_text="Replace the card of the peer with this name, which keeps its grants."
    )


class ResumePeerSerializer(ReasonSerializer):
    receipts_only = StrictBooleanField(
        required=False, default=False, help_text="Only exchange receipts again, as after `POST /peers/{name}/limit`."
    )


class RemovePeerSerializer(RequestSerializer):
    despite_keys = StrictChoiceField(
        choices=["true", "false"],
        required=False,
        help_text=with_values(
            "What to do if the peer still holds keys.",
            true="Remove it nevertheless. It keeps its shares, but can no longer sign with this vertex.",
            false="Refuse, and name the keys. This is the default.",
        ),
    )


class CardAnswer(serializers.Serializer[Any]):
    card = serializers.CharField(
        help_text="This vertex's name and public keys as one line of text, to give to other operators. It is not "
        "secret."
    )
    name = serializers.CharField(help_text="This vertex's name.")
    digits = serializers.CharField(
        help_text="The card's 30-digit fingerprint, which operators compare over a separate channel."
    )


class SignatureCountsAnswer(serializers.Serializer[Any]):
    done = serializers.IntegerField(help_text="Number of completed signatures.")
    refused = serializers.IntegerField(help_text="Number of refused requests.")
    failed = serializers.IntegerField(help_text="Number of failed attempts.")


class PeerAnswer(serializers.Serializer[Any]):
    name = serializers.CharField(help_text="The name that this vertex's operators have chosen.")
    vertex_name = serializers.CharField(help_text="The name that the peer gives itself, which proves nothing.")
    digits = serializers.CharField(help_text="The 30-digit fingerprint of the peer's card.")
    card = serializers.CharField(help_text="The peer's card, with its name and public keys.")
    state = serializers.ChoiceField(
        choices=STATES,
        help_text=with_values(
            "State of the peer.",
            active="This vertex works with it.",
            suspended="This vertex neither serves nor invites it until operators resume it.",
            receipts_only="Like `suspended`, but both still exchange receipts about old shares.",
            removed="It is no longer a peer, and its counts are reset. Only `GET /peers/{name}` returns it.",
        ),
    )
    created_at = serializers.DateTimeField(help_text="When the card was accepted.")
    last_contact = serializers.DateTimeField(
        allow_null=True, help_text="Approximately when the peer's last valid message arrived, or null if none has."
    )
    invited = SignatureCountsAnswer(help_text="Counts of the signatures that this vertex requested from the peer.")
    asked = SignatureCountsAnswer(help_text="Counts of the signatures that the peer requested from this vertex.")
    letters_refused = serializers.DictField(
        child=serializers.IntegerField(),
        help_text="Number of rejected messages, by reason. The relay could have sent them instead of the peer.",
    )
    leaves_unfinished = serializers.BooleanField(
        help_text="Whether the peer repeatedly starts signatures here without finishing them."
    )


class RemainingEntryAnswer(serializers.Serializer[Any]):
    id = serializers.UUIDField(help_text="ID of the policy, approval or request, or of this vertex's share of the key.")
    name = serializers.CharField(help_text="Its name.")


class RemainingItemAnswer(serializers.Serializer[Any]):
    kind = serializers.ChoiceField(
        choices=[kind.value for kind in Kind],
        help_text=with_values(
            "What the company still has.",
            keys="Current or pending shares of any user's keys.",
            open_requests="Open requests that it has made or takes part in.",
            callers="Policies that list it in `callers`.",
            standing_approvals="Standing approvals under which it asks for keys, or gets shares of them.",
            connection="It is an active peer, so it can make requests and get shares of new keys.",
            unerased="Ledger entries whose erasure is awaited, and backups of its current shares.",
            relay="No operator has recorded that its relay access is revoked, or it has written since.",
            kits="Recovery kits in which it owns a custodian.",
            refused="Ledger entries that it refuses to erase.",
            lost="Ledger entries that are recorded as lost.",
            stolen="Its shares that are recorded as stolen.",
        ),
    )
    count = serializers.IntegerField(help_text="How many there are.")
    text = serializers.CharField(help_text="The item in words, for people.")
    advice = serializers.CharField(help_text="The step that ends it, for people.")
    entries = RemainingEntryAnswer(many=True, help_text=f"Up to {LISTED} of them. API users see only their own keys.")


class RemainingAnswer(serializers.Serializer[Any]):
    summary = serializers.CharField(help_text="The whole list in one sentence, for people.")
    is_final = serializers.BooleanField(
        help_text="Whether operators have no step left, because only `kits`, `refused`, `lost` or `stolen` remain."
    )
    items = RemainingItemAnswer(many=True, help_text="What remains, by kind. It is empty if nothing does.")


class PeerDetailAnswer(PeerAnswer):
    remaining = RemainingAnswer(help_text="What the company can still do at this vertex.")


class FormerCardAnswer(serializers.Serializer[Any]):
    name = serializers.CharField(help_text="The name of the peer that had it.")
    digits = serializers.CharField(help_text="The card's 30-digit fingerprint.")
    card = serializers.CharField(help_text="The card that is no longer accepted.")
    replaced_by = serializers.CharField(allow_null=True, help_text="The next card's digits, or null after a removal.")
    ended_at = serializers.DateTimeField(help_text="When the card was replaced or removed.")


class PeerListAnswer(serializers.Serializer[Any]):
    results = PeerAnswer(many=True, help_text="All peers, ordered by name.")
    former_cards = FormerCardAnswer(many=True, help_text="Replaced cards, and those of removed peers, for auditors.")
