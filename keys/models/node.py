"""The vertex's identity, inbox and emergency stop (at most one row each), its lost periods, and facts about parties."""

import secrets
import uuid
from datetime import UTC

from django.db import models
from django.db.models import Q


def new_address() -> str:
    return secrets.token_hex(32)


class Node(models.Model):
    """The vertex's ES256 identity key. Its private half is encrypted with a key from the keystore.

    `keystore_id` names the keystore that belongs to this database.
    """

    id = models.PositiveSmallIntegerField(primary_key=True, default=1, editable=False)
    keystore_id = models.CharField(max_length=32)
    public_pem = models.TextField()
    sealed_secret = models.BinaryField()
    data_key = models.CharField(max_length=64)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ("view",)
        constraints = [models.CheckConstraint(name="one_node", condition=Q(id=1))]


class Renewal(models.Model):
    """A replacement of the vertex's identity key, and then of its party in every key.

    A worker fills in the new key. Its sealed half moves to `Node` at the switch. A later renewal takes over whatever
    an earlier one has left to do.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    public_pem = models.TextField(null=True)
    card = models.TextField(null=True)
    sealed_secret = models.BinaryField(null=True)
    data_key = models.CharField(max_length=64, null=True)
    was_stolen = models.BooleanField(default=False)  # operators have stated that somebody may have copied the shares
    asked_by = models.CharField(max_length=200)  # the last operator who has acted. Moves are requested in that name
    prepared_at = models.DateTimeField()
    approved_at = models.DateTimeField(null=True)
    switched_at = models.DateTimeField(null=True)
    continued_at = models.DateTimeField(null=True)  # moves that ended before this time are requested again
    ended_at = models.DateTimeField(null=True)

    class Meta:
        default_permissions = ()


class Inbox(models.Model):
    """The address at which relays tell this vertex about events in its rooms.

    The address is secret, because anybody who knows it can read these events.
    """

    id = models.PositiveSmallIntegerField(primary_key=True, default=1, editable=False)
    address = models.CharField(max_length=64, default=new_address)
    # The source of another address at each relay, once the vertex has had several. No relay sees it.
    secret = models.CharField(max_length=64, null=True)
    former_secret = models.CharField(max_length=64, null=True)  # open sessions may still use its addresses
    is_exposed = models.BooleanField(default=False, db_default=False)  # if so, `listen` replaces the secret

    class Meta:
        default_permissions = ()
        constraints = [models.CheckConstraint(name="one_inbox", condition=Q(id=1))]


class Stop(models.Model):
    """The emergency stop. The table has a row only while this vertex is stopped."""

    id = models.PositiveSmallIntegerField(primary_key=True, default=1, editable=False)
    stopped_by = models.CharField(max_length=200)
    reason = models.CharField(max_length=1000, default="", blank=True)
    stopped_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        verbose_name = verbose_name_plural = "emergency stop"
        default_permissions = ("view",)
        constraints = [models.CheckConstraint(name="one_stop", condition=Q(id=1))]


class SecretDigest(models.Model):
    """The digest by which a process notices that a secret setting has changed (`keys.safeguards.secret_changes`)."""

    setting = models.CharField(primary_key=True, max_length=64)
    salt = models.BinaryField(max_length=16)
    digest = models.BinaryField(max_length=32)  # empty if the setting isn't set
    changed_at = models.DateTimeField(null=True)

    class Meta:
        default_permissions = ()


class LostPeriod(models.Model):
    """A period whose changes a restore of the database has lost.

    `since` is the time of the last event that was kept, and `until` that of the last one known to be lost. Nothing is
    known about the time from then to `found_at`. `marks` has the hashes (hex) of the lost events that prove the period.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    since = models.DateTimeField()
    until = models.DateTimeField()
    found_at = models.DateTimeField()
    marks = models.JSONField()

    class Meta:
        default_permissions = ()
        ordering = ["found_at"]

    def __str__(self) -> str:
        since, until, found_at = (
            f"{moment.astimezone(UTC):%Y-%m-%d %H:%M:%S}" for moment in (self.since, self.until, self.found_at)
        )
        later = f", and perhaps later ones up to {found_at} UTC" if found_at != until else ""
        changes = "all changes up" if self.is_everything else f"the changes from {since}"
        return f"{changes} to {until} UTC{later}"

    @property
    def is_everything(self) -> bool:
        """True if the database was created after the last event that the keystore knows of."""
        return self.since > self.until

    @property
    def sentence(self) -> str:
        if self.is_everything:
            return f"The database was started empty, and lacks {self}. Restore it from a backup."
        return f"The database was restored, and lacks {self}."


class PartyName(models.Model):
    """The name that an operator gave to the vertex behind a party of a key. It is only for display.

    With `reported_by`, the name comes from the peer that has asked for a move without that vertex.
    """

    party = models.BinaryField(max_length=32, unique=True)
    name = models.CharField(max_length=100)
    reported_by = models.CharField(max_length=64, db_default="", blank=True)

    class Meta:
        default_permissions = ("view",)

    def __str__(self) -> str:
        return self.name
