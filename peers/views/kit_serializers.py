"""Requests and answers about custodians and the making of recovery kits."""

from typing import Any

from rest_framework import serializers

from keys.serializers import help_texts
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


class ChallengeSerializer(RequestSerializer):
    public_key = StrictCharField(
        max_length=2000, help_text="The custodian's public key, as `vertex kit show` prints it."
    )


class NamedCustodianSerializer(RequestSerializer):
    name = StrictCharField(help_text="Name of the custodian: 1 to 64 ASCII letters, digits, `_`, `.` or `-`.")
    owner = NameField(max_length=MAX_NAME, allow_null=True, help_text=help_texts.CUSTODIAN_OWNER)


class NewCustodianSerializer(ChallengeSerializer, NamedCustodianSerializer):
    """A custodian that the kit's decision enrols at each vertex that lacks it. Its name has at most 31 characters."""


class ConfirmedCustodianSerializer(NamedCustodianSerializer):
    fingerprint = StrictCharField(
        max_length=200, help_text="The key's fingerprint, obtained from the custodian over a separate channel."
    )


class EnrolSerializer(ChallengeSerializer, ReasonSerializer, ConfirmedCustodianSerializer):
    code = StrictCharField(max_length=200, help_text="The output of `vertex kit answer` for this vertex's challenge.")


class ApproveKitSerializer(ConfirmationSerializer):
    custodians = StrictListField(
        child=ConfirmedCustodianSerializer(),
        required=False,
        max_length=MAX_CUSTODIANS,
        help_text="When approving a kit, confirms each custodian that its statement marks as `new`.",
    )


class CustodianAnswer(serializers.Serializer[Any]):
    name = serializers.CharField(help_text="Name of the custodian.")
    public_key = serializers.CharField(help_text="The custodian's public key, as `vertex kit show` prints it.")
    fingerprint = serializers.CharField(help_text="Fingerprint of the custodian's public key.")
    owner = serializers.CharField(allow_null=True, help_text=help_texts.CUSTODIAN_OWNER)
    created_at = serializers.DateTimeField(help_text="When the custodian was enrolled.")


class CustodianListAnswer(serializers.Serializer[Any]):
    results = CustodianAnswer(many=True, help_text="All enrolled custodians.")


class MakeKitsSerializer(RequestSerializer):
    """The keys that get a kit: either `key_ids` or `all_keys`."""

    references = "key_ids"
    wide_if_omitted = ("custodians", "threshold")
    synonyms = {"key_ids": "keys key_id public_keys", "threshold": "m kit_threshold", "custodians": "recipients"}
    unsupported = dict.fromkeys(
        ("absent", "parties"), UnsupportedField("All holders of a key must take part in creating its kit.")
    )

    key_ids = StrictListField(
        child=StrictKeyIdField(),
        required=False,
        min_length=1,
        max_length=MAX_NAMED_KEYS,
        help_text="The keys that get a kit. Required unless `all_keys` is true.",
    )
    all_keys = StrictBooleanField(
        required=False, default=False, help_text="Set to true to include all your keys that can currently get a kit."
    )
    custodians = StrictListField(
        child=NameField(max_length=MAX_NAME),
        required=False,
        min_length=1,
        max_length=MAX_CUSTODIANS,
        help_text="Names of enrolled custodians. If you name neither these nor new ones, a kit uses the single "
        "custodian of each of the key's vertices.",
    )
    new_custodians = StrictListField(
        child=NewCustodianSerializer(),
        required=False,
        max_length=MAX_CUSTODIANS,
        help_text="Custodians to enrol as part of approving this kit.",
    )
    threshold = StrictIntegerField(
        required=False,
        min_value=1,
        max_value=MAX_CUSTODIANS,
        help_text="Number of custodians needed to open the kit. Defaults to the key's threshold.",
    )
    accept_kit_risk = StrictBooleanField(
        required=False,
        default=False,
        help_text="Set to true to allow a kit that fewer companies can open than are needed to sign.",
    )
    reason = reason_field()

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if attrs.pop("all_keys") == ("key_ids" in attrs):
            raise serializers.ValidationError({"key_ids": "Either list the keys or set `all_keys`."})
        return attrs


class KitsAcceptedAnswer(AcceptedAnswer):
    """The kits have been requested. Each plan covers up to 250 keys with the same quorum."""

    plan_ids = serializers.ListField(
        child=serializers.UUIDField(),
        help_text="IDs of the plans that the request was split into. Use them to download the kits.",
    )


class KitsMadeAnswer(serializers.Serializer[Any]):
    """The result of a request for recovery kits."""

    plan_ids = serializers.ListField(
        child=serializers.UUIDField(),
        help_text="IDs of the plans that the request was split into. Use them to download the kits.",
    )
    kits = serializers.DictField(child=Hex(32), help_text="ID of each new kit, by public key.")
    failed = serializers.DictField(
        child=serializers.CharField(), help_text="Why each remaining key got no kit, by public key."
    )
    unfinished = serializers.ListField(
        child=Hex(32), help_text="IDs of kits from failed attempts, which may also exist."
    )


class KitChoiceSerializer(RequestSerializer):
    key_id = StrictKeyIdField(required=False, help_text="Selects the kits of this key, by share ID or public key.")
    plan_id = StrictUUIDField(
        required=False, help_text="Selects the kits of this plan, from `plan_ids` of `POST /kits`."
    )
    kit_id = StrictCharField(required=False, min_length=64, max_length=64, help_text="Selects the kit with this ID.")


class KitPageSerializer(KitChoiceSerializer, Paged):
    after = StrictCharField(
        required=False, min_length=64, max_length=64, help_text="Pagination cursor, taken from `next`."
    )


class KitFileAnswer(serializers.Serializer[Any]):
    kit_id = Hex(32, help_text="ID of the recovery kit.")
    public_key = Hex(32, 33, help_text=help_texts.PUBLIC_KEY)
    plan_id = serializers.UUIDField(help_text="ID of the plan that created the kit.")
    created_at = serializers.DateTimeField(help_text="When the kit was stored.")


class KitFileListAnswer(serializers.Serializer[Any]):
    results = KitFileAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)
