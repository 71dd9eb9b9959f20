"""Recipients of mail and chat messages, and their outbox."""

import uuid

from django.db import models
from django.db.models import Q

from keys.models.people import Operator


class Recipient(models.Model):
    """An operator's mailbox, or a chat channel. Each attempt sends all its unsent messages as one."""

    class Format(models.TextChoices):
        MAIL = "mail"
        SLACK = "slack"
        MATTERMOST = "mattermost"

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    format = models.CharField(max_length=10, choices=Format.choices)
    name = models.CharField(max_length=200)  # of the operator or the channel
    operator = models.OneToOneField(
        Operator, null=True, on_delete=models.CASCADE, db_constraint=False, related_name="+"
    )
    server = models.CharField(max_length=500, default="")  # the host of a channel's URL
    sealed_url = models.BinaryField(default=b"")  # the URL is a secret, because it is all that a poster needs
    topics = models.JSONField(default=list)  # the open decisions and standing alarms that need no further message
    seq = models.BigIntegerField()  # events up to this one need no further message
    attempts = models.PositiveIntegerField(default=0)  # since the last accepted message
    # The earliest time of the next attempt. During an attempt, the time at which another worker may take over.
    next_at = models.DateTimeField()
    lease = models.UUIDField(null=True)  # the id of the running attempt
    error = models.CharField(max_length=300, default="", blank=True)
    sent_at = models.DateTimeField("last message", null=True)

    class Meta:
        default_permissions = ("view",)

    def __str__(self) -> str:
        return self.name


class Message(models.Model):
    """One sentence and a link for one recipient."""

    class Kind(models.IntegerChoices):
        """The reason for a message, the most urgent first."""

        ALARM = 1
        EXPIRES = 2
        WAITS = 3
        ENDED = 4
        CHANNEL = 5
        TEST = 6

    recipient = models.ForeignKey(Recipient, on_delete=models.CASCADE, related_name="messages", db_index=False)
    kind = models.PositiveSmallIntegerField(choices=Kind.choices)
    sentence = models.TextField()
    page = models.CharField(max_length=200)  # the link's path after /console/
    occasion = models.CharField(max_length=200, null=True)  # set if several events can report the same thing
    created_at = models.DateTimeField(auto_now_add=True)
    sent_at = models.DateTimeField(null=True)

    class Meta:
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["recipient", "occasion"], name="one_message_per_occasion")]
        indexes = [
            models.Index(fields=["recipient", "kind", "id"], name="message_unsent", condition=Q(sent_at=None)),
            models.Index(fields=["created_at"], name="message_by_age"),
        ]

    def __str__(self) -> str:
        return self.sentence
