"""The serializer of the parameters of the rule `transfers`. It also checks the rules that other parties send."""

from collections import Counter
from collections.abc import Mapping
from typing import Any

from rest_framework import serializers

from keys.chains.table import family_at, family_of, named_chains
from keys.policies.fields import (
    MAX_CHAIN,
    MAX_LIST,
    AmountField,
    AnyAddressField,
    ChainField,
    ChecksumAddressField,
    FixedHexField,
)
from keys.policies.rule_kind import RuleParameters
from keys.validation.fields import (
    MAX_NAME,
    HexField,
    StrictBooleanField,
    StrictCharField,
    StrictChoiceField,
    StrictIntegerField,
    StrictListField,
)
from keys.validation.unknown_fields import RequestSerializer
from transactions.chains import CHAINS, chain_name, coin_decimals

MAX_DECIMALS = 36
_ZEROS = ("0x" + "0" * 40, "1" * 32)  # the addresses that some programs use for a chain's own coin


class _Item(RequestSerializer):
    """An object in one of the rule's lists. Unknown fields are refused, because a misspelt limit limits nothing."""

    closed = True
    synonyms = {
        "approve_above": "above threshold approval_above",
        "chain": "chain_id chain_ids chains network",
        "contract": "address token token_address verifying_contract to mint program program_id",
        "domain": "name domain_name",
        "max_amount": "limit amount max_value value",
        "max_fee": "fee_limit max_gas_fee",
        "max_per_day": "daily_limit max_value_per_day max_amount_per_day limit_per_day",
        "selector": "function method",
        "type": "primary_type",
    }


class _Asset(_Item):
    chain = ChainField()
    contract = AnyAddressField(required=False)
    decimals = StrictIntegerField(min_value=0, max_value=MAX_DECIMALS, required=False)
    max_amount = AmountField(required=False)
    max_per_day = AmountField(required=False)
    approve_above = AmountField(required=False)
    max_fee = AmountField(required=False)

    def to_internal_value(self, data: Any) -> Any:
        if isinstance(data, Mapping) and data.get("chain") in named_chains() and "contract" not in data:
            coin = CHAINS[data["chain"]]
            for name, field in self.fields.items():
                if isinstance(field, AmountField) and "." in str(data.get(name)):
                    one = f'1 {coin.coin} is "{10**coin.decimals}" {coin.unit}'
                    raise serializers.ValidationError({name: [f"Give it in the smallest unit, as a string: {one}."]})
        return super().to_internal_value(data)

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if "contract" not in attrs:
            return self._coin(attrs)
        if not (family := family_of(attrs["chain"])).tokens:
            raise serializers.ValidationError({"contract": f"{family.title} has no tokens. Leave it out."})
        _check_contract(attrs)
        if attrs["contract"] in _ZEROS:
            raise serializers.ValidationError({"contract": "For the chain's own coin, leave it out."})
        if "decimals" not in attrs:
            raise serializers.ValidationError({"decimals": "It is required for a token. USDC has 6, for example."})
        if "max_fee" in attrs:
            text = "Fees are paid in the chain's own coin. Set it in an asset without `contract`."
            raise serializers.ValidationError({"max_fee": text})
        return attrs

    @staticmethod
    def _coin(attrs: dict[str, Any]) -> dict[str, Any]:
        chain = attrs["chain"]
        decimals = coin_decimals(chain)
        if attrs.get("decimals", decimals) != decimals:
            coin = CHAINS[chain].coin if isinstance(chain, str) else "A chain's own coin"
            advice = "For a token, add its `contract`." if family_of(chain).tokens else "Leave it out."
            raise serializers.ValidationError({"decimals": f"{coin} has {decimals}. {advice}"})
        if "max_fee" not in attrs:
            unit = family_of(chain).unit
            text = f"It is required for a chain's own coin, because a fee could take all. Give it in {unit}."
            raise serializers.ValidationError({"max_fee": text})
        return attrs | {"decimals": decimals}


class _Call(_Item):
    chain = ChainField()
    contract = AnyAddressField()
    selector = HexField()

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if not (family := family_of(attrs["chain"])).has_calls:
            raise serializers.ValidationError({"chain": f"{family.title} has no calls. Leave this item out."})
        _check_contract(attrs)
        if fault := family.selector_fault(attrs["selector"]):
            raise serializers.ValidationError({"selector": fault})
        return attrs | {"selector": f"0x{attrs['selector'].hex()}"}


def _check_contract(attrs: Mapping[str, Any]) -> None:
    if (family := family_at(attrs["contract"])) != family_of(attrs["chain"]):
        text = f"This is an address of {family.title}, but `chain` is {chain_name(attrs['chain'])}."
        raise serializers.ValidationError({"contract": text})


class _TypedData(_Item):
    chain = StrictIntegerField(min_value=1, max_value=MAX_CHAIN, required=False)
    contract = ChecksumAddressField(required=False)
    domain = StrictCharField(max_length=MAX_NAME, trim_whitespace=False, required=False)
    type = StrictCharField(max_length=MAX_NAME)


class TransfersParameters(RuleParameters):
    synonyms = {
        "assets": "tokens coins currencies",
        "calls": "functions methods selectors",
        "deploys": "deployments code_hashes",
        "durable_nonces": "durable_nonce",
        "texts": "messages",
        "typed_data": "eip712",
    }

    assets = StrictListField(child=_Asset(), max_length=MAX_LIST)
    recipients = StrictListField(child=AnyAddressField(), max_length=MAX_LIST, required=False)
    own_accounts = StrictBooleanField(default=False)
    daily_limit_of = StrictChoiceField(("key", "policy"), default="key")
    calls = StrictListField(child=_Call(), max_length=MAX_LIST, required=False)
    typed_data = StrictListField(child=_TypedData(), max_length=MAX_LIST, required=False)
    deploys = StrictListField(child=FixedHexField(length=32), max_length=MAX_LIST, required=False)
    texts = StrictChoiceField(("none", "readable", "any"), default="none")
    durable_nonces = StrictBooleanField(required=False)

    def check_names(self, data: Mapping[str, Any]) -> None:
        of_assets = _Asset().known
        for name in data:
            if not self.known.meant(name) and (meant := of_assets.meant(name)):
                raise serializers.ValidationError({name: [f"Send `{meant}` inside each item of `assets`."]})
        super().check_names(data)

    def validate_assets(self, assets: list[dict[str, Any]]) -> list[dict[str, Any]]:
        for (chain, contract), count in Counter((entry["chain"], entry.get("contract")) for entry in assets).items():
            if count > 1:
                asset = f"The token {contract}" if contract else "The coin"
                raise serializers.ValidationError(f"{asset} of chain {chain} is listed twice. Give all limits once.")
        return assets

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        # It is stored only if it is true, so that a rule without it equals a stored rule that lacks the field.
        return {name: value for name, value in attrs.items() if name != "durable_nonces" or value}
