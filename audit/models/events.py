"""The event log, its signed heads and its sealed segments.

A trigger refuses every change to events and heads, with one exception: the tables' owner can delete those that are in a
sealed segment.
"""

from django.contrib.postgres.indexes import GinIndex
from django.db import models
from django.db.models import Func, Q

from audit.chain import Entry
from audit.searching import words_of

# Events of operators and of the admin token. Users and the vertex itself cause nearly all others.
BY_PEOPLE = Q(actor__startswith="operator:") | Q(actor="admin")
BY_PEERS = Q(actor__startswith="peer:")
# The reasons that people have written. Those of refusals are the vertex's own texts, and anybody can cause many.
WITH_REASON = Q(data__has_key="reason") & (BY_PEOPLE | Q(action="plan.asked"))
REASON = Func(
    Func("data", template="coalesce(%(expressions)s ->> 'proposed_reason', '')"),
    Func("data", template="(%(expressions)s ->> 'reason')"),
    arg_joiner=" || ' ' || ",  # in the migration's order, or Django would see another index
    template="(%(expressions)s)",
    output_field=models.TextField(),
)


class Event(models.Model):
    """One event of the audit log, written in the same transaction as the change that it describes.

    `previous` is the hash of the event before it."""

    seq = models.BigIntegerField(primary_key=True)
    time = models.DateTimeField()
    action = models.CharField(max_length=64)
    actor = models.CharField(max_length=200)
    subject = models.CharField(max_length=200)
    data = models.JSONField(default=dict)
    previous = models.BinaryField(max_length=32)
    hash = models.BinaryField(max_length=32, unique=True)

    class Meta:
        default_permissions = ("view",)
        permissions = [("export_event", "Can export the event log")]
        constraints = [models.CheckConstraint(name="event_seq_from_one", condition=Q(seq__gte=1))]
        indexes = [
            models.Index(fields=["subject", "seq"], name="event_by_subject"),
            models.Index(fields=["time", "seq"], name="event_by_time"),
            models.Index(fields=["action", "seq"], name="event_by_action"),
            models.Index(fields=["actor", "seq"], name="event_by_people", condition=BY_PEOPLE),
            models.Index(fields=["actor", "seq"], name="event_by_peers", condition=BY_PEERS),
            GinIndex(words_of(REASON), name="event_by_reason", condition=WITH_REASON, fastupdate=False),
        ]

    def __str__(self) -> str:
        return f"{self.seq} {self.action}"

    @property
    def entry(self) -> Entry:
        return Entry(
            seq=self.seq,
            time=self.time,
            action=self.action,
            actor=self.actor,
            subject=self.subject,
            data=self.data,
            previous=bytes(self.previous),
            hash=bytes(self.hash),
        )


class AuditHead(models.Model):
    """The number and hash of the last event at `time`, signed by the vertex's identity key.

    `signature` (ES256, DER) covers `statement`, which contains the other fields as canonical JSON.
    """

    seq = models.BigIntegerField()
    hash = models.BinaryField(max_length=32)
    time = models.DateTimeField()
    statement = models.TextField()
    signature = models.BinaryField()

    class Meta:
        default_permissions = ("view",)
        indexes = [models.Index(fields=["seq"], name="head_by_seq")]

    def __str__(self) -> str:
        return f"head {self.seq}"


class Segment(models.Model):
    """A file with the events from `first` to `last`, which were deleted from the database after the file was checked.

    `hash` is the hash of the event `last`, and `sha256` that of the whole file. Only the tables' owner can add rows.
    """

    last = models.BigIntegerField(primary_key=True)
    first = models.BigIntegerField()
    hash = models.BinaryField(max_length=32)
    file = models.CharField(max_length=100)
    sha256 = models.BinaryField(max_length=32)
    sealed_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ("view",)

    def __str__(self) -> str:
        return self.file
