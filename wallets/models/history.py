"""The list of payments. No table has a foreign key to a user or a share, so that a note locks nothing."""

import uuid

from django.db import models
from django.db.models import Q

UNSIGNED = ("waiting", "refused", "failed", "abandoned")  # this vertex has sent no signature share
ON_CHAIN = ("paid", "reverted", "cancelled", "replaced", "unknown")  # as `Payment.Outcome`
OUTCOMES = (*UNSIGNED, "may_be_signed", "signed", *ON_CHAIN)


def _by(name: str, *fields: str) -> models.Index:
    return models.Index(fields=[*fields, "time", "id"], name=f"record_by_{name}", condition=Q(is_payment=True))


class PaymentRecord(models.Model):
    """One payment with all its attempts, repetitions and speed-ups, as this vertex has seen it."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    time = models.DateTimeField()  # of the first signature share, and until then of the latest request
    is_payment = models.BooleanField(default=True)  # False for another unsigned call, which only its key's page shows
    user_id = models.UUIDField()
    key_id = models.UUIDField()  # a `Key`, which outlasts reshares
    share_id = models.UUIDField()
    caller = models.CharField(max_length=200)
    chain = models.TextField(default="")
    sender = models.TextField(default="")
    digest = models.CharField(max_length=64)
    effects = models.JSONField(default=list)
    signers = models.JSONField(default=list)  # names of vertices, or keygen ids
    approvers = models.JSONField(default=list)  # actors
    outcome = models.CharField(max_length=13)
    reason = models.TextField(default="")
    decision_id = models.UUIDField(null=True)
    transaction_hash = models.TextField(default="")
    wallet_payment_id = models.UUIDField(null=True)  # a `Payment`, which is deleted earlier
    is_final = models.BooleanField(default=False)
    slots = models.JSONField(default=list)  # those that all its signed versions have; see `wallets.history.notes`
    terms = models.JSONField(default=list)  # the texts of its `PaymentTerm`s

    class Meta:
        default_permissions = ()
        indexes = [
            _by("time"),
            _by("user", "user_id"),
            _by("chain", "chain"),
            _by("caller", "caller"),
            _by("user_outcome", "user_id", "outcome"),
            _by("user_chain", "user_id", "chain"),
            _by("key_outcome", "key_id", "outcome"),
            models.Index(fields=["key_id", "time", "id"], name="record_by_key"),
            models.Index(fields=["outcome", "is_payment", "time", "id"], name="record_by_outcome"),
        ]

    @property
    def is_released(self) -> bool:
        """True if a signature of it may exist."""
        return self.outcome not in UNSIGNED


class PaymentTerm(models.Model):
    """A text that finds a payment. It repeats the payment's time, so that one index finds the newest matches."""

    id = models.BigAutoField(primary_key=True)
    record = models.ForeignKey(PaymentRecord, on_delete=models.CASCADE, related_name="+")
    text = models.TextField()
    time = models.DateTimeField()

    class Meta:
        default_permissions = ()
        indexes = [models.Index(fields=["text", "time", "record"], name="term_in_order")]


class PaymentNote(models.Model):
    """A `wallets.history.notes.Note` that is not merged yet."""

    id = models.BigAutoField(primary_key=True)
    time = models.DateTimeField(auto_now_add=True)
    data = models.JSONField()

    class Meta:
        default_permissions = ()


class PaymentCursor(models.Model):
    """The last event that was searched for payments without notes. All changes of the list lock this one row."""

    id = models.SmallIntegerField(primary_key=True, default=1)
    seq = models.BigIntegerField(default=0)
    joined_until = models.DateTimeField(null=True)  # the time of the last row that `old_speed_ups` has examined

    class Meta:
        default_permissions = ()
