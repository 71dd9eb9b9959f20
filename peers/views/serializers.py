"""Requests and answers about cards and peers."""

from typing import Any

from rest_framework import serializers

from keys.serializers.decisions import ReasonSerializer
from keys.validation.fields import StrictBooleanField, StrictCharField
from keys.validation.unknown_fields import UnsupportedField

STATES = ("active", "suspended")
_OF_POLICY = UnsupportedField(
    "It belongs to a policy. Accept the card, name the peer in `callers` of create-policy, and attach that policy.",
    harmless=(False,),
)


class AcceptPeerSerializer(ReasonSerializer):
    synonyms = {"digits": "fingerprint", "replace": "overwrite"}
    unsupported = dict.fromkeys(("callers", "callers_sign_anything"), _OF_POLICY)

    name = StrictCharField(help_text="This vertex's name for the peer: 1 to 64 ASCII letters, digits, `_`, `.` or `-`.")
    card = StrictCharField(help_text="The line that `GET /card` returns at the other vertex.")
    digits = StrictCharField(
        required=False, help_text="The 30 digits that you got over another channel. A card with others is refused."
    )
    replace = StrictBooleanField(
        required=False, default=False, help_text="Replace the card of the peer with this name, which keeps its grants."
    )


class CardAnswer(serializers.Serializer[Any]):
    card = serializers.CharField(help_text="One line of text for the operators of other vertices. It is no secret.")
    name = serializers.CharField()
    digits = serializers.CharField(help_text="30 digits that operators compare over another channel.")


class SignatureCountsAnswer(serializers.Serializer[Any]):
    done = serializers.IntegerField()
    refused = serializers.IntegerField()
    failed = serializers.IntegerField()


class PeerAnswer(serializers.Serializer[Any]):
    name = serializers.CharField(help_text="The name that this vertex's operators have chosen.")
    vertex_name = serializers.CharField(help_text="The name that the peer gives itself, which proves nothing.")
    digits = serializers.CharField()
    card = serializers.CharField()
    state = serializers.ChoiceField(choices=STATES)
    created_at = serializers.DateTimeField()
    last_contact = serializers.DateTimeField(allow_null=True)
    invited = SignatureCountsAnswer(help_text="The signatures to which this vertex has invited the peer.")
    asked = SignatureCountsAnswer(help_text="The signatures for which the peer has asked this vertex.")
    letters_refused = serializers.DictField(child=serializers.IntegerField(), help_text="By reason.")
    leaves_unfinished = serializers.BooleanField(help_text="The peer begins signatures here and doesn't finish them.")


class FormerCardAnswer(serializers.Serializer[Any]):
    name = serializers.CharField(help_text="The name of the peer that had it.")
    digits = serializers.CharField()
    card = serializers.CharField()
    replaced_by = serializers.CharField(allow_null=True, help_text="The next card's digits, or null after a removal.")
    ended_at = serializers.DateTimeField()


class PeerListAnswer(serializers.Serializer[Any]):
    results = PeerAnswer(many=True)
    former_cards = FormerCardAnswer(many=True, help_text="Replaced cards, and those of removed peers, for auditors.")
