"""The deletion table: the old key shares that reshares replace, and the operators who decided about their deletion."""

import uuid

from django.contrib.postgres.indexes import GinIndex
from django.db import models
from django.db.models import Q

from audit.searching import words_of

DECIDED = Q(decided_by__isnull=False)


class Deletion(models.Model):
    """The deletion of one party's old share in one reshare attempt. `own` is true for the share of this vertex.

    ::

        pending -> confirmed -> erased
           |           |          ^
           +-----------+-> aborted

    A deletion is `aborted` when the party votes to abort the reshare. If the reshare completes nevertheless, the party
    still erases its old share. Until this vertex has voted, its operators can change their decision, and a cancelled
    move or bulk deletion makes its confirmation `pending` again.
    """

    class State(models.TextChoices):
        PENDING = "pending"
        CONFIRMED = "confirmed"
        ERASED = "erased"
        ABORTED = "aborted"

    class Held(models.TextChoices):
        """The step that a worker could not take, usually for lack of evidence that the key would survive it."""

        CONFIRMATION = "confirmation"  # it has had no effect yet, so operators can still reject it
        ERASURE = "erasure"
        REJECTION = "rejection"

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    attempt = models.CharField(max_length=64)  # id of the reshare attempt (rid) in hex
    party = models.BinaryField(max_length=32)
    keygen_id = models.CharField(max_length=120)
    own = models.BooleanField()
    gid = models.BinaryField(max_length=32)
    key_id = models.UUIDField(null=True)
    state = models.CharField(max_length=9, choices=State.choices, default=State.PENDING)
    held = models.CharField(max_length=12, choices=Held.choices, default="", db_default="", blank=True)
    # The deletion is confirmed, but no worker has taken that order to the journal, so operators can still withdraw it.
    is_waiting = models.BooleanField(default=False, db_default=False)
    statement = models.JSONField()  # the facts shown to operators (`DeletionStatement`)
    requested_by = models.CharField(max_length=200)
    owner = models.CharField(max_length=150, null=True)  # operator who owns the API user that asked for the reshare
    ready_at = models.DateTimeField(null=True)  # time when all new shares were stored, so operators may confirm
    decided_by = models.CharField(max_length=200, null=True)
    decided_at = models.DateTimeField(null=True)
    reason = models.CharField(max_length=1000, default="", blank=True)
    exports_destroyed = models.BooleanField(default=False)
    created_at = models.DateTimeField(auto_now_add=True)
    confirmed_at = models.DateTimeField(null=True)
    erased_at = models.DateTimeField(null=True)
    aborted_at = models.DateTimeField(null=True)

    class Meta:
        default_permissions = ("view",)
        permissions = [
            ("propose_deletion", "Can propose and reject decisions"),
            ("approve_deletion", "Can approve what another operator proposed"),
        ]
        indexes = [
            models.Index(fields=["own", "created_at"], name="deletion_in_order"),
            models.Index(fields=["state", "own", "created_at"], name="deletion_by_state"),
            models.Index(fields=["party"], name="deletion_of_party"),
            models.Index(fields=["key_id"], name="deletion_of_key"),
            models.Index(fields=["own", "created_at"], name="deletion_open", condition=~Q(state="erased")),
            GinIndex(words_of("reason"), name="deletion_by_reason", condition=DECIDED, fastupdate=False),
        ]
        constraints = [
            models.UniqueConstraint(fields=["attempt", "party"], name="one_deletion_per_attempt_and_party"),
            models.CheckConstraint(
                name="deletion_time_follows_state",
                condition=Q(state="pending", confirmed_at__isnull=True, erased_at__isnull=True, aborted_at__isnull=True)
                | Q(state="confirmed", confirmed_at__isnull=False, erased_at__isnull=True)
                | Q(state="erased", erased_at__isnull=False)
                | Q(state="aborted", aborted_at__isnull=False, erased_at__isnull=True),
            ),
            models.CheckConstraint(
                name="own_deletion_names_its_share", condition=Q(own=False) | Q(key_id__isnull=False)
            ),
            models.CheckConstraint(
                name="own_deletion_confirmed_when_ready",
                condition=Q(own=False) | ~Q(state="confirmed") | Q(ready_at__isnull=False),
            ),
            models.CheckConstraint(
                name="deletion_decision_is_whole",
                condition=Q(decided_by__isnull=True, decided_at__isnull=True)
                | Q(decided_by__isnull=False, decided_at__isnull=False),
            ),
        ]

    def __str__(self) -> str:
        return str(self.id)

    @property
    def has_waiting_confirmation(self) -> bool:
        return self.state == self.State.CONFIRMED and self.is_waiting

    @property
    def may_be_confirmed(self) -> bool:
        return self.state in (self.State.PENDING, self.State.ABORTED) and self.ready_at is not None

    @property
    def may_be_rejected(self) -> bool:
        return self.state == self.State.PENDING or self.has_waiting_confirmation

    @property
    def decision(self) -> str | None:
        """The last decision about the share: confirmed or rejected. Other holders' votes change only `state`."""
        if self.decided_at is None:
            return None
        return "rejected" if self.aborted_at == self.decided_at else "confirmed"
