"""Routes about webhooks, the endpoints that receive events."""

from collections.abc import Sequence

from vertex_client import arguments
from vertex_client.answers import Delivery, DeliveryId, NewWebhook, Page, Webhook
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read, read_nothing


class WebhookRoutes:
    """Webhooks. A user's endpoints receive the events of that user's keys, an admin's endpoints receive all events."""

    @Route
    def create_webhook(self, url: str, events: Sequence[str] = ()) -> Call[NewWebhook]:
        """Create an endpoint. Its secret is shown only once. If `events` is empty, the endpoint receives all events."""
        body = {"url": url, "events": arguments.listed("events", events)}
        return Call("POST", "/webhooks", read(NewWebhook), body, creates=True)

    @Route
    def webhooks(self, *, limit: int | None = None, after: str | None = None) -> Call[Page[Webhook]]:
        """List the caller's endpoints."""
        query = without_none(limit=limit, after=after)
        return Call("GET", "/webhooks", read(Page[Webhook]), query=query, idempotent=True)

    @Route
    def webhook(self, webhook_id: str) -> Call[Webhook]:
        """Return an endpoint, without its secret."""
        return Call("GET", path("webhooks", webhook_id), read(Webhook), idempotent=True)

    @Route
    def delete_webhook(self, webhook_id: str) -> Call[None]:
        """Delete an endpoint."""
        return Call("DELETE", path("webhooks", webhook_id), read_nothing)

    @Route
    def deliveries(
        self, webhook_id: str, *, limit: int | None = None, after: str | None = None
    ) -> Call[Page[Delivery]]:
        """List the messages to an endpoint, sent or still to be sent."""
        query = without_none(limit=limit, after=after)
        return Call(
            "GET", path("webhooks", webhook_id, "deliveries"), read(Page[Delivery]), query=query, idempotent=True
        )

    @Route
    def test_webhook(self, webhook_id: str) -> Call[DeliveryId]:
        """Send a test message to an endpoint."""
        return Call("POST", path("webhooks", webhook_id, "test"), read(DeliveryId), {})
