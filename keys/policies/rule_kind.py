"""The base of all built-in kinds of rules, and of the serializers of their parameters."""

from collections.abc import Mapping
from datetime import datetime
from typing import Any, ClassVar, Self

from rest_framework import serializers

from keys.policies.claims import Claim, Limit
from keys.policies.request import ACTIONS, GuardedCall, plain
from keys.validation.unknown_fields import RequestSerializer
from vertex.errors import as_api_error

# For each parameter, other names that people give it.
PARAMETER_SYNONYMS = {
    "above": "threshold min_value above_value",
    "algorithms": "hash_algorithms hash_algos hash_algo hashes",
    "begin": "start start_time begin_time from",
    "calldata": "allow_calldata allow_data",
    "calls": "max_calls count",
    "chain_ids": "chains chain networks",
    "end": "end_time until",
    "max_fee": "fee_limit max_gas_fee",
    "max_value": "limit max_amount amount value value_limit max_wei",
    "max_value_per_day": "daily_limit max_per_day max_daily_value limit_per_day",
    "recipients": "addresses allowed_addresses allowed_recipients allowlist whitelist destinations",
    "seconds": "period interval",
    "timezone": "tz zone",
    "weekdays": "days",
}
# The kinds of rules that have a parameter, by the parameter's name. `keys.policies.builtin` fills this table.
KINDS_WITH: dict[str, list[str]] = {}


class RuleParameters(RequestSerializer):
    """A serializer that refuses unknown fields, because a misspelt limit would limit nothing."""

    closed = True
    synonyms = PARAMETER_SYNONYMS

    def check_names(self, data: Mapping[str, Any]) -> None:
        for name in data:
            if name in KINDS_WITH and not self.known.meant(name):
                text = f"It belongs to a rule of kind {' or '.join(KINDS_WITH[name])}. This kind has: "
                raise serializers.ValidationError({name: [f"{text}{', '.join(self.fields)}."]})
        super().check_names(data)


class SharedReason(str):
    """The reason for a refusal, with a `cause` that a peer may learn. The cause reveals none of the rule's values."""

    __slots__ = ("cause",)
    cause: str

    def __new__(cls, text: str, cause: str) -> Self:
        reason = super().__new__(cls, text)
        reason.cause = cause
        return reason


class BuiltIn:
    """One kind of built-in rule. Its methods get parameters that `Parameters` has validated."""

    name: ClassVar[str]

    class Parameters(RuleParameters):
        pass

    def validated(self, parameters: dict[str, Any]) -> dict[str, Any]:
        """Return a rule's parameters as they are stored. Raise ApiError `bad_request_params` if they are invalid."""
        checked = self.Parameters(data=parameters)
        try:
            checked.is_valid(raise_exception=True)
        except serializers.ValidationError as error:
            raise as_api_error(error) from error
        return dict(plain(checked.validated_data))

    def mistake(self, parameters: dict[str, Any]) -> str | None:
        """Return why valid parameters can't be what their author means, or None.

        Only new rules are refused for this, and none that is stored or that another party sends.
        """
        return None

    def missing_limit(self, parameters: dict[str, Any]) -> str | None:
        """Return the limit without which fees could drain an account, or None. Only new rules must have it."""
        return None

    def refusal(self, call: GuardedCall, parameters: dict[str, Any], now: datetime) -> str | None:
        """Return the reason why the rule refuses a call, or None if the call passes."""
        return None

    def claims(self, call: GuardedCall, parameters: dict[str, Any]) -> list[Claim]:
        """Return the parts of limits and the approval that a call uses up. The rule must not refuse the call."""
        return []

    def limits(self, parameters: dict[str, Any], holder: str) -> list[Limit]:
        """Return the limits that the calls of one key use up. `holder` is that key's `GuardedCall.subject`."""
        return []

    def binds_signatures(self, call: GuardedCall, parameters: dict[str, Any]) -> bool:
        """Return whether this rule restricts signatures, so that `call` would evade it.

        `call` is an export, a backup or a reshare. It gives the key to a holder that can sign without the rule.
        """
        return "sign" in parameters.get("actions", ACTIONS)

    def judges_content(self, parameters: dict[str, Any]) -> bool:
        """Return whether this rule judges what is signed. The grant `callers` needs such a rule."""
        return False
