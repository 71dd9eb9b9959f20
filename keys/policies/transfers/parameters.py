"""The serializer of the parameters of the rule `transfers`. It also checks the rules that other parties send."""

from collections import Counter
from collections.abc import Mapping
from typing import Any

from rest_framework import serializers

from keys.policies.fields import MAX_LIST, AmountField, ChecksumAddressField, FixedHexField
from keys.policies.rule_kind import RuleParameters
from keys.request_fields import (
    MAX_NAME,
    StrictBooleanField,
    StrictCharField,
    StrictChoiceField,
    StrictIntegerField,
    StrictListField,
)
from keys.request_names import RequestSerializer
from transactions.chains import COIN_DECIMALS

MAX_DECIMALS = 36


def _chain(**kwargs: Any) -> StrictIntegerField:
    return StrictIntegerField(min_value=1, max_value=2**63 - 1, **kwargs)


class _Item(RequestSerializer):
    """An object in one of the rule's lists. Unknown fields are refused, because a misspelt limit limits nothing."""

    closed = True
    synonyms = {
        "approve_above": "above threshold approval_above",
        "chain": "chain_id chain_ids chains network",
        "contract": "address token token_address verifying_contract to",
        "domain": "name domain_name",
        "max_amount": "limit amount max_value value",
        "max_fee": "fee_limit max_gas_fee",
        "max_per_day": "daily_limit max_value_per_day max_amount_per_day limit_per_day",
        "selector": "function method",
        "type": "primary_type",
    }


class _Asset(_Item):
    chain = _chain()
    contract = ChecksumAddressField(required=False)
    decimals = StrictIntegerField(min_value=0, max_value=MAX_DECIMALS, required=False)
    max_amount = AmountField(required=False)
    max_per_day = AmountField(required=False)
    approve_above = AmountField(required=False)
    max_fee = AmountField(required=False)

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if "contract" not in attrs:
            if attrs.get("decimals", COIN_DECIMALS) != COIN_DECIMALS:
                text = f"A chain's own coin has {COIN_DECIMALS}. For a token, add its `contract`."
                raise serializers.ValidationError({"decimals": text})
            if "max_fee" not in attrs:
                text = "It is required for a chain's own coin, because a fee could take all. Give it in wei."
                raise serializers.ValidationError({"max_fee": text})
            return attrs | {"decimals": COIN_DECIMALS}
        if not int(attrs["contract"], 16):
            raise serializers.ValidationError({"contract": "For the chain's own coin, leave it out."})
        if "decimals" not in attrs:
            raise serializers.ValidationError({"decimals": "It is required for a token. USDC has 6, for example."})
        if "max_fee" in attrs:
            text = "Fees are paid in the chain's own coin. Set it in an asset without `contract`."
            raise serializers.ValidationError({"max_fee": text})
        return attrs


class _Call(_Item):
    chain = _chain()
    contract = ChecksumAddressField()
    selector = FixedHexField(length=4)


class _TypedData(_Item):
    chain = _chain(required=False)
    contract = ChecksumAddressField(required=False)
    domain = StrictCharField(max_length=MAX_NAME, trim_whitespace=False, required=False)
    type = StrictCharField(max_length=MAX_NAME)


class TransfersParameters(RuleParameters):
    synonyms = {
        "assets": "tokens coins currencies",
        "calls": "functions methods selectors",
        "deploys": "deployments code_hashes",
        "texts": "messages",
        "typed_data": "eip712",
    }

    assets = StrictListField(child=_Asset(), max_length=MAX_LIST)
    recipients = StrictListField(child=ChecksumAddressField(), max_length=MAX_LIST, required=False)
    own_accounts = StrictBooleanField(default=False)
    daily_limit_of = StrictChoiceField(("key", "policy"), default="key")
    calls = StrictListField(child=_Call(), max_length=MAX_LIST, required=False)
    typed_data = StrictListField(child=_TypedData(), max_length=MAX_LIST, required=False)
    deploys = StrictListField(child=FixedHexField(length=32), max_length=MAX_LIST, required=False)
    texts = StrictChoiceField(("readable", "none", "any"), default="readable")

    def check_names(self, data: Mapping[str, Any]) -> None:
        of_assets = _Asset().known
        for name in data:
            if not self.known.meant(name) and (meant := of_assets.meant(name)):
                raise serializers.ValidationError({name: [f"Send `{meant}` inside each item of `assets`."]})
        super().check_names(data)

    def validate_assets(self, assets: list[dict[str, Any]]) -> list[dict[str, Any]]:
        for (chain, contract), count in Counter((each["chain"], each.get("contract")) for each in assets).items():
            if count > 1:
                asset = f"The token {contract}" if contract else "The coin"
                raise serializers.ValidationError(f"{asset} of chain {chain} is listed twice. Give all limits once.")
        return assets
