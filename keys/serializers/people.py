"""Requests of admins: users, API keys, the event log, decisions."""

from typing import Any

from rest_framework import serializers

from keys.serializers import help_texts
from keys.validation.fields import (
    MAX_NAME,
    HexField,
    NameField,
    Paged,
    QueryIntegerField,
    StrictBooleanField,
    StrictCharField,
    StrictIntegerField,
    StrictUUIDField,
)
from keys.validation.unknown_fields import OFF, RequestSerializer, UnsupportedField

MAX_LIFE = 10 * 366 * 86_400  # the longest life of an API key with an expiry date, in seconds
NO_SCOPE = UnsupportedField("A user's API key has no scope. Restrict the user with a default policy instead.", OFF)


class CreateUserSerializer(RequestSerializer):
    unsupported = {
        "expires_in": UnsupportedField(
            "The first API key doesn't expire. Use generate-api-key to create one that does."
        ),
        "policy_id": UnsupportedField(
            "This endpoint doesn't set a policy. Use /admin/policies/set-default-user-policy."
        ),
        "scope": NO_SCOPE,
    }

    name = NameField(
        required=False, max_length=MAX_NAME, help_text="Unique name of the user. If omitted, the vertex generates one."
    )
    label = StrictCharField(  # type: ignore[assignment]  # a field of that name, not the serializer's
        required=False, max_length=MAX_NAME, help_text="Alias of `name`. Send at most one of the two."
    )

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if len(attrs) > 1:
            raise serializers.ValidationError("name and label are aliases: send only one of them")
        return {"name": attrs.get("name", attrs.get("label"))}


class UserSerializer(RequestSerializer):
    user_id = StrictUUIDField(help_text="ID of the API user.")


class OwnKeySerializer(RequestSerializer):
    unsupported = {"scope": NO_SCOPE}

    expires_in = StrictIntegerField(
        required=False,
        min_value=1,
        max_value=MAX_LIFE,
        help_text=f"{help_texts.EXPIRES_IN} It never outlives the API key that creates it.",
    )


class GenerateKeySerializer(UserSerializer):
    unsupported = {"scope": NO_SCOPE}

    expires_in = QueryIntegerField(
        required=False,
        min_value=1,
        max_value=MAX_LIFE,
        help_text=f"{help_texts.EXPIRES_IN} If omitted, it never expires.",
    )


class ApiKeysSerializer(Paged, UserSerializer):
    after = StrictCharField(required=False, max_length=16, help_text="Pagination cursor, taken from `next`.")


class RevokeSerializer(RequestSerializer):
    api_key = StrictCharField(max_length=MAX_NAME, help_text="The key, or its public part (before the `_`).")
    user_id = StrictUUIDField(required=False, help_text="If given, the API key must belong to this user.")


class EventsSerializer(Paged):
    synonyms = {"action": "event event_type"}

    after = QueryIntegerField(
        required=False,
        default=0,
        min_value=0,
        max_value=2**62,
        help_text="Only list events whose `seq` is greater than this.",
    )
    action = serializers.CharField(
        required=False,
        allow_blank=True,
        default="",
        max_length=64,
        help_text="Only list events of this type, such as `decision.taken`. Empty means all.",
    )
    subject = serializers.CharField(
        required=False,
        allow_blank=True,
        default="",
        max_length=200,
        help_text="Only list events with this subject. A reshare's `rid` finds all its events. Empty means all.",
    )
    rid = serializers.RegexField(
        "^(0[xX])?[0-9a-fA-F]{64}$",
        required=False,
        allow_blank=True,
        default="",
        error_messages={"invalid": "must be a reshare's rid, which has 64 hex digits"},
        help_text="Only list the events of this reshare, from its request to the erasure. Empty means all.",
    )


class DecisionSerializer(RequestSerializer):
    """An operator's approval or rejection."""

    reason = StrictCharField(required=False, allow_blank=True, max_length=1000, default="", help_text=help_texts.REASON)
    statement_hash = HexField(required=False, allow_null=True, help_text=help_texts.SEEN_HASH)


class ConfirmationSerializer(DecisionSerializer):
    """An operator's approval."""

    exports_destroyed = StrictBooleanField(required=False, default=False, help_text=help_texts.EXPORTS_DESTROYED)
    accept_kit_risk = StrictBooleanField(required=False, default=False, help_text=help_texts.ACCEPT_KIT_RISK)
