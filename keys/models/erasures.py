"""The record of what remains to be done after a secret was destroyed in the keystore."""

from django.db import models
from django.db.models import Q

MEMORY_IS_FINAL = Q(memory_cleared_at__isnull=False)
ROTATION_IS_FINAL = Q(root_key_rotated_at__isnull=False) | Q(has_snapshot_protection=False)
UNANNOUNCED = Q(share_id__isnull=False) & (
    Q(is_announced=False)
    | Q(MEMORY_IS_FINAL, is_memory_announced=False)
    | Q(ROTATION_IS_FINAL, is_rotation_announced=False)
)


class Erasure(models.Model):
    """The destruction of a secret, which can outlast it in the workers' memory and in snapshots of the disk.

    A share can have several rows, for example after a restore of the keystore. Its newest one counts.
    """

    class Cause(models.TextChoices):
        SHARE = "share"  # an old, deleted or discarded share
        SESSION = "session"  # a key generation, import or reshare that failed
        IMPORT = "import"
        EXPORT = "export"
        IDENTITY = "identity"  # `vertex decommission`
        ROOT_KEY = "root_key"

    id = models.BigAutoField(primary_key=True)
    cause = models.CharField(max_length=8, choices=Cause.choices)
    share_id = models.UUIDField(null=True)  # only for the cause `share`
    data_key = models.CharField(max_length=32, null=True)  # the reference of that share's destroyed key
    created_at = models.DateTimeField(auto_now_add=True)
    # The first epoch (`keystore.epochs`) whose processes can't have seen the secret. None until that epoch has begun.
    epoch = models.BigIntegerField(null=True)
    memory_cleared_at = models.DateTimeField(null=True)
    # The last time at which the memory became pending again. It dates the claim that replaces the earlier one.
    memory_withdrawn_at = models.DateTimeField(null=True)
    # True if `memory_cleared_at` relies on the workers' connections, as with Vault, instead of the kernel's locks.
    is_only_reported = models.BooleanField(db_default=False)
    # True if the next rotation of the root key makes the secret unreadable in all snapshots.
    has_snapshot_protection = models.BooleanField(db_default=False)
    # The end of the first rotation of the root key that began after the erasure.
    root_key_rotated_at = models.DateTimeField(null=True)
    # When a setting or operators declared that no earlier copy of the keystore exists (`keys.erasures.uncopied`).
    declared_uncopied_at = models.DateTimeField(null=True)
    # Whether claims to peers were queued after the erasure, and after each fact became final (`peers.erasures`).
    is_announced = models.BooleanField(db_default=False)
    is_memory_announced = models.BooleanField(db_default=False)
    is_rotation_announced = models.BooleanField(db_default=False)

    class Meta:
        default_permissions = ()
        indexes = [
            models.Index(fields=["share_id"], name="erasure_of_share"),
            models.Index(fields=["epoch"], name="erasure_by_epoch"),
            models.Index(fields=["created_at"], name="erasure_in_memory", condition=Q(memory_cleared_at=None)),
            models.Index(fields=["created_at"], name="erasure_unrotated", condition=Q(root_key_rotated_at=None)),
            models.Index(
                fields=["created_at"],
                name="erasure_in_snapshots",
                condition=Q(has_snapshot_protection=True, root_key_rotated_at=None),
            ),
            models.Index(fields=["created_at"], name="erasure_unannounced", condition=UNANNOUNCED),
        ]

    def __str__(self) -> str:
        return str(self.id)


class ErasureClaim(models.Model):
    """A vertex's newest signed claim about one of its erased shares. Proofs need this vertex's own claims too."""

    OWN = ""  # the `signer` of this vertex's claims

    id = models.BigAutoField(primary_key=True)
    gid = models.BinaryField(max_length=32)
    party = models.BinaryField(max_length=32)
    signer = models.CharField(max_length=35)  # the vertex's digits; a restored share has had several vertices
    at = models.DateTimeField()  # by the signer's clock
    encoded = models.TextField()  # a `keys.erasures.facts.Claim` as JSON

    class Meta:
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["gid", "party", "signer"], name="one_claim_per_share")]

    def __str__(self) -> str:
        return str(self.id)
