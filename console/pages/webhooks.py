"""The console's pages of webhook endpoints and their deliveries. Failed deliveries can be sent again there."""

from django.contrib import admin
from django.db.models import Q, QuerySet
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import Truncator
from unfold.decorators import display

from audit.searching import pattern
from console.pages.people import actor, for_each
from console.toolkit.lists.admins import GrowingAdmin, KnownValuesFilter, ReadOnlyAdmin
from console.toolkit.wording.events import actor_name
from console.toolkit.wording.labels import badge
from keys.models import WebhookDelivery, WebhookEndpoint
from keys.notifications.webhooks.endpoints import delivery_retry, endpoint_delete
from keys.notifications.webhooks.events import EVENTS, TEST

_ADDRESS = 28  # characters of a URL that fit into the column of a list


def _address(endpoint: WebhookEndpoint) -> SafeString:
    """Return an endpoint's URL as HTML for a list: cut to the column's width, and complete on hover."""
    return format_html('<span title="{}">{}</span>', endpoint.url, Truncator(endpoint.url).chars(_ADDRESS))


class ManagedAdmin(ReadOnlyAdmin):
    """A page whose rows can be changed by operators in the group `operator`."""

    def has_manage_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("keys.add_apikey")


@admin.register(WebhookEndpoint)
class WebhookEndpointAdmin(ManagedAdmin):
    empty_text = "Create a webhook with POST /webhooks to notify your server of events at this vertex."
    list_display = ["address", "bearer", "state", "wanted", "creator", "created_at"]
    fields = ["url", "bearer", "state", "wanted", "creator", "created_at", "disabled_at"]
    search_fields = ["url", "user__name", "id"]
    list_select_related = ["user"]
    ordering = ["-created_at"]
    actions = ["remove"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[WebhookEndpoint]:
        return super().get_queryset(request).defer("sealed_secret")

    @admin.action(description="Remove, with unsent messages", permissions=["manage"])
    def remove(self, request: HttpRequest, chosen: QuerySet[WebhookEndpoint]) -> None:
        for_each(request, chosen, lambda row: endpoint_delete(endpoint=row, actor=actor(request)), "removed")

    @display(description="URL", ordering="url")
    def address(self, endpoint: WebhookEndpoint) -> SafeString:
        return _address(endpoint)

    @display(description="created by", ordering="created_by")
    def creator(self, endpoint: WebhookEndpoint) -> SafeString | str:
        return actor_name(endpoint.created_by, {str(endpoint.user_id): str(endpoint.user)})

    @display(description="events about")
    def bearer(self, endpoint: WebhookEndpoint) -> str:
        return f"keys of {endpoint.user}" if endpoint.user else "everything"

    @display(description="state")
    def state(self, endpoint: WebhookEndpoint) -> SafeString:
        return badge("disabled", "bad") if endpoint.disabled_at else badge("active")

    @display(description="events")
    def wanted(self, endpoint: WebhookEndpoint) -> str:
        return ", ".join(endpoint.events) or "all"


@admin.register(WebhookDelivery)
class WebhookDeliveryAdmin(ManagedAdmin, GrowingAdmin):
    empty_text = "Webhook messages appear here, including failed ones."
    list_display = ["event", "address", "state_badge", "attempts", "problem", "created_at"]
    list_filter = ["state", ("event", KnownValuesFilter)]
    known_values = {"event": sorted((*EVENTS, TEST))}
    fields = [
        "id",
        "event",
        "endpoint",
        "state_badge",
        "attempts",
        "status",
        "problem",
        "next_at",
        "created_at",
        "finished_at",
        "payload",
    ]
    search_fields = ["id"]
    search_help_text = "Id or URL"
    list_select_related = ["endpoint"]
    ordering = ["-created_at"]
    actions = ["retry"]

    def matches(self, text: str) -> Q:
        """Return the condition for the message with this id, and for messages to an endpoint whose URL contains it."""
        endpoints = WebhookEndpoint.objects.filter(url__regex=pattern(text)).values_list("pk", flat=True)
        return super().matches(text) | Q(endpoint__in=list(endpoints))

    @admin.action(description="Send failed deliveries again", permissions=["manage"])
    def retry(self, request: HttpRequest, chosen: QuerySet[WebhookDelivery]) -> None:
        for_each(
            request, chosen, lambda row: delivery_retry(delivery_id=row.id, actor=actor(request)), "will be sent again"
        )

    @display(description="error")
    def problem(self, delivery: WebhookDelivery) -> str:
        has_failed = delivery.status is not None and delivery.state != WebhookDelivery.State.DELIVERED
        return delivery.error or (f"HTTP {delivery.status}" if has_failed else "–")

    @display(description="endpoint")
    def address(self, delivery: WebhookDelivery) -> SafeString:
        return _address(delivery.endpoint)
