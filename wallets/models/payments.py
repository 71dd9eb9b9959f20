"""The payments that wallets have asked this vertex to send."""

import uuid

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from keys.models import ApiUser
from transactions.ethereum import Unsigned, keccak256
from vertex.error_codes import ErrorCode


class Payment(models.Model):
    """One version of a payment: the first transaction, a speed-up, a cancellation, or the filler of a gap.

    ::

        no nonce <-> signing -> released -> signed -> accepted by the node -> its nonce is used
                        |______________________^

    It has a `message` from `signing` on, and holds its nonce as long as it also has `due_at`. From `released` on its
    message never changes. All versions of a payment have one nonce. docs/reference/wallets.md has the rules.

    A payment is settled once: with its nonce (`is_fixed`), or with a final refusal. The trigger `settled_once` rejects
    any change to either, and a constraint forbids having both.
    """

    class Outcome(models.TextChoices):
        """The meaning, for one version, of the transaction that has used its nonce."""

        PAID = "paid"  # by this version, or by one with the same recipient, value and data
        REVERTED = "reverted"
        CANCELLED = "cancelled"
        REPLACED = "replaced"
        UNKNOWN = "unknown"

    class Order(models.TextChoices):
        SPEED_UP = "speed_up"
        CANCEL = "cancel"

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    user = models.ForeignKey(ApiUser, on_delete=models.CASCADE, related_name="+", db_index=False)
    token = models.CharField(max_length=16, blank=True)  # public part of the API key of the latest request
    chain = models.BigIntegerField()
    sender = models.CharField(max_length=42)
    fingerprint = models.BinaryField(max_length=32)  # equal for the same requests
    idempotency_key = models.CharField(max_length=200, null=True)
    occurrence = models.SmallIntegerField(default=0, db_default=0)  # numbers the identical payments of one key
    position = models.SmallIntegerField(default=0)  # in the batch that first had it. It only orders identical payments
    label = models.CharField(max_length=64, default="", db_default="")  # hash of its first item's JSON-RPC id and fees
    names_nonce = models.BooleanField(default=False)  # whether the caller has chosen the nonce
    fills_gap = models.BooleanField(default=False)
    original = models.UUIDField(null=True)  # the id of the first version, if this is a later one
    is_replacement = models.BooleanField(default=False, db_default=False)  # another payment, with the nonce of that one
    named_fees = models.JSONField(null=True)  # those of the request that its message was made for

    asked_at = models.DateTimeField(db_default=Now())  # the time of the latest request
    settled_refusal = models.JSONField(null=True)  # the error body, until a retry reopens the payment
    is_refusal_final = models.BooleanField(default=False, db_default=False)  # whether no retry can reopen it
    is_closed = models.BooleanField(default=False)  # whether a request without key and nonce can't continue it

    approval_id = models.UUIDField(default=uuid.uuid4)  # a replacement with higher fees has that of its original
    approval_fee = models.DecimalField(max_digits=160, decimal_places=0, default=0)  # the highest fee, in wei
    decisions = models.JSONField(default=dict)  # the ids of decisions about it, by peer, and "" for this vertex
    question = models.UUIDField(null=True)  # the call that asks peers about them, until a request has read its result

    nonce = models.BigIntegerField(null=True)  # a named one is set from the start
    message = models.BinaryField(null=True)  # the unsigned transaction
    operation = models.UUIDField(null=True)  # the call that is signing it
    error = models.JSONField(null=True)  # that of the last such call that has ended
    is_released = models.BooleanField(default=False)  # whether a peer may have a signature, or a response said so
    signed = models.BinaryField(null=True)
    is_accepted = models.BooleanField(default=False)  # whether the node has ever had it
    sent_hash = models.CharField(max_length=66, null=True)  # with this vertex's own signature
    refusal = models.TextField(default="", db_default="")  # the node's words, for as long as it refuses this version
    account_nonce = models.BigIntegerField(null=True)  # the account's first unmined nonce, at the last check
    outcome = models.CharField(max_length=9, choices=Outcome, default="", db_default="")
    mined_hash = models.CharField(max_length=66, null=True)  # of the transaction that has used its nonce
    used_block = models.BigIntegerField(null=True)  # that transaction's block, or a later one if the node hides it
    is_final = models.BooleanField(default=False, db_default=False)  # whether that transaction can't be undone

    # The first version has the operators' order, until a worker has carried it out.
    order = models.CharField(max_length=8, choices=Order, default="", db_default="")
    ordered_at = models.DateTimeField(null=True)
    order_error = models.TextField(default="", db_default="")

    began_at = models.DateTimeField(null=True)  # when it got its nonce
    used_at = models.DateTimeField(null=True)  # since when the node reports that its nonce is used
    due_at = models.DateTimeField(null=True)  # when a worker checks it next
    created_at = models.DateTimeField(db_default=Now())

    class Meta:
        default_permissions = ()
        constraints = [
            models.UniqueConstraint(
                fields=["user", "idempotency_key", "fingerprint", "occurrence"],
                condition=Q(idempotency_key__isnull=False),
                name="one_identity_per_keyed_payment",
            ),
            models.CheckConstraint(
                name="refused_payment_has_no_message",
                condition=Q(settled_refusal__isnull=True, is_refusal_final=False)
                | Q(settled_refusal__isnull=False, message__isnull=True),
            ),
            models.CheckConstraint(
                name="fixed_payment_keeps_its_message",
                condition=Q(message__isnull=False, nonce__isnull=False)
                | Q(message__isnull=True, signed__isnull=True, operation__isnull=True, is_released=False),
            ),
        ]
        indexes = [
            models.Index(fields=["user", "fingerprint", "is_closed"], name="payment_of_request"),
            models.Index(fields=["chain", "sender", "nonce"], name="payment_nonce", condition=Q(due_at__isnull=False)),
            models.Index(fields=["due_at"], name="payment_due", condition=Q(due_at__isnull=False)),
            models.Index(fields=["asked_at"], name="payment_unsigned", condition=Q(message=None, due_at=None)),
            models.Index(fields=["used_at"], name="payment_ended", condition=Q(used_at__isnull=False, due_at=None)),
            models.Index(fields=["original"], name="payment_versions", condition=Q(original__isnull=False)),
            models.Index(fields=["sent_hash"], name="payment_sent"),
            models.Index(fields=["mined_hash"], name="payment_mined"),
            models.Index(fields=["created_at"], name="payment_created"),
        ]

    @property
    def is_fixed(self) -> bool:
        """True if it keeps its nonce and message, because a signature may exist or its caller was told so."""
        return self.is_released or self.signed is not None

    @property
    def reuses_key(self) -> bool:
        """True if it was refused because its Idempotency-Key belongs to other payments."""
        return (self.settled_refusal or {}).get("err_code") == ErrorCode.IDEMPOTENCY_KEY_REUSED

    def of_same_key(self) -> "models.QuerySet[Payment]":
        """Return all payments with this one's Idempotency-Key, which it must have."""
        return Payment.objects.filter(user=self.user_id, idempotency_key=self.idempotency_key)

    @property
    def is_rejected(self) -> bool:
        """True if the node refuses it and has never had it. The refusal of a version that it has had may pass."""
        return bool(self.refusal) and not self.is_accepted

    @property
    def payment_id(self) -> uuid.UUID:
        """The id of the first version with this nonce."""
        return self.original or self.id

    @property
    def unsigned(self) -> Unsigned:
        """The transaction of a version that has a message."""
        return Unsigned.decode(bytes(self.message or b""))

    @property
    def hash(self) -> str | None:
        """The hash of the signed transaction, as nodes write it."""
        return None if self.signed is None else f"0x{keccak256(bytes(self.signed)).hex()}"

    @property
    def is_void(self) -> bool:
        """True if it would pay something, and has finally failed. That stays so, because its caller may pay anew."""
        is_unpaid = self.outcome not in (self.Outcome.PAID, self.Outcome.UNKNOWN)
        return self.is_final and is_unpaid and bool(self.unsigned.value or self.unsigned.data)


class VersionRequest(models.Model):
    """A speed-up or cancellation over REST that has an Idempotency-Key, and the version that answers it."""

    # The hash of payment, user, order and key. So a program may use its payment's key for both orders.
    mark = models.BinaryField(primary_key=True, max_length=32)
    named_fees = models.JSONField()
    version = models.ForeignKey(Payment, on_delete=models.CASCADE, related_name="+")

    class Meta:
        default_permissions = ()


class FinalizingChain(models.Model):
    """A chain whose node has reported a finalized block.

    It is stored because a node that has just started answers like one that never has such blocks.
    """

    chain = models.BigIntegerField(primary_key=True)

    class Meta:
        default_permissions = ()
