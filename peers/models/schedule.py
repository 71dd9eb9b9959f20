"""The state of the schedule of refreshes."""

from django.db import models


class RefreshTry(models.Model):
    """The schedule's last try to refresh one key. It counts only while the key has the share `share_id`.

    The ids have no constraint, so their rows may no longer exist.
    """

    class Cause(models.TextChoices):
        """The reason why the share is not replaced yet."""

        BACKUP = "backup"
        MOVE = "move"
        FAILED = "failed"
        WAITING = "waiting"

    key_id = models.UUIDField(primary_key=True)
    share_id = models.UUIDField()
    tries = models.PositiveIntegerField(default=0)
    again_at = models.DateTimeField()
    cause = models.CharField(max_length=8, choices=Cause.choices, default=Cause.WAITING)
    reason = models.TextField(default="", blank=True)

    class Meta:
        default_permissions = ()
