"""Requests and answers of policies, rules and approvals."""

import json
from typing import Any

from rest_framework import serializers

from keys.chains.message_digest import HASH_ALGOS
from keys.models import Policy, Rule
from keys.policies.builtin import KINDS, KINDS_WITH
from keys.policies.external import ALGORITHMS
from keys.policies.request import ACTIONS
from keys.policies.rule_kind import PARAMETER_SYNONYMS
from keys.serializers.bitcoin import PsbtField, PsbtSerializer
from keys.serializers.calls import RequestSignaturesField
from keys.serializers.effects import Described
from keys.serializers.ethereum import EthereumFields, check_ethereum_fields
from keys.validation.fields import (
    MAX_NAME,
    HashAlgoField,
    HexField,
    KeyIdField,
    NameField,
    PathField,
    StrictBooleanField,
    StrictCharField,
    StrictChoiceField,
    StrictDictField,
    StrictIntegerField,
    StrictListField,
    StrictUUIDField,
    TweakField,
    UrlField,
)
from keys.validation.unknown_fields import RequestSerializer, UnsupportedField

MAX_URL, MAX_PEM, MAX_RULES = 2000, 8000, 100
_OF_RULE = UnsupportedField("It belongs to a rule. Make one with add-built-in-rule, and add its id to the policy.")
_OF_POLICY = UnsupportedField("It belongs to a policy, and only create-policy sets it.", harmless=(False,))
_PARAMETERS = dict.fromkeys(KINDS_WITH, _OF_RULE)
_GRANTS = dict.fromkeys(("allows", "confirms_deletion", "callers", "callers_sign_anything"), _OF_POLICY)
_SCHEDULE = dict.fromkeys(
    ("refresh_every_days", "confirms_refresh"),
    UnsupportedField("It belongs to a policy. Use create-policy or set-refresh-schedule.", harmless=(False,)),
)
_DAYS: dict[str, Any] = {"min_value": 1, "max_value": Policy.MAX_REFRESH_DAYS, "allow_null": True}
_CONFIRMS_REFRESH = "The grant by which a refresh, but no other reshare, deletes old shares without an operator."
_CONFIRMS_WAIVER = "Confirms the policy's waiver. Required if the policy has one and two operators must decide."
_CONTENT = {
    **_PARAMETERS,
    **_GRANTS,
    **_SCHEDULE,
    "parameters": _OF_RULE,
    "rules": UnsupportedField("Only create-policy takes a list of rules. add-rule-to-policy adds one `rule_id`."),
}
_HOLDERS = {
    "key_id": UnsupportedField("This call changes no key. Use attach-policy-to-key."),
    "user_id": UnsupportedField("This call changes no user. Use set-default-user-policy."),
}
_IN_POLICY = {"policy_id": UnsupportedField("A new rule is in no policy. Use add-rule-to-policy afterwards.")}


class ChangeSerializer(RequestSerializer):
    """A request that adds or changes a rule or a policy. Its subclasses refuse the fields of the other such routes."""

    synonyms = PARAMETER_SYNONYMS | {"kind": "type rule_type", "key_id": "keys", "rule_id": "rule_ids rules"}


class ExternalRuleSerializer(ChangeSerializer):
    unsupported = _CONTENT | _HOLDERS | _IN_POLICY

    name = NameField(max_length=MAX_NAME)
    url = UrlField(max_length=MAX_URL)
    pubkey = StrictCharField(
        max_length=MAX_PEM, help_text="PEM: an EC key on P-256, or an RSA key of at least 2048 bits."
    )
    jwt_alg = StrictChoiceField(ALGORITHMS)


class BuiltInRuleSerializer(ChangeSerializer):
    inside = {"parameters": KINDS_WITH}
    unsupported = _GRANTS | _SCHEDULE | _HOLDERS | _IN_POLICY

    name = NameField(max_length=MAX_NAME)
    kind = StrictChoiceField(sorted(KINDS))
    parameters = StrictDictField(
        required=False, default=dict, help_text="Each kind has its own, see docs/reference/rules.md."
    )


class RuleIdSerializer(RequestSerializer):
    rule_id = StrictUUIDField()


class PolicyIdSerializer(RequestSerializer):
    policy_id = StrictUUIDField()


class GrantsOfPolicySerializer(PolicyIdSerializer):
    unsupported = dict.fromkeys(
        _GRANTS | _SCHEDULE, UnsupportedField("This call removes all grants. Send only `policy_id`.", (False,))
    )


class PolicySerializer(ChangeSerializer):
    references = "rules"
    synonyms = {"rules": "denies deny conditions"}
    unsupported = _CONTENT | _HOLDERS

    name = NameField(max_length=MAX_NAME)
    rules = StrictListField(child=StrictUUIDField(), required=False, default=list, max_length=MAX_RULES)
    confirms_deletion = StrictBooleanField(required=False, default=False)
    allows = StrictListField(
        child=StrictChoiceField(Policy.GRANTED), required=False, default=list, max_length=MAX_RULES
    )
    callers = StrictListField(
        child=NameField(max_length=MAX_NAME),
        required=False,
        default=list,
        max_length=MAX_RULES,
        help_text="The names of the peers that may ask for signatures.",
    )
    callers_sign_anything = StrictBooleanField(
        required=False, default=False, help_text="The waiver: `callers` needs no rule that judges what is signed."
    )
    refresh_every_days = StrictIntegerField(required=False, help_text="Refresh its keys on this schedule.", **_DAYS)
    confirms_refresh = StrictBooleanField(required=False, default=False, help_text=_CONFIRMS_REFRESH)


class ScheduleSerializer(ChangeSerializer, PolicyIdSerializer):
    unsupported = _CONTENT | _HOLDERS

    refresh_every_days = StrictIntegerField(help_text="Null ends the schedule.", **_DAYS)
    confirms_refresh = StrictBooleanField(required=False, help_text=f"{_CONFIRMS_REFRESH} By default it is unchanged.")


class RuleOfPolicySerializer(ChangeSerializer, RuleIdSerializer, PolicyIdSerializer):
    unsupported = _CONTENT | _HOLDERS


class PolicyOfKeySerializer(ChangeSerializer, PolicyIdSerializer):
    unsupported = _CONTENT

    key_id = KeyIdField()
    callers_sign_anything = StrictBooleanField(required=False, default=False, help_text=_CONFIRMS_WAIVER)


class KeyIdSerializer(RequestSerializer):
    key_id = KeyIdField()


class PolicyOfUserSerializer(ChangeSerializer):
    references = "policy_id"
    synonyms = {"policy_id": "default"}
    unsupported = _CONTENT | _HOLDERS

    user_id = StrictUUIDField()
    policy_id = StrictUUIDField(required=False, allow_null=True, default=None)
    callers_sign_anything = StrictBooleanField(required=False, default=False, help_text=_CONFIRMS_WAIVER)


class EvaluatedSignSerializer(EthereumFields):
    """The fields of a call to sign that rules read."""

    harmless = ("dry_run",)

    msg = HexField()
    hash_algo = HashAlgoField(choices=sorted(HASH_ALGOS), required=False)
    derivation_path = PathField(required=False, allow_null=True)
    tweak = TweakField(required=False, allow_null=True)
    extra_data = HexField(required=False, allow_null=True)
    request_signatures = RequestSignaturesField()

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        check_ethereum_fields(attrs)
        return attrs


class EvaluatedEd25519Serializer(EvaluatedSignSerializer):
    """The fields that rules read in a call to sign with Ed25519, whose `recipient_path` needs no hash."""

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        check_ethereum_fields(attrs | {"recipient_path": None})
        return attrs


class EvaluatedPsbtSerializer(RequestSerializer):
    """The fields of a call to sign a PSBT that rules read."""

    harmless = ("dry_run",)
    unsupported = PsbtSerializer.unsupported

    psbt = PsbtField()
    extra_data = HexField(required=False, allow_null=True)
    request_signatures = RequestSignaturesField()


class EvaluateSerializer(RequestSerializer):
    inside = {"request": (*EvaluatedSignSerializer().fields, "psbt")}
    harmless = ("dry_run",)

    key_id = KeyIdField()
    action = StrictChoiceField(ACTIONS)
    request = StrictDictField(required=False, default=dict, help_text="The body of the call to evaluate.")

    def validate_request(self, asked: dict[str, Any]) -> dict[str, Any]:
        """Refuse JSON that the database can't store: with NUL, half of a surrogate pair, or an infinite number."""
        try:
            text = json.dumps(asked, ensure_ascii=False, allow_nan=False)
            text.encode()
        except (ValueError, RecursionError) as error:
            raise serializers.ValidationError(
                "This JSON can't be stored. It has half of a surrogate pair, an infinite number or too many levels."
            ) from error
        if "\\u0000" in text.replace("\\\\", ""):
            raise serializers.ValidationError("This JSON can't be stored, because it contains NUL.")
        return asked


class RuleIdAnswer(serializers.Serializer[Any]):
    rule_id = serializers.UUIDField()


class PolicyIdAnswer(serializers.Serializer[Any]):
    policy_id = serializers.UUIDField()


class RuleAnswer(serializers.Serializer[Any]):
    rule_id = serializers.UUIDField()
    name = serializers.CharField()
    kind = serializers.ChoiceField(choices=[Rule.EXTERNAL, *sorted(KINDS)])
    parameters = serializers.DictField()


class RulesAnswer(serializers.Serializer[Any]):
    rules = RuleAnswer(many=True)


class PolicyAnswer(serializers.Serializer[Any]):
    policy_id = serializers.UUIDField()
    name = serializers.CharField()
    rules = serializers.ListField(child=serializers.UUIDField())
    confirms_deletion = serializers.BooleanField()
    allows = serializers.ListField(child=serializers.ChoiceField(choices=Policy.GRANTED))
    callers = serializers.ListField(child=serializers.CharField())
    callers_sign_anything = serializers.BooleanField()
    refresh_every_days = serializers.IntegerField(allow_null=True)
    confirms_refresh = serializers.BooleanField()


class PoliciesAnswer(serializers.Serializer[Any]):
    policies = PolicyAnswer(many=True)


class VerdictAnswer(serializers.Serializer[Any]):
    policy_id = serializers.UUIDField()
    rule_id = serializers.UUIDField()
    rule = serializers.CharField()
    passes = serializers.BooleanField()
    reason = serializers.CharField(allow_null=True)


class EvaluateAnswer(Described):
    passes = serializers.BooleanField()
    verdicts = VerdictAnswer(many=True)
    unreadable = serializers.CharField(required=False, help_text="Why a message with `keccak256` has no `effects`.")
