"""/webhooks: endpoints that receive events. Users manage their own ones, operators manage all."""

from typing import Any

from django.db.models import QuerySet
from drf_spectacular.utils import extend_schema
from rest_framework.generics import get_object_or_404
from rest_framework.request import Request
from rest_framework.response import Response

from keys.calls.caller import guard_token_later
from keys.models import WebhookDelivery, WebhookEndpoint
from keys.notifications.webhooks import endpoints
from keys.selectors import READERS, fields_of
from keys.serializers.webhooks import (
    DeliveryListAnswer,
    NewWebhookAnswer,
    WebhookAnswer,
    WebhookListAnswer,
    WebhookSerializer,
)
from keys.validation.fields import PageSerializer
from keys.validation.requests import valid
from keys.views.authentication import principal_in
from keys.views.base import ApiView, paged, run_call_now
from vertex.errors import ApiError
from vertex.openapi import IDEMPOTENCY_KEY, Empty, Text, refuses


class WebhookView(ApiView):
    """The common part of the views of webhooks: the endpoints that a caller may see or change."""

    def seen(self, request: Request) -> QuerySet[WebhookEndpoint]:
        """Return the endpoints that the caller may see or change: a user's own ones, or all for operators.

        All operators may see endpoints, but only the group `operator` may change them.
        """
        principal = principal_in(request)
        rows = WebhookEndpoint.objects.all()
        if principal.user is not None:
            return rows.filter(user=principal.user)
        if not principal.in_groups(READERS if request.method == "GET" else frozenset({"operator"})):
            raise ApiError("you_have_to_be_admin", "you may not manage webhooks: ask an operator")
        return rows

    def endpoint(self, request: Request, webhook_id: str) -> WebhookEndpoint:
        """Return one endpoint by its id. Raise Http404 both for an unknown endpoint and for another user's."""
        return get_object_or_404(self.seen(request), id=webhook_id)


def _shown(endpoint: WebhookEndpoint) -> dict[str, Any]:
    return {
        "webhook_id": str(endpoint.id),
        "url": endpoint.url,
        "events": endpoint.events,
        "user_id": str(endpoint.user_id) if endpoint.user_id else None,
        "created_at": endpoint.created_at.isoformat(),
        "disabled_at": endpoint.disabled_at,
    }


def _line(delivery: WebhookDelivery) -> dict[str, Any]:
    pending = delivery.state == WebhookDelivery.State.PENDING
    return {
        "delivery_id": str(delivery.id),
        "next_at": delivery.next_at if pending else None,
        **fields_of(delivery, "event", "state", "attempts", "status", "error", "created_at", "finished_at"),
    }


class Webhooks(WebhookView):
    """GET, POST /webhooks"""

    @refuses("you_have_to_be_admin")
    @extend_schema(parameters=[PageSerializer], responses=WebhookListAnswer)
    def get(self, request: Request) -> Response:
        """List webhook endpoints, oldest first. Users see their own, admins see all."""
        return paged(request, self.seen(request), _shown)

    @refuses("you_have_to_be_admin")
    @extend_schema(request=WebhookSerializer, parameters=[IDEMPOTENCY_KEY], responses={200: NewWebhookAnswer})
    def post(self, request: Request) -> Response:
        """Create a webhook endpoint.

        The response has the secret that signs its messages, which is shown only once. A user's endpoint receives events
        about that user's keys, an admin's endpoint receives all events.
        """
        self.seen(request)
        fields = valid(WebhookSerializer, request.data)
        principal = principal_in(request)

        def make() -> tuple[dict[str, Any], dict[str, Any]]:
            token = principal.token_id or ""
            guard_token_later(token)  # a concurrent revocation must find the endpoint
            endpoint, secret = endpoints.endpoint_create(
                url=fields["url"],
                events=fields.get("events", []),
                user=principal.user,
                actor=principal.actor,
                token=token,
            )
            return {**_shown(endpoint), "secret": secret}, _shown(endpoint)

        return run_call_now(request, action="webhook.create", make=make)


class Webhook(WebhookView):
    """GET, DELETE /webhooks/{id}"""

    @refuses("you_have_to_be_admin", "not_found")
    @extend_schema(responses=WebhookAnswer)
    def get(self, request: Request, webhook_id: str) -> Response:
        """Get a webhook endpoint, without its secret."""
        return Response(_shown(self.endpoint(request, webhook_id)))

    @refuses("you_have_to_be_admin", "not_found")
    @extend_schema(responses={200: Empty})
    def delete(self, request: Request, webhook_id: str) -> Response:
        """Delete a webhook endpoint. Its unsent messages are deleted too."""
        endpoints.endpoint_delete(endpoint=self.endpoint(request, webhook_id), actor=principal_in(request).actor)
        return Response({})


class Deliveries(WebhookView):
    """GET /webhooks/{id}/deliveries"""

    @refuses("you_have_to_be_admin", "not_found")
    @extend_schema(parameters=[PageSerializer], responses=DeliveryListAnswer)
    def get(self, request: Request, webhook_id: str) -> Response:
        """List an endpoint's deliveries, oldest first. They are kept for 30 days after they have ended."""
        return paged(request, self.endpoint(request, webhook_id).deliveries.all(), _line)


class TestDelivery(WebhookView):
    """POST /webhooks/{id}/test"""

    @refuses("you_have_to_be_admin", "not_found")
    @extend_schema(request=None, responses={200: Text("delivery_id", "ID of the test delivery.")})
    def post(self, request: Request, webhook_id: str) -> Response:
        """Send a test message without content."""
        delivery = endpoints.endpoint_test(endpoint=self.endpoint(request, webhook_id))
        return Response({"delivery_id": str(delivery.id)})
