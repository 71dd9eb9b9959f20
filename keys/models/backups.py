"""The operators' approval of automatic backups, and their acceptance that a key has no way of recovery."""

from django.db import models
from django.db.models import Q


class BackupApproval(models.Model):
    """The backup key and directory that operators have approved. The table has at most one row.

    `directory_id` is the content of the directory's marker file, and empty until a worker has first opened it. `fault`
    is the reason why workers can't keep the backups up to date.
    """

    id = models.PositiveSmallIntegerField(primary_key=True, default=1, editable=False)
    backup_key = models.CharField(max_length=64)
    directory = models.TextField()
    approved_at = models.DateTimeField()
    directory_id = models.CharField(max_length=32, default="", blank=True)
    fault = models.TextField(default="", blank=True)
    fault_since = models.DateTimeField(null=True)

    class Meta:
        default_permissions = ()
        constraints = [models.CheckConstraint(name="one_backup_approval", condition=Q(id=1))]


class AcceptedRisk(models.Model):
    """The operators' decision that a `Key` needs neither backups nor a kit."""

    key_id = models.UUIDField(primary_key=True)
    accepted_at = models.DateTimeField()

    class Meta:
        default_permissions = ()
