"""The rule `ethereum`, which judges the fields of a transaction and doesn't read its data."""

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from django.conf import settings

from keys.policies.claims import DAY, Claim, Count, Limit
from keys.policies.fields import MAX_LIST, AddressField, WeiField
from keys.policies.request import GuardedCall
from keys.policies.rule_kind import BuiltIn, RuleParameters
from keys.validation.fields import StrictBooleanField, StrictIntegerField, StrictListField
from transactions.chains import CHAINS, amount
from transactions.ethereum import NotATransaction, Transaction, Unsupported, parse_transaction


class EthereumRule(BuiltIn):
    """A rule that allows signatures only of Ethereum transactions (EIP-1559 or legacy) within the rule's limits."""

    name = "ethereum"

    class Parameters(RuleParameters):
        chain_ids = StrictListField(
            child=StrictIntegerField(min_value=1, max_value=2**63 - 1), min_length=1, max_length=MAX_LIST
        )
        recipients = StrictListField(child=AddressField(), max_length=MAX_LIST, required=False)
        max_value = WeiField(required=False)
        max_value_per_day = WeiField(required=False)
        max_fee = WeiField(required=False)
        contract_creation = StrictBooleanField(required=False, default=False)
        calldata = StrictBooleanField(required=False, default=False)

    def mistake(self, parameters: dict[str, Any]) -> str | None:
        if parameters.get("recipients") == [] and not parameters["contract_creation"]:
            return (
                "recipients: An empty list would reject every transaction. To allow all recipients, omit the parameter."
            )
        return None

    def missing_limit(self, parameters: dict[str, Any]) -> str | None:
        for name in ("max_fee", "max_value_per_day"):
            if name not in parameters:
                return f"{name}: It is required, because fees could otherwise drain the account. Give it in wei."
        return None

    def refusal(self, call: GuardedCall, parameters: dict[str, Any], now: datetime) -> str | None:
        if call.action != "sign":
            return None
        if call.is_psbt:
            return "this rule allows only Ethereum transactions: for a PSBT, use a transfers rule instead"
        if call.request.get("hash_algo") != "keccak256":
            return "hash_algo must be keccak256, because only Ethereum transactions may be signed"
        try:
            transaction = parse_transaction(call.message or b"")
        except Unsupported as error:
            return str(error)
        except NotATransaction as error:
            return f"the message is not an Ethereum transaction: {error}"
        return next(_against(transaction, parameters, call), None)

    def claims(self, call: GuardedCall, parameters: dict[str, Any]) -> list[Claim]:
        limit = parameters.get("max_value_per_day")
        if call.action != "sign" or limit is None:
            return []
        transaction = parse_transaction(call.message or b"")
        note = f"the limit is {amount(int(limit), [transaction.chain_id])}" if transaction.chain_id in CHAINS else ""
        return [Count(DAY, transaction.cost, int(limit), "wei", note=note)]

    def limits(self, parameters: dict[str, Any], holder: str) -> list[Limit]:
        most, coins = parameters.get("max_value_per_day"), ((chain, "") for chain in parameters["chain_ids"])
        return [] if most is None else [Limit(DAY, int(most), holder, frozenset(coins))]

    def judges_content(self, parameters: dict[str, Any]) -> bool:
        return True


def _against(transaction: Transaction, parameters: dict[str, Any], call: GuardedCall) -> Any:
    """Yield a description of each limit that the transaction breaks."""
    if transaction.chain_id not in parameters["chain_ids"]:
        yield f"chain {transaction.chain_id} is not among the allowed chains"
    if transaction.to is None and not parameters["contract_creation"]:
        yield "the transaction creates a contract"
    allowed = None if _is_cancellation(transaction, call) else parameters.get("recipients")
    if allowed is not None and transaction.to is not None and transaction.to.hex() not in allowed:
        yield f"0x{transaction.to.hex()} is not among the allowed recipients"
    if transaction.data and transaction.to is not None and not parameters["calldata"]:
        yield "the transaction carries data"
    if "max_value" in parameters and transaction.cost > int(parameters["max_value"]):
        above = _above(transaction.cost, int(parameters["max_value"]), transaction.chain_id)
        yield f"value plus maximum fee is {above}"
    if transaction.max_fee > (most := highest_fee(parameters)):
        yield f"the fee could reach {_above(transaction.max_fee, most, transaction.chain_id)}"


def highest_fee(parameters: Mapping[str, Any]) -> int:
    """Return the limit of one transaction's fee, in wei. A stored or received rule may have none of its own."""
    return int(parameters.get("max_fee", settings.VERTEX_ETHEREUM_MAX_FEE))


def _is_cancellation(transaction: Transaction, call: GuardedCall) -> bool:
    """Return whether a transaction only uses up a nonce: it sends no value and no data to the signing address."""
    is_empty = not transaction.value and not transaction.data
    return is_empty and transaction.to is not None and f"0x{transaction.to.hex()}" == call.sender.lower()


def _above(wei: int, limit: int, chain: int | None) -> str:
    """Return the words for an amount above a limit. Programs read the wei, and people the coins that follow."""
    coins = f" ({amount(wei, [chain])} is more than {amount(limit, [chain])})" if chain in CHAINS else ""
    return f"{wei} wei, which is above the limit{coins}"
