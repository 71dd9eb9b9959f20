"""The built-in rules of policies, each with a serializer of its parameters.

The method `refusal` returns the reason why a rule refuses a call. `claim` returns what the call will use up: a part of
a limit, or an operator's approval.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, ClassVar

from rest_framework import serializers

from keys.message_digest import HASH_ALGOS
from keys.policies.fields import MAX_LIST, AddressField, ClockField, TimeZoneField, WeiField, choices_field
from keys.policies.request import ACTIONS, GuardedCall, plain
from keys.policies.windows import WEEKDAYS, is_open
from keys.request_fields import HexField, StrictBooleanField, StrictIntegerField, StrictListField
from keys.request_names import RequestSerializer
from transactions.ethereum import NotATransaction, Transaction, Unsupported, parse_transaction
from vertex.errors import as_api_error

DAY = 86_400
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


@dataclass(frozen=True)
class Count:
    """The part of a limit that one call uses up.

    The sum of all amounts in a period must not exceed ``limit``. A period begins when the Unix time is a multiple of
    ``seconds``.
    """

    seconds: int
    amount: int
    limit: int
    unit: str = "calls"


@dataclass(frozen=True)
class Approval:
    """The operator's approval that a call needs. Each approval is valid for one call."""


Claim = Count | Approval


class Parameters(RequestSerializer):
    """A serializer that refuses unknown fields, because a misspelt limit would limit nothing."""

    closed = True
    synonyms = PARAMETER_SYNONYMS

    def check_names(self, data: Mapping[str, Any]) -> None:
        for name in data:
            if name in KINDS_WITH and not self.known.meant(name):
                text = f"It belongs to a rule of kind {' or '.join(KINDS_WITH[name])}. This kind has: "
                raise serializers.ValidationError({name: [f"{text}{', '.join(self.fields)}."]})
        super().check_names(data)


class BuiltIn:
    """One kind of built-in rule. Its methods get parameters that `Parameters` has validated."""

    name: ClassVar[str]

    class Parameters(Parameters):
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

    def refusal(self, call: GuardedCall, parameters: dict[str, Any], now: datetime) -> str | None:
        """Return the reason why the rule refuses a call, or None if the call passes."""
        return None

    def claim(self, call: GuardedCall, parameters: dict[str, Any]) -> Claim | None:
        """Return the part of a limit or the approval that the call uses up, or None if it uses up nothing."""
        return None

    def binds_signatures(self, call: GuardedCall, parameters: dict[str, Any]) -> bool:
        """Return whether this rule restricts signatures, so that `call` would evade it.

        `call` is an export, a backup or a reshare. It gives the key to a holder that can sign without the rule.
        """
        return "sign" in parameters.get("actions", ACTIONS)

    def judges_content(self, parameters: dict[str, Any]) -> bool:
        """Return whether this rule judges what is signed. The grant `callers` needs such a rule."""
        return False


def _concerned(call: GuardedCall, parameters: dict[str, Any]) -> bool:
    return call.action in parameters.get("actions", ACTIONS)


class AllowedActions(BuiltIn):
    """A rule that allows only the listed actions."""

    name = "allowed_actions"

    class Parameters(Parameters):
        actions = choices_field(ACTIONS)

    def refusal(self, call: GuardedCall, parameters: dict[str, Any], now: datetime) -> str | None:
        return None if call.action in parameters["actions"] else f"{call.action} is not among the allowed actions"

    def binds_signatures(self, call: GuardedCall, parameters: dict[str, Any]) -> bool:
        return False  # because `actions` already allows or forbids exports, backups and reshares


class HashAlgorithms(BuiltIn):
    """A rule that allows ECDSA signatures only with the listed hash algorithms."""

    name = "hash_algorithms"

    class Parameters(Parameters):
        algorithms = choices_field(sorted(HASH_ALGOS))

    def refusal(self, call: GuardedCall, parameters: dict[str, Any], now: datetime) -> str | None:
        used = call.request.get("hash_algo")
        if call.action != "sign" or used is None or used in parameters["algorithms"]:
            return None
        return f"{used} is not among the allowed hash algorithms"


class MessagePrefix(BuiltIn):
    """A rule that allows signatures only of messages that begin with one of the listed prefixes (hex)."""

    name = "message_prefix"

    class Parameters(Parameters):
        prefixes = StrictListField(child=HexField(max_bytes=256), min_length=1, max_length=100)

        def validate_prefixes(self, prefixes: list[bytes]) -> list[bytes]:
            if b"" in prefixes:
                raise serializers.ValidationError("A prefix must not be empty: every message would match.")
            return prefixes

    def refusal(self, call: GuardedCall, parameters: dict[str, Any], now: datetime) -> str | None:
        message = call.message
        if message is None:
            return None
        # Refuse hashes, because anybody can search for a message whose hash begins with an allowed prefix.
        if call.request.get("hash_algo") == "none":
            return "msg must be the message itself, not its hash"
        if any(message.startswith(bytes.fromhex(prefix)) for prefix in parameters["prefixes"]):
            return None
        return "the message begins with none of the allowed prefixes"

    def judges_content(self, parameters: dict[str, Any]) -> bool:
        return True


class Ethereum(BuiltIn):
    """A rule that allows signatures only of Ethereum transactions (EIP-1559 or legacy) within the rule's limits."""

    name = "ethereum"

    class Parameters(Parameters):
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
            return "recipients: No transaction passes an empty list. To allow all recipients, leave the parameter out."
        return None

    def refusal(self, call: GuardedCall, parameters: dict[str, Any], now: datetime) -> str | None:
        if call.action != "sign":
            return None
        if call.request.get("hash_algo") != "keccak256":
            return "hash_algo must be keccak256, because only Ethereum transactions may be signed"
        try:
            transaction = parse_transaction(call.message or b"")
        except Unsupported as error:
            return str(error)
        except NotATransaction as error:
            return f"the message is not an Ethereum transaction: {error}"
        return next(_against(transaction, parameters), None)

    def claim(self, call: GuardedCall, parameters: dict[str, Any]) -> Claim | None:
        limit = parameters.get("max_value_per_day")
        if call.action != "sign" or limit is None:
            return None
        return Count(DAY, parse_transaction(call.message or b"").cost, int(limit), "wei")

    def judges_content(self, parameters: dict[str, Any]) -> bool:
        return True


def _against(transaction: Transaction, parameters: dict[str, Any]) -> Any:
    """Yield a description of each limit that the transaction breaks."""
    if transaction.chain_id not in parameters["chain_ids"]:
        yield f"chain {transaction.chain_id} is not among the allowed chains"
    if transaction.to is None and not parameters["contract_creation"]:
        yield "the transaction creates a contract"
    allowed = parameters.get("recipients")
    if allowed is not None and transaction.to is not None and transaction.to.hex() not in allowed:
        yield f"0x{transaction.to.hex()} is not among the allowed recipients"
    if transaction.data and transaction.to is not None and not parameters["calldata"]:
        yield "the transaction carries data"
    if "max_value" in parameters and transaction.cost > int(parameters["max_value"]):
        yield f"value and highest fee together are {transaction.cost} wei, which is above the limit"
    if "max_fee" in parameters and transaction.max_fee > int(parameters["max_fee"]):
        yield f"the fee may be {transaction.max_fee} wei, which is above the limit"


class TimeWindow(BuiltIn):
    """A rule that allows calls only on the given days of the week, between the given times of day.

    If `end` is before `begin`, the window ends on the next day.
    """

    name = "time_window"

    class Parameters(Parameters):
        weekdays = choices_field(WEEKDAYS, default=list(WEEKDAYS))
        begin = ClockField(default="00:00")
        end = ClockField(default="24:00")
        timezone = TimeZoneField(default="UTC")
        actions = choices_field(ACTIONS, required=False)

        def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
            if attrs["begin"] == "24:00":
                raise serializers.ValidationError({"begin": "A day begins at 00:00. Only `end` can be 24:00."})
            if attrs["begin"] == attrs["end"]:
                raise serializers.ValidationError({"end": "It equals `begin`. For whole days, leave both out."})
            return attrs | {"end": "24:00"} if attrs["end"] == "00:00" else attrs

    def mistake(self, parameters: dict[str, Any]) -> str | None:
        if parameters["timezone"] == "localtime":
            return "timezone: localtime differs between machines. Name a time zone, such as Europe/Berlin."
        return None

    def refusal(self, call: GuardedCall, parameters: dict[str, Any], now: datetime) -> str | None:
        return (
            None if is_open(parameters, now) or not _concerned(call, parameters) else "it is outside the allowed time"
        )


class Rate(BuiltIn):
    """A rule that allows at most ``calls`` calls about each key in a period of ``seconds``."""

    name = "rate"

    class Parameters(Parameters):
        calls = StrictIntegerField(min_value=1, max_value=10**9)
        seconds = StrictIntegerField(min_value=1, max_value=366 * DAY)
        actions = choices_field(ACTIONS, required=False)

    def claim(self, call: GuardedCall, parameters: dict[str, Any]) -> Claim | None:
        return Count(parameters["seconds"], 1, parameters["calls"]) if _concerned(call, parameters) else None


class OperatorApproval(BuiltIn):
    """A rule that requires an operator's approval of calls. `actions` limits it to some kinds of calls, and `above`
    exempts small Ethereum transfers. The user repeats the call once it is approved."""

    name = "operator_approval"

    class Parameters(Parameters):
        actions = choices_field(ACTIONS, required=False)
        above = WeiField(required=False)

    def mistake(self, parameters: dict[str, Any]) -> str | None:
        if "above" in parameters and "sign" not in parameters.get("actions", ACTIONS):
            return "above: No payment would need an approval, because `actions` lacks sign. Add it, or omit `above`."
        return None

    def claim(self, call: GuardedCall, parameters: dict[str, Any]) -> Claim | None:
        return Approval() if _concerned(call, parameters) and not _is_small(call, parameters) else None

    def binds_signatures(self, call: GuardedCall, parameters: dict[str, Any]) -> bool:
        return super().binds_signatures(call, parameters) and not _concerned(call, parameters)

    def judges_content(self, parameters: dict[str, Any]) -> bool:
        return "sign" in parameters.get("actions", ACTIONS)


def _is_small(call: GuardedCall, parameters: dict[str, Any]) -> bool:
    """Return whether the call signs a plain Ethereum transfer within the rule's limit `above` (in wei)."""
    if "above" not in parameters or call.request.get("hash_algo") != "keccak256":
        return False
    try:
        transaction = parse_transaction(call.message or b"")
    except NotATransaction:
        return False
    return transaction.to is not None and not transaction.data and transaction.cost <= int(parameters["above"])


KINDS: dict[str, BuiltIn] = {
    kind.name: kind
    for kind in (
        AllowedActions(),
        HashAlgorithms(),
        MessagePrefix(),
        Ethereum(),
        TimeWindow(),
        Rate(),
        OperatorApproval(),
    )
}
# The kinds of rules that have a parameter, by the parameter's name.
KINDS_WITH: dict[str, list[str]] = {}
for _kind in KINDS.values():
    for _name in _kind.Parameters().get_fields():
        KINDS_WITH.setdefault(_name, []).append(_kind.name)
