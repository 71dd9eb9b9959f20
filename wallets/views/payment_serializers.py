"""Requests and answers of the routes about payments."""

from typing import Any

from rest_framework import serializers

from keys.policies.fields import WeiField
from keys.selectors import fields_of
from keys.validation.fields import PageSerializer, StrictChoiceField, StrictIntegerField
from keys.validation.unknown_fields import RequestSerializer
from transactions.ethereum import checksum_address
from wallets.ethereum.fees import tip_of
from wallets.ethereum.params import MAX_NONCE
from wallets.ethereum.payments.states import STATES, Status
from wallets.ethereum.payments.versions import Versions
from wallets.models import Payment


class PaymentsQuery(PageSerializer):
    state = StrictChoiceField(STATES, required=False)


class FeesSerializer(RequestSerializer):
    """The fees of a new version. The vertex chooses those that are left out, high enough to replace the last one."""

    gas = StrictIntegerField(min_value=1, max_value=MAX_NONCE, required=False, allow_null=True)
    max_fee_per_gas = WeiField(required=False, allow_null=True)
    max_priority_fee_per_gas = WeiField(required=False, allow_null=True)

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        names = {"gas": "gas", "price": "max_fee_per_gas", "tip": "max_priority_fee_per_gas"}
        fees = {short: int(attrs[name]) for short, name in names.items() if attrs.get(name) is not None}
        if fees.get("tip", 0) > fees.get("price", 2**256):
            raise serializers.ValidationError("max_priority_fee_per_gas is higher than max_fee_per_gas")
        return fees


class PaymentVersionAnswer(serializers.Serializer[Any]):
    kind = serializers.CharField(help_text="One of original, speed_up, cancellation, replacement, gap_filler.")
    transaction_hash = serializers.CharField(allow_null=True, help_text="Null while the signature is missing.")
    to = serializers.CharField(allow_null=True)
    value = serializers.CharField(help_text="Wei in decimal, like the prices.")
    gas = serializers.IntegerField()
    max_fee_per_gas = serializers.CharField()
    max_priority_fee_per_gas = serializers.CharField()
    refusal = serializers.CharField(allow_null=True, help_text="The node's words, while it refuses this version.")
    created_at = serializers.DateTimeField()


class WalletPaymentAnswer(serializers.Serializer[Any]):
    payment_id = serializers.UUIDField()
    user_id = serializers.UUIDField()
    chain = serializers.IntegerField()
    sender = serializers.CharField()
    nonce = serializers.IntegerField()
    state = serializers.CharField(help_text=f"One of {', '.join(STATES)}.")
    is_final = serializers.BooleanField(help_text="Whether the outcome can't change any more.")
    cause = serializers.CharField(allow_null=True, help_text="Why it is stuck or blocked, and what helps.")
    blocked_by = serializers.UUIDField(allow_null=True)
    mined_hash = serializers.CharField(allow_null=True, help_text="The transaction that has used the nonce.")
    created_at = serializers.DateTimeField()
    versions = PaymentVersionAnswer(many=True)


class WalletPaymentsAnswer(serializers.Serializer[Any]):
    results = WalletPaymentAnswer(many=True)
    next = serializers.CharField(allow_null=True)


def to_data(status: Status, version: Payment) -> dict[str, Any]:
    """Return the payment that has this version, for the API."""
    first = status.versions.origin_of(version)
    return {
        "payment_id": str(first.id),
        "user_id": str(first.user_id),
        **fields_of(first, "chain", "sender", "nonce", "is_final", "mined_hash", "created_at"),
        "state": status.of(first),
        "cause": status.cause or None,
        "blocked_by": status.blocked_by and str(status.blocked_by),
        "versions": [_version(status.versions, row) for row in status.versions.rows],
    }


def _version(versions: Versions, row: Payment) -> dict[str, Any]:
    signed = row.unsigned
    return {
        "kind": versions.kind_of(row),
        "transaction_hash": row.hash,
        "to": signed.to and checksum_address(signed.to),
        "value": str(signed.value),
        "gas": signed.gas,
        "max_fee_per_gas": str(signed.max_fee_per_gas),
        "max_priority_fee_per_gas": str(tip_of(signed)),
        "refusal": row.refusal or None,
        "created_at": row.began_at,
    }
