"""Requests and answers about the address book."""

from typing import Any

from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers

from keys.address_book.names import MAX_NAME
from keys.address_book.services import MAX_CHAIN, MAX_DECIMALS
from keys.chains.table import named_chains
from keys.policies.fields import ChainField
from keys.validation.fields import StrictCharField, StrictIntegerField
from keys.validation.unknown_fields import RequestSerializer


@extend_schema_field(
    {"oneOf": [{"type": "integer", "minimum": 1, "maximum": MAX_CHAIN}, {"type": "string", "enum": named_chains()}]}
)
class BookChainField(ChainField):
    """A chain as rules name it, with its schema."""


class NamedAddressSerializer(RequestSerializer):
    name = StrictCharField(max_length=MAX_NAME, help_text="A recipient's name, or a token's symbol.")
    address = StrictCharField(max_length=100, help_text="Of Ethereum, Bitcoin or Solana. For a Solana token, its mint.")
    chain = BookChainField(required=False, allow_null=True, help_text="If absent, all chains that have such addresses.")
    decimals = StrictIntegerField(
        required=False, allow_null=True, min_value=0, max_value=MAX_DECIMALS, help_text="Only for a token on a `chain`."
    )


class NamedAddressAnswer(serializers.Serializer[Any]):
    address_id = serializers.UUIDField()
    name = serializers.CharField()
    address = serializers.CharField()
    chain = BookChainField(allow_null=True)
    decimals = serializers.IntegerField(allow_null=True)
    named_by = serializers.CharField()
    created_at = serializers.DateTimeField()


class NamedAddressListAnswer(serializers.Serializer[Any]):
    results = NamedAddressAnswer(many=True)
    next = serializers.CharField(allow_null=True)
