"""The messages that a vertex sends to webhook endpoints, for the `webhooks` section of the OpenAPI document."""

from typing import Any

from drf_spectacular.utils import OpenApiResponse, OpenApiWebhook, extend_schema, extend_schema_field, inline_serializer
from rest_framework import serializers

from keys.models import Operation
from keys.notifications.webhooks.events import TEST
from keys.serializers import help_texts
from keys.serializers.answer_fields import Hex, KeygenId, PartyNames
from keys.serializers.effects import Described
from reshare.models import Reshare


class EventType(serializers.CharField):
    """The field that has the same value in all messages of one event type."""

    def __init__(self, event: str) -> None:
        super().__init__(help_text="The event type.")
        extend_schema_field({"type": "string", "const": event})(self)  # type: ignore[type-var]


class EventData(serializers.Serializer[Any]):
    user_id = serializers.UUIDField(allow_null=True, help_text="ID of the API user that the event concerns, if any.")
    party_names = PartyNames(required=False)


class OperationEventData(EventData, Described):
    operation_id = serializers.UUIDField(help_text="ID of the operation. `GET /operations/{id}` has its result.")
    action = serializers.CharField(help_text="What was requested, such as `ecdsa.sign`.")
    state = serializers.ChoiceField(
        choices=Operation.State.choices, help_text="Either `done` or `failed`, and never `pending`."
    )
    status = serializers.IntegerField(help_text="HTTP status of the result.")
    err_type = serializers.CharField(allow_null=True, help_text="The error's type, or null if it has succeeded.")
    request_id = serializers.CharField(allow_null=True, help_text="The request's `X-Request-Id`.")


class AboutReshare(EventData):
    reshare_id = serializers.UUIDField(help_text="ID of the reshare at this vertex, for `GET /reshares/{id}`.")
    rid = Hex(32, allow_null=True, help_text=f"{help_texts.RID} Null until all parties have joined.")
    old_key_id = serializers.UUIDField(allow_null=True, help_text="ID of this vertex's old share, if it had one.")
    new_key_id = serializers.UUIDField(allow_null=True, help_text="ID of this vertex's new share, if it has one.")


class ReshareEventData(AboutReshare):
    role = serializers.ChoiceField(choices=Reshare.Role.choices, help_text=help_texts.RESHARE_ROLE)
    state = serializers.ChoiceField(choices=Reshare.State.choices, help_text=help_texts.RESHARE_STATE)


class DeletionEventData(AboutReshare):
    deletion_id = serializers.UUIDField(help_text="ID of the old share's deletion.")
    keygen_id = KeygenId(help_text="The holder of the old share.")
    own = serializers.BooleanField(help_text="Whether the old share is at this vertex.")


class DecisionEventData(EventData, Described):
    decision_id = serializers.UUIDField(help_text="ID of the decision.")
    kind = serializers.CharField(help_text="The kind of decision.")
    subject = serializers.CharField(help_text="ID of what the decision is about.")
    asked_by = serializers.CharField(help_text="The operator, API user or peer that asked for it.")
    proposed_by = serializers.CharField(allow_null=True, help_text=help_texts.PROPOSED_BY)


class EndpointEventData(serializers.Serializer[Any]):
    endpoint_id = serializers.UUIDField(help_text="ID of the endpoint.")


_EVENTS: dict[str, tuple[type[serializers.Serializer[Any]], str]] = {
    "operation.finished": (OperationEventData, "An operation has succeeded or failed"),
    "reshare.state_changed": (ReshareEventData, "A reshare has entered a new state"),
    "reshare.lost": (ReshareEventData, "A reshare's remaining shares are written off"),
    "reshare.found": (ReshareEventData, "A reshare's shares are no longer written off"),
    "deletion.pending": (DeletionEventData, "An old share's deletion is ready to confirm"),
    "deletion.proposed": (DeletionEventData, "A deletion waits for this vertex's second operator"),
    "deletion.confirmed": (DeletionEventData, "A holder has confirmed the deletion"),
    "deletion.erased": (DeletionEventData, "A holder has erased its old share"),
    "decision.proposed": (DecisionEventData, "A decision needs operators"),
    TEST: (EndpointEventData, "Somebody has asked for a test message"),
}
_RESPONSES = {
    "2XX": OpenApiResponse(description="The message is delivered."),
    "410": OpenApiResponse(description="The vertex disables the endpoint."),
    "default": OpenApiResponse(description="The vertex retries for about three days, and honours `Retry-After`."),
}


def _webhook(event: str, data: type[serializers.Serializer[Any]], summary: str) -> OpenApiWebhook:
    words = event.replace(".", "_").split("_")
    fields: dict[str, serializers.Field[Any, Any, Any, Any]] = {
        "type": EventType(event),
        "timestamp": serializers.DateTimeField(help_text="When the event happened."),
        "vertex": serializers.CharField(help_text="Name of the vertex that sends the message."),
        "data": data(help_text="What the event is about."),
    }
    operation = extend_schema(
        operation_id="_".join(["on", *words]),
        summary=summary,
        description="Messages can arrive late, twice or out of order. Fetch the current state from the API.",
        tags=["webhooks"],
        request=inline_serializer("".join(map(str.title, [*words, "event"])), fields),
        responses=_RESPONSES,
    )
    return OpenApiWebhook(event, operation)


WEBHOOKS = [_webhook(event, data, summary) for event, (data, summary) in _EVENTS.items()]
