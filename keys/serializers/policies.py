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
from keys.serializers import help_texts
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
_OF_RULE = UnsupportedField(
    "This field belongs to a rule. Create one with add-built-in-rule, then add its id to the policy."
)
_OF_POLICY = UnsupportedField(
    "This field belongs to a policy, and can only be set with create-policy.", harmless=(False,)
)
_PARAMETERS = dict.fromkeys(KINDS_WITH, _OF_RULE)
_GRANTS = dict.fromkeys(("allows", "confirms_deletion", "callers", "callers_sign_anything"), _OF_POLICY)
_SCHEDULE = dict.fromkeys(
    ("refresh_every_days", "confirms_refresh"),
    UnsupportedField("This field belongs to a policy. Use create-policy or set-refresh-schedule.", harmless=(False,)),
)
_DAYS: dict[str, Any] = {"min_value": 1, "max_value": Policy.MAX_REFRESH_DAYS, "allow_null": True}
_CONTENT = {
    **_PARAMETERS,
    **_GRANTS,
    **_SCHEDULE,
    "parameters": _OF_RULE,
    "rules": UnsupportedField("Only create-policy takes a list of rules. add-rule-to-policy adds one `rule_id`."),
}
_HOLDERS = {
    "key_id": UnsupportedField("This endpoint doesn't modify keys. Use attach-policy-to-key."),
    "user_id": UnsupportedField("This endpoint doesn't modify users. Use set-default-user-policy."),
}
_IN_POLICY = {
    "policy_id": UnsupportedField("Creating a rule doesn't add it to a policy. Use add-rule-to-policy afterwards.")
}


class ChangeSerializer(RequestSerializer):
    """A change to rules or policies. Fields that belong to another policy route are rejected."""

    synonyms = PARAMETER_SYNONYMS | {"kind": "type rule_type", "key_id": "keys", "rule_id": "rule_ids rules"}


class ExternalRuleSerializer(ChangeSerializer):
    unsupported = _CONTENT | _HOLDERS | _IN_POLICY

    name = NameField(max_length=MAX_NAME, help_text="Unique name of the rule.")
    url = UrlField(max_length=MAX_URL, help_text="URL of the rule server. Its host must be in `VERTEX_RULE_HOSTS`.")
    pubkey = StrictCharField(
        max_length=MAX_PEM, help_text="The server's public key in PEM: P-256, or RSA with at least 2048 bits."
    )
    jwt_alg = StrictChoiceField(
        ALGORITHMS,
        help_text="How the server signs its responses: `ES256` with a P-256 key, or `RS256` with an RSA key.",
    )


class BuiltInRuleSerializer(ChangeSerializer):
    inside = {"parameters": KINDS_WITH}
    unsupported = _GRANTS | _SCHEDULE | _HOLDERS | _IN_POLICY

    name = NameField(max_length=MAX_NAME, help_text="Unique name of the rule.")
    kind = StrictChoiceField(sorted(KINDS), help_text="Type of the rule. See docs/reference/rules.md.")
    parameters = StrictDictField(
        required=False,
        default=dict,
        help_text="The rule's settings, which depend on `kind`. Unknown parameters are rejected.",
    )


class RuleIdSerializer(RequestSerializer):
    rule_id = StrictUUIDField(help_text="ID of the rule.")


class PolicyIdSerializer(RequestSerializer):
    policy_id = StrictUUIDField(help_text="ID of the policy.")


class GrantsOfPolicySerializer(PolicyIdSerializer):
    unsupported = dict.fromkeys(
        _GRANTS | _SCHEDULE, UnsupportedField("This endpoint removes all grants. Send only `policy_id`.", (False,))
    )


class PolicySerializer(ChangeSerializer):
    references = "rules"
    synonyms = {"rules": "denies deny conditions"}
    unsupported = _CONTENT | _HOLDERS

    name = NameField(max_length=MAX_NAME, help_text="Unique name of the policy.")
    rules = StrictListField(
        child=StrictUUIDField(),
        required=False,
        default=list,
        max_length=MAX_RULES,
        help_text="IDs of the rules, all of which a request must pass.",
    )
    confirms_deletion = StrictBooleanField(required=False, default=False, help_text=help_texts.CONFIRMS_DELETION)
    allows = StrictListField(
        child=StrictChoiceField(Policy.GRANTED),
        required=False,
        default=list,
        max_length=MAX_RULES,
        help_text=help_texts.ALLOWS,
    )
    callers = StrictListField(
        child=NameField(max_length=MAX_NAME),
        required=False,
        default=list,
        max_length=MAX_RULES,
        help_text=help_texts.CALLERS,
    )
    callers_sign_anything = StrictBooleanField(required=False, default=False, help_text=help_texts.SIGN_ANYTHING)
    refresh_every_days = StrictIntegerField(required=False, help_text=help_texts.REFRESH_DAYS, **_DAYS)
    confirms_refresh = StrictBooleanField(required=False, default=False, help_text=help_texts.CONFIRMS_REFRESH)


class ScheduleSerializer(ChangeSerializer, PolicyIdSerializer):
    unsupported = _CONTENT | _HOLDERS

    refresh_every_days = StrictIntegerField(help_text=help_texts.REFRESH_DAYS, **_DAYS)
    confirms_refresh = StrictBooleanField(
        required=False, help_text=f"{help_texts.CONFIRMS_REFRESH} If omitted, it stays unchanged."
    )


class RuleOfPolicySerializer(ChangeSerializer, RuleIdSerializer, PolicyIdSerializer):
    unsupported = _CONTENT | _HOLDERS


class PolicyOfKeySerializer(ChangeSerializer, PolicyIdSerializer):
    unsupported = _CONTENT

    key_id = KeyIdField()
    callers_sign_anything = StrictBooleanField(required=False, default=False, help_text=help_texts.CONFIRM_ANYTHING)


class KeyIdSerializer(RequestSerializer):
    key_id = KeyIdField()


class OwnerOfKeySerializer(RequestSerializer):
    synonyms = {"user_id": "owner owner_id"}

    key_id = KeyIdField()
    user_id = StrictUUIDField(help_text="ID of the API user that will own the key.")
    callers_sign_anything = StrictBooleanField(
        required=False, default=False, help_text="Confirms this permission, if the user's default policy has it."
    )


class PolicyOfUserSerializer(ChangeSerializer):
    references = "policy_id"
    synonyms = {"policy_id": "default"}
    unsupported = _CONTENT | _HOLDERS

    user_id = StrictUUIDField(help_text="ID of the API user.")
    policy_id = StrictUUIDField(
        required=False,
        allow_null=True,
        default=None,
        help_text="ID of the new default policy. If null or omitted, the default policy is removed.",
    )
    callers_sign_anything = StrictBooleanField(required=False, default=False, help_text=help_texts.CONFIRM_ANYTHING)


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
    action = StrictChoiceField(ACTIONS, help_text="The action to evaluate the rules for.")
    request = StrictDictField(required=False, default=dict, help_text="The body of the call to evaluate.")

    def validate_request(self, asked: dict[str, Any]) -> dict[str, Any]:
        """Refuse JSON that the database can't store: with NUL, half of a surrogate pair, or an infinite number."""
        try:
            text = json.dumps(asked, ensure_ascii=False, allow_nan=False)
            text.encode()
        except (ValueError, RecursionError) as error:
            raise serializers.ValidationError(
                "This JSON can't be stored, because it contains an unpaired surrogate or an infinite number, or is "
                "nested too deeply."
            ) from error
        if "\\u0000" in text.replace("\\\\", ""):
            raise serializers.ValidationError("This JSON can't be stored, because it contains NUL.")
        return asked


class RuleIdAnswer(serializers.Serializer[Any]):
    rule_id = serializers.UUIDField(help_text="ID of the rule.")


class PolicyIdAnswer(serializers.Serializer[Any]):
    policy_id = serializers.UUIDField(help_text="ID of the policy.")


class RuleAnswer(serializers.Serializer[Any]):
    rule_id = serializers.UUIDField(help_text="ID of the rule.")
    name = serializers.CharField(help_text="Name of the rule.")
    kind = serializers.ChoiceField(
        choices=[Rule.EXTERNAL, *sorted(KINDS)],
        help_text="Type of the rule, or `external` for a rule server. See docs/reference/rules.md.",
    )
    parameters = serializers.DictField(help_text="The rule's settings, which depend on `kind`.")


class RulesAnswer(serializers.Serializer[Any]):
    rules = RuleAnswer(many=True, help_text="All rules, ordered by name.")


class PolicyAnswer(serializers.Serializer[Any]):
    policy_id = serializers.UUIDField(help_text="ID of the policy.")
    name = serializers.CharField(help_text="Unique name of the policy.")
    rules = serializers.ListField(
        child=serializers.UUIDField(), help_text="IDs of the rules, all of which a request must pass."
    )
    confirms_deletion = serializers.BooleanField(help_text=help_texts.CONFIRMS_DELETION)
    allows = serializers.ListField(child=serializers.ChoiceField(choices=Policy.GRANTED), help_text=help_texts.ALLOWS)
    callers = serializers.ListField(child=serializers.CharField(), help_text=help_texts.CALLERS)
    callers_sign_anything = serializers.BooleanField(help_text=help_texts.SIGN_ANYTHING)
    refresh_every_days = serializers.IntegerField(allow_null=True, help_text=help_texts.REFRESH_DAYS)
    confirms_refresh = serializers.BooleanField(help_text=help_texts.CONFIRMS_REFRESH)


class PoliciesAnswer(serializers.Serializer[Any]):
    policies = PolicyAnswer(many=True, help_text="All policies, ordered by name.")


class VerdictAnswer(serializers.Serializer[Any]):
    policy_id = serializers.UUIDField(help_text="ID of the policy.")
    rule_id = serializers.UUIDField(help_text="ID of the rule.")
    rule = serializers.CharField(help_text="Name of the rule.")
    passes = serializers.BooleanField(help_text="Whether this rule allows the request.")
    reason = serializers.CharField(allow_null=True, help_text="Why the rule doesn't allow it, or null.")


class EvaluateAnswer(Described):
    passes = serializers.BooleanField(help_text="Whether all rules allow the request, and no approval is awaited.")
    verdicts = VerdictAnswer(many=True, help_text="The result of each rule.")
    awaited_approval = serializers.CharField(
        required=False, help_text="Why operators must first approve the request, even if all rules allow it."
    )
    unreadable = serializers.CharField(required=False, help_text="Why a message with `keccak256` has no `effects`.")
