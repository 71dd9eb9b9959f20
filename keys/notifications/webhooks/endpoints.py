"""Changes of webhook endpoints."""

from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from audit import services as audit
from keys.models import ApiUser, WebhookDelivery, WebhookEndpoint
from keys.notifications.webhooks import signing
from keys.notifications.webhooks.events import TEST, queue_deliveries, request_sending
from vertex.errors import ApiError
from vertex.outbound import url_problem

MAX_ENDPOINTS = 20  # maximum number of endpoints of one user, or of all admins together


@transaction.atomic
def endpoint_create(
    *, url: str, events: list[str], user: ApiUser | None, actor: str, token: str = ""
) -> tuple[WebhookEndpoint, str]:
    """Create a webhook endpoint. Return it with its secret, which can't be read again later.

    `token` is the public part of the caller's token, whose revocation disables the endpoint.

    Raise ApiError `bad_request_params` if the URL is not allowed or there are too many endpoints.
    """
    if (why := url_problem(url, hosts="VERTEX_WEBHOOK_HOSTS")) is not None:
        raise ApiError("bad_request_params", f"url: {why}")
    if WebhookEndpoint.objects.filter(user=user).count() >= MAX_ENDPOINTS:
        raise ApiError("bad_request_params", f"there are already {MAX_ENDPOINTS} endpoints: delete one first")
    secret = signing.new_secret()
    endpoint = WebhookEndpoint(url=url, events=sorted(set(events)), user=user, created_by=actor, token=token)
    endpoint.sealed_secret = signing.seal(secret, endpoint=endpoint.id)
    endpoint.save(force_insert=True)
    data = {"url": url, "events": endpoint.events, "user": str(user.id) if user else None}
    audit.record(action="webhook.created", actor=actor, subject=str(endpoint.id), data=data)
    return endpoint, signing.secret_text(secret)


@transaction.atomic
def endpoint_delete(*, endpoint: WebhookEndpoint, actor: str) -> None:
    """Delete an endpoint and its unsent messages."""
    endpoint_id, url = endpoint.id, endpoint.url
    endpoint.delete()
    audit.record(action="webhook.deleted", actor=actor, subject=str(endpoint_id), data={"url": url})


def endpoints_disable(endpoints: QuerySet[WebhookEndpoint], *, actor: str) -> None:
    """Stop all messages to these endpoints, in the caller's transaction. Senders fail those that are still pending."""
    for endpoint in list(endpoints.filter(disabled_at=None).order_by("id")):
        if WebhookEndpoint.objects.filter(id=endpoint.id, disabled_at=None).update(disabled_at=Now()):
            audit.record(action="webhook.disabled", actor=actor, subject=str(endpoint.id), data={"url": endpoint.url})


@transaction.atomic
def endpoint_test(*, endpoint: WebhookEndpoint) -> WebhookDelivery:
    """Send a test message without content to an endpoint. Raise ApiError if the last one is still being sent."""
    WebhookEndpoint.objects.select_for_update(no_key=True).get(id=endpoint.id)
    if endpoint.deliveries.filter(event=TEST, state=WebhookDelivery.State.PENDING).exists():
        raise ApiError("too_many_requests", "the last test message to this endpoint is still being sent", retry_after=5)
    [delivery] = queue_deliveries(TEST, endpoints=[endpoint], data={"endpoint_id": str(endpoint.id)})
    return delivery


@transaction.atomic
def delivery_retry(*, delivery_id: UUID, actor: str) -> None:
    """Send a failed message again, with as many attempts as for a new message.

    Raise ApiError if the delivery has not failed or its endpoint is disabled.
    """
    State = WebhookDelivery.State
    rows = WebhookDelivery.objects.filter(id=delivery_id, state=State.FAILED, endpoint__disabled_at=None).update(
        state=State.PENDING, attempts=0, next_at=Now(), finished_at=None, error=""
    )
    if not rows:
        raise ApiError("bad_request_params", "only a failed delivery to an enabled endpoint can be sent again")
    audit.record(action="webhook.retried", actor=actor, subject=str(delivery_id), data={})
    transaction.on_commit(request_sending, robust=True)
