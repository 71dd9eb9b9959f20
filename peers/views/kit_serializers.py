"""Requests and answers about custodians and the making of recovery kits."""

from typing import Any

from rest_framework import serializers

from keys.serializers.answer_fields import Hex
from keys.serializers.decisions import ReasonSerializer
from keys.serializers.people import ConfirmationSerializer
from keys.validation.fields import (
    MAX_NAME,
    NameField,
    Paged,
    StrictBooleanField,
    StrictCharField,
    StrictIntegerField,
    StrictKeyIdField,
    StrictListField,
    StrictUUIDField,
)
from keys.validation.unknown_fields import RequestSerializer, UnsupportedField
from mpc.kit.header import MAX_CUSTODIANS
from peers.views.plan_serializers import MAX_NAMED_KEYS, reason_field
from vertex.openapi import AcceptedAnswer

_OWNER = "The vertex whose company has the private key, or null for a custodian outside."


class ChallengeSerializer(RequestSerializer):
    public_key = StrictCharField(
        max_length=2000, help_text="The custodian's public key, as `vertex kit show` prints it."
    )


class NamedCustodianSerializer(RequestSerializer):
    name = StrictCharField(help_text="1 to 64 ASCII letters, digits, `_`, `.` or `-`.")
    owner = NameField(max_length=MAX_NAME, allow_null=True, help_text=_OWNER)


class NewCustodianSerializer(ChallengeSerializer, NamedCustodianSerializer):
    """A custodian that the kit's decision enrols at each vertex that lacks it. Its name has at most 31 characters."""


class ConfirmedCustodianSerializer(NamedCustodianSerializer):
    fingerprint = StrictCharField(max_length=200, help_text="As the custodian has read it to you over another channel.")


class EnrolSerializer(ChallengeSerializer, ReasonSerializer, ConfirmedCustodianSerializer):
    code = StrictCharField(max_length=200, help_text="The output of `vertex kit answer` for this vertex's challenge.")


class ApproveKitSerializer(ConfirmationSerializer):
    custodians = StrictListField(
        child=ConfirmedCustodianSerializer(),
        required=False,
        max_length=MAX_CUSTODIANS,
        help_text="Only for a kit: each custodian that is `new` in its statement.",
    )


class CustodianAnswer(serializers.Serializer[Any]):
    name = serializers.CharField()
    public_key = serializers.CharField()
    fingerprint = serializers.CharField()
    owner = serializers.CharField(allow_null=True, help_text=_OWNER)
    created_at = serializers.DateTimeField()


class CustodianListAnswer(serializers.Serializer[Any]):
    results = CustodianAnswer(many=True)


class MakeKitsSerializer(RequestSerializer):
    """The keys that get a kit: either `key_ids` or `all_keys`."""

    references = "key_ids"
    synonyms = {"key_ids": "keys key_id public_keys", "threshold": "m kit_threshold", "custodians": "recipients"}
    unsupported = dict.fromkeys(("absent", "parties"), UnsupportedField("All vertices of a key must make its kit."))

    key_ids = StrictListField(child=StrictKeyIdField(), required=False, min_length=1, max_length=MAX_NAMED_KEYS)
    all_keys = StrictBooleanField(required=False, default=False, help_text="All your keys that can get a kit now.")
    custodians = StrictListField(
        child=NameField(max_length=MAX_NAME),
        required=False,
        min_length=1,
        max_length=MAX_CUSTODIANS,
        help_text="Their names. Without these or new ones, a kit has the one custodian of each of its key's vertices.",
    )
    new_custodians = StrictListField(child=NewCustodianSerializer(), required=False, max_length=MAX_CUSTODIANS)
    threshold = StrictIntegerField(
        required=False, min_value=1, max_value=MAX_CUSTODIANS, help_text="Of custodians. By default that of the key."
    )
    accept_kit_risk = StrictBooleanField(
        required=False, default=False, help_text="Allows a kit that fewer companies can open than must sign."
    )
    reason = reason_field()

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if attrs.pop("all_keys") == ("key_ids" in attrs):
            raise serializers.ValidationError({"key_ids": "Either name the keys, or set `all_keys`."})
        return attrs


class KitsAcceptedAnswer(AcceptedAnswer):
    """The kits have been asked for. There is one plan for each quorum and each 250 keys."""

    plan_ids = serializers.ListField(child=serializers.UUIDField())


class KitsMadeAnswer(serializers.Serializer[Any]):
    """The id of each key's kit, and the reason for each other key, both by public key."""

    plan_ids = serializers.ListField(child=serializers.UUIDField())
    kits = serializers.DictField(child=Hex(32))
    failed = serializers.DictField(child=serializers.CharField())
    unfinished = serializers.ListField(child=Hex(32), help_text="Kits of failed attempts, which may exist too.")


class KitChoiceSerializer(RequestSerializer):
    key_id = StrictKeyIdField(required=False)
    plan_id = StrictUUIDField(required=False)
    kit_id = StrictCharField(required=False, min_length=64, max_length=64)


class KitPageSerializer(KitChoiceSerializer, Paged):
    after = StrictCharField(required=False, min_length=64, max_length=64)


class KitFileAnswer(serializers.Serializer[Any]):
    kit_id = Hex(32)
    public_key = Hex(32, 33)
    plan_id = serializers.UUIDField()
    created_at = serializers.DateTimeField()


class KitFileListAnswer(serializers.Serializer[Any]):
    results = KitFileAnswer(many=True)
    next = serializers.CharField(allow_null=True)
