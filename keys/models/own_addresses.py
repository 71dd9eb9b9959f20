"""The index by which a search finds a key from one of its own addresses."""

from django.db import models


class KeyAddress(models.Model):
    """An address that a key's page shows. Only searches read these rows, and `listen` makes them again if all are lost.

    The row with the highest `changed_at` and `share_id` names the last share whose addresses are stored.
    """

    address = models.CharField(max_length=100, db_collation="C")  # in lower case; empty for shares without any
    network = models.CharField(max_length=20)  # VERTEX_BITCOIN_NETWORK, on which addresses depend
    public_key = models.BinaryField(max_length=33)
    share_id = models.UUIDField()
    changed_at = models.DateTimeField()

    class Meta:
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["address", "network"], name="one_key_per_address")]
        indexes = [models.Index(fields=["network", "changed_at", "share_id"], name="key_address_in_order")]
