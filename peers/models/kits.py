"""The custodians that this vertex has enrolled, and the files of the recovery kits that it has made."""

import uuid

from django.db import models
from django.db.models.functions import Lower


class Custodian(models.Model):
    """The holder of an offline key, which two operators have enrolled. Only such keys can be in a kit."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=64)
    key = models.BinaryField(max_length=32, unique=True)
    owner = models.CharField(max_length=64, null=True)  # a vertex's fingerprint, or null for a custodian outside
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ("view",)
        constraints = [models.UniqueConstraint(Lower("name"), name="one_custodian_per_name")]

    def __str__(self) -> str:
        return self.name


class RemovedCustodian(models.Model):
    """A key that an operator has removed. It may be stolen, so no request for a kit can bring it again."""

    fingerprint = models.CharField(primary_key=True, max_length=39)

    class Meta:
        default_permissions = ()


class CustodianChallenge(models.Model):
    """The code that the holder of a key must decrypt before the key can be enrolled."""

    key = models.BinaryField(primary_key=True, max_length=32)
    code = models.CharField(max_length=100)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ()


class KitFile(models.Model):
    """A kit for which this vertex has released its part. `data` is null unless its session has succeeded here.

    The ids have no constraint, because a kit outlives its plan and its share.
    """

    id = models.CharField(primary_key=True, max_length=64, editable=False)  # that of the `audit.models.Kit`
    plan_id = models.UUIDField(db_index=True)
    index = models.PositiveSmallIntegerField()  # the key's position in the plan
    key_id = models.UUIDField(db_index=True)  # the `keys.models.Key`
    public_key = models.CharField(max_length=66)  # as the API shows it
    data = models.BinaryField(null=True)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ()
        indexes = [models.Index(fields=["created_at", "id"], name="kit_file_in_order")]
