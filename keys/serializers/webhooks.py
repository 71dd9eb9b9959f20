"""Requests and answers about webhooks."""

from typing import Any

from rest_framework import serializers

from keys.models import WebhookDelivery
from keys.notifications.webhooks.events import EVENTS, TEST
from keys.serializers import help_texts
from keys.validation.fields import StrictChoiceField, StrictListField, UrlField
from keys.validation.unknown_fields import RequestSerializer, UnsupportedField
from vertex.openapi import with_values


class WebhookSerializer(RequestSerializer):
    unsupported = {
        "secret": UnsupportedField("The vertex generates the secret and returns it in the response."),
        "key_id": UnsupportedField(
            "An endpoint receives events for all of its user's keys. Filter them at the endpoint."
        ),
    }

    url = UrlField(
        max_length=500, help_text="HTTPS URL that receives the events. Its host must be in `VERTEX_WEBHOOK_HOSTS`."
    )
    events = StrictListField(
        child=StrictChoiceField(choices=EVENTS),
        required=False,
        max_length=len(EVENTS),
        help_text="Event types to send, or all if omitted or empty. See docs/reference/api.md.",
    )


class WebhookAnswer(serializers.Serializer[Any]):
    webhook_id = serializers.UUIDField(help_text="ID of the endpoint.")
    url = serializers.CharField(help_text="URL that receives the events.")
    events = serializers.ListField(
        child=serializers.CharField(), help_text="Event types that are sent. Empty means all."
    )
    user_id = serializers.UUIDField(
        allow_null=True, help_text="ID of the API user whose events are sent, or null for all users."
    )
    created_at = serializers.DateTimeField(help_text="When the endpoint was registered.")
    disabled_at = serializers.DateTimeField(
        allow_null=True,
        help_text="When the endpoint was disabled by a 410 response or by a revocation, if it has been.",
    )


class NewWebhookAnswer(WebhookAnswer):
    secret = serializers.CharField(
        required=False, help_text=f"Secret for verifying messages with a Standard Webhooks library. {help_texts.ONCE}"
    )


class WebhookListAnswer(serializers.Serializer[Any]):
    results = WebhookAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)


class DeliveryAnswer(serializers.Serializer[Any]):
    delivery_id = serializers.UUIDField(help_text="ID of the delivery.")
    event = serializers.ChoiceField(choices=(*EVENTS, TEST), help_text="Event type of the message.")
    state = serializers.ChoiceField(
        choices=WebhookDelivery.State.choices,
        help_text=with_values(
            "State of the delivery.",
            pending="Waiting to be sent or retried.",
            delivered="The endpoint responded with 2xx.",
            failed="The vertex has given up.",
        ),
    )
    attempts = serializers.IntegerField(help_text="Number of attempts so far.")
    next_at = serializers.DateTimeField(
        allow_null=True, help_text="When the next attempt is due, or null once the delivery has ended."
    )
    status = serializers.IntegerField(allow_null=True, help_text="HTTP status of the endpoint's last response, if any.")
    error = serializers.CharField(help_text="Why the last attempt failed, or an empty string.")
    created_at = serializers.DateTimeField(help_text="When the message was queued.")
    finished_at = serializers.DateTimeField(
        allow_null=True, help_text="When the delivery ended, or null while pending."
    )


class DeliveryListAnswer(serializers.Serializer[Any]):
    results = DeliveryAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)
