"""The record of the catch-up jobs that have finished in this database."""

from django.db import models


class FinishedCatchUp(models.Model):
    """A `keys.catch_up.Job` that has nothing left to do."""

    job = models.CharField(primary_key=True, max_length=40)
    finished_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ()
