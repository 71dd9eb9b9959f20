"""Requests and answers about the address book."""

from typing import Any

from rest_framework import serializers

from keys.address_book.names import MAX_NAME
from keys.address_book.services import MAX_CHAIN, MAX_DECIMALS
from keys.request_fields import StrictCharField, StrictIntegerField
from keys.request_names import RequestSerializer


class NamedAddressSerializer(RequestSerializer):
    name = StrictCharField(max_length=MAX_NAME, help_text="A recipient's name, or a token's symbol.")
    address = StrictCharField(max_length=100, help_text="0x and 40 hex digits. Mixed case must fit the checksum.")
    chain = StrictIntegerField(
        required=False, allow_null=True, min_value=1, max_value=MAX_CHAIN, help_text="All chains if absent."
    )
    decimals = StrictIntegerField(
        required=False, allow_null=True, min_value=0, max_value=MAX_DECIMALS, help_text="Only for a token on a `chain`."
    )


class NamedAddressAnswer(serializers.Serializer[Any]):
    address_id = serializers.UUIDField()
    name = serializers.CharField()
    address = serializers.CharField()
    chain = serializers.IntegerField(allow_null=True)
    decimals = serializers.IntegerField(allow_null=True)
    named_by = serializers.CharField()
    created_at = serializers.DateTimeField()


class NamedAddressListAnswer(serializers.Serializer[Any]):
    results = NamedAddressAnswer(many=True)
    next = serializers.CharField(allow_null=True)
