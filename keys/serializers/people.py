"""Requests of admins: users, API keys, the event log, decisions."""

from typing import Any

from rest_framework import serializers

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
ACCEPT_KIT_RISK = "Approve a move or a kit although that kit needs only former parties, or too few companies."
NO_SCOPE = UnsupportedField("A user's API key has no scope. Restrict the user with a default policy instead.", OFF)


class CreateUserSerializer(RequestSerializer):
    unsupported = {
        "expires_in": UnsupportedField("The first API key doesn't expire. Make one that does with generate-api-key."),
        "policy_id": UnsupportedField("This route sets no policy. Call /admin/policies/set-default-user-policy."),
        "scope": NO_SCOPE,
    }

    name = NameField(required=False, max_length=MAX_NAME)
    label = StrictCharField(  # type: ignore[assignment]  # a field of that name, not the serializer's
        required=False, max_length=MAX_NAME, help_text="The same as `name`."
    )

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if len(attrs) > 1:
            raise serializers.ValidationError("name and label mean the same: give only one")
        return {"name": attrs.get("name", attrs.get("label"))}


class UserSerializer(RequestSerializer):
    user_id = StrictUUIDField()


class OwnKeySerializer(RequestSerializer):
    unsupported = {"scope": NO_SCOPE}

    expires_in = StrictIntegerField(
        required=False,
        min_value=1,
        max_value=MAX_LIFE,
        help_text="Seconds until the key expires. Without it the key doesn't expire.",
    )


class GenerateKeySerializer(UserSerializer):
    unsupported = {"scope": NO_SCOPE}

    expires_in = QueryIntegerField(
        required=False,
        min_value=1,
        max_value=MAX_LIFE,
        help_text="Seconds until the key expires. Without it the key doesn't expire.",
    )


class ApiKeysSerializer(Paged, UserSerializer):
    after = StrictCharField(required=False, max_length=16)


class RevokeSerializer(RequestSerializer):
    api_key = StrictCharField(max_length=MAX_NAME, help_text="The key, or its public part (before the `_`).")
    user_id = StrictUUIDField(required=False)


class EventsSerializer(Paged):
    synonyms = {"action": "event event_type"}

    after = QueryIntegerField(required=False, default=0, min_value=0, max_value=2**62)
    action = serializers.CharField(required=False, default="", max_length=64)
    subject = serializers.CharField(required=False, default="", max_length=200)


class DecisionSerializer(RequestSerializer):
    """An operator's decision. `statement_hash` is the hash of the statement that the operator saw."""

    reason = StrictCharField(required=False, allow_blank=True, max_length=1000, default="")
    statement_hash = HexField(required=False, allow_null=True)


class ConfirmationSerializer(DecisionSerializer):
    """An operator's approval. `exports_destroyed` states that the backups of the old shares are destroyed.

    A deletion with backups needs it, and so does `backups_destroyed`. Approve a move without it.
    """

    exports_destroyed = StrictBooleanField(required=False, default=False)
    accept_kit_risk = StrictBooleanField(required=False, default=False, help_text=ACCEPT_KIT_RISK)
