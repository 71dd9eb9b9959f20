"""The Ethereum accounts of API users."""

from django.db import models

from keys.models import ApiUser


class Account(models.Model):
    """An address with which a user signs. It names a public key and no share, so a reshare doesn't change it."""

    user = models.ForeignKey(ApiUser, on_delete=models.CASCADE, related_name="+", db_index=False)
    address = models.CharField(max_length=42)  # with its checksum
    public_key = models.BinaryField(max_length=33)
    path = models.JSONField(default=list)  # the derivation path, which is empty for the key's own address
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["user", "address"], name="one_account_per_address")]
        indexes = [models.Index(fields=["user", "public_key"], name="account_of_key")]
