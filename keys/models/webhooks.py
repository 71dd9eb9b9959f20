"""Webhook endpoints, and the outbox of messages to them."""

import uuid

from django.db import models
from django.db.models import Q

from keys.models.people import ApiUser


class WebhookEndpoint(models.Model):
    """A URL that receives events about the keys of one user, or all events of this vertex if `user` is None."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    user = models.ForeignKey(ApiUser, null=True, on_delete=models.CASCADE, related_name="webhooks")
    url = models.CharField(max_length=500)
    events = models.JSONField(default=list)  # names of the events to send; an empty list means all events
    # The key (32 bytes) that signs messages, sealed under a key derived from VERTEX_SECRET_KEY.
    sealed_secret = models.BinaryField()
    created_by = models.CharField(max_length=200)
    # The public part of the token that registered it, or of that token's replacement. Empty if there is none.
    token = models.CharField(max_length=16, default="", db_default="", blank=True)
    created_at = models.DateTimeField(auto_now_add=True)
    disabled_at = models.DateTimeField(null=True)  # since then it gets no messages

    class Meta:
        verbose_name = "webhook endpoint"

    def __str__(self) -> str:
        return self.url


class WebhookDelivery(models.Model):
    """A message to one endpoint, written in the transaction of its event, and sent until the endpoint accepts it.

    ::

        pending -> delivered | failed
    """

    class State(models.TextChoices):
        PENDING = "pending"
        DELIVERED = "delivered"
        FAILED = "failed"

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    endpoint = models.ForeignKey(WebhookEndpoint, on_delete=models.CASCADE, related_name="deliveries")
    event = models.CharField(max_length=40)
    payload = models.TextField()  # the body that is signed and sent, the same at every attempt
    state = models.CharField(max_length=9, choices=State.choices, default=State.PENDING)
    attempts = models.PositiveSmallIntegerField(default=0)
    # The time of the next attempt. During an attempt, the time at which another worker may take over.
    next_at = models.DateTimeField()
    status = models.PositiveSmallIntegerField(null=True)  # HTTP status of the last answer
    error = models.CharField(max_length=200, default="", blank=True)
    created_at = models.DateTimeField(auto_now_add=True)
    finished_at = models.DateTimeField(null=True)

    class Meta:
        verbose_name = "webhook delivery"
        verbose_name_plural = "webhook deliveries"
        constraints = [
            models.CheckConstraint(
                name="delivery_ends_with_its_state",
                condition=Q(state="pending", finished_at__isnull=True)
                | Q(state__in=["delivered", "failed"], finished_at__isnull=False),
            )
        ]
        indexes = [
            models.Index(fields=["next_at"], name="delivery_due", condition=Q(state="pending")),
            models.Index(fields=["endpoint", "created_at"], name="delivery_of_endpoint"),
            models.Index(fields=["finished_at"], name="delivery_finished"),
            models.Index(fields=["created_at"], name="delivery_in_order"),
            models.Index(fields=["event", "created_at"], name="delivery_of_event"),
            models.Index(fields=["created_at"], name="delivery_failed", condition=Q(state="failed")),
        ]

    def __str__(self) -> str:
        return f"{self.event} {self.id}"
