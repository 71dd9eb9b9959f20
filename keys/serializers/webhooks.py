"""Requests and answers about webhooks."""

from typing import Any

from rest_framework import serializers

from keys.models import WebhookDelivery
from keys.validation.fields import StrictChoiceField, StrictListField, UrlField
from keys.validation.unknown_fields import RequestSerializer, UnsupportedField
from keys.webhooks.events import EVENTS, TEST


class WebhookSerializer(RequestSerializer):
    unsupported = {
        "secret": UnsupportedField("The vertex makes the secret, and shows it in the answer."),
        "key_id": UnsupportedField("An endpoint gets the events of all keys of its user. Filter them at the endpoint."),
    }

    url = UrlField(max_length=500)
    events = StrictListField(
        child=StrictChoiceField(choices=EVENTS),
        required=False,
        max_length=len(EVENTS),
        help_text="The events to send. All if absent or empty.",
    )


class WebhookAnswer(serializers.Serializer[Any]):
    webhook_id = serializers.UUIDField()
    url = serializers.CharField()
    events = serializers.ListField(child=serializers.CharField())
    user_id = serializers.UUIDField(
        allow_null=True, help_text="The user whose events are sent. Null: all events of this vertex."
    )
    created_at = serializers.DateTimeField()
    disabled_at = serializers.DateTimeField(allow_null=True)


class NewWebhookAnswer(WebhookAnswer):
    secret = serializers.CharField(required=False, help_text="Shown this once; a repeated call answers without it.")


class WebhookListAnswer(serializers.Serializer[Any]):
    results = WebhookAnswer(many=True)
    next = serializers.CharField(allow_null=True)


class DeliveryAnswer(serializers.Serializer[Any]):
    delivery_id = serializers.UUIDField()
    event = serializers.ChoiceField(choices=(*EVENTS, TEST))
    state = serializers.ChoiceField(choices=WebhookDelivery.State.choices)
    attempts = serializers.IntegerField()
    next_at = serializers.DateTimeField(allow_null=True)
    status = serializers.IntegerField(allow_null=True)
    error = serializers.CharField()
    created_at = serializers.DateTimeField()
    finished_at = serializers.DateTimeField(allow_null=True)


class DeliveryListAnswer(serializers.Serializer[Any]):
    results = DeliveryAnswer(many=True)
    next = serializers.CharField(allow_null=True)
