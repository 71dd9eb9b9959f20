"""The position in the event log up to which the SIEM has accepted events."""

from django.db import models

from audit.chain import EMPTY


class SiemCursor(models.Model):
    """The number and hash of the last event that the SIEM has accepted. The one row exists while `listen` has a SIEM.

    `destination` is a hash of the SIEM's URL, which can contain a secret. `error` is empty unless the last post failed.
    """

    ONLY = 1

    id = models.SmallIntegerField(primary_key=True)
    destination = models.CharField(max_length=64)
    seq = models.BigIntegerField(default=0)
    hash = models.BinaryField(max_length=32, default=EMPTY)
    error = models.TextField(default="")

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return f"sent until {self.seq}"
