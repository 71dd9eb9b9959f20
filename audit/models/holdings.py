"""The ledger's holdings: the shares and copies of a key that exist, or have existed, besides its present shares."""

import uuid

from django.db import models
from django.db.models import Q

from audit.declarations import WHOLE_KEY, FileState
from mpc.identity import encode_keygen_id


class Holding(models.Model):
    """One party's old share, new share that is not in use, or copies of one kind, of the generation `gid`.

    It counts until a signature of that party ends it: a receipt or a declaration. Operators can write it off as lost,
    stolen or refused. It then still counts, but its erasure is no longer awaited. Nothing ends a thief's copy.
    """

    class Kind(models.TextChoices):
        SHARE = "share", "old share"
        PARKED = "parked", "parked share"
        BACKUP = "backup", "backup of a share"
        AUTOMATIC = "automatic", "automatic backup"
        RESTORED = "restored", "share restored from a backup"
        EXPORT = "export", "whole key, exported"
        IMPORT = "import", "whole key, imported"
        STOLEN = "stolen", "thief's copy of a share"

    class Dispute(models.TextChoices):
        """The state of a holding about which a statement was signed in its party's name, but not by its vertex."""

        DUE = "due"  # a worker of this vertex must still declare that it exists
        DECLARED = "declared"

    BACKUPS = (Kind.BACKUP, Kind.AUTOMATIC)
    COPIES = (*BACKUPS, Kind.EXPORT, Kind.IMPORT)

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    key_id = models.UUIDField()  # of this vertex's `Key`
    gid = models.BinaryField(max_length=32)
    # The generation whose receipts explain this row: `gid`, or for a parked share the one that it was to replace.
    origin = models.BinaryField(max_length=32)
    threshold = models.PositiveSmallIntegerField()
    is_old = models.BooleanField()  # false for the present generation, and for new shares that are waiting
    party = models.BinaryField(max_length=32)
    holder = models.CharField(max_length=100, db_default="", blank=True)  # the verified name of the party's vertex
    kind = models.CharField(max_length=16, choices=Kind.choices)
    count = models.PositiveIntegerField(db_default=1)
    declaration = models.BinaryField(null=True)
    serial = models.BigIntegerField(db_default=-1)  # of the declaration
    since = models.DateTimeField()
    ended_at = models.DateTimeField(null=True)
    lost_at = models.DateTimeField(null=True)
    stolen_at = models.DateTimeField(null=True)
    refused_at = models.DateTimeField(null=True)  # its holder refuses to erase it
    stated_at = models.DateTimeField(null=True)  # operators have stated a destruction, which a worker must still sign
    dispute = models.CharField(max_length=8, choices=Dispute.choices, db_default="", blank=True)
    key_absent = models.BooleanField(default=False, db_default=False)  # its data key was missing at the erasure
    file_state = models.CharField(max_length=10, db_default="", default="", blank=True)  # a `FileState`, or empty
    uncopied = models.BooleanField(default=False, db_default=False)  # its deleted file is in no snapshot
    changed_at = models.DateTimeField(null=True)  # the pause between two comparisons with peers grows from this time
    due_at = models.DateTimeField(null=True)  # the next comparison with peers
    compared = models.BooleanField(db_default=False)

    class Meta:
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["key_id", "gid", "party", "kind"], name="one_holding_per_kind")]
        indexes = [
            models.Index(fields=["origin"], name="holding_by_origin"),
            models.Index(fields=["key_id"], name="holding_standing", condition=Q(ended_at=None)),
            models.Index(fields=["due_at"], name="holding_due", condition=Q(due_at__isnull=False)),
            models.Index(fields=["stated_at"], name="holding_stated", condition=Q(stated_at__isnull=False)),
            models.Index(fields=["dispute"], name="holding_disputed", condition=Q(dispute__gt="")),
            models.Index(fields=["key_id"], name="holding_key_absent", condition=Q(key_absent=True)),
        ]

    def __str__(self) -> str:
        return str(self.id)

    @property
    def keygen_id(self) -> str:
        return encode_keygen_id(bytes(self.party))

    @property
    def place(self) -> tuple[bytes, bytes, str]:
        """The values that identify the share or the copies. Each `Key` of this vertex may have a row about them."""
        return bytes(self.gid), bytes(self.party), self.kind

    @property
    def is_present_share(self) -> bool:
        """True for a share that is not replaced or deleted. It has a row only while it is recorded as lost."""
        return self.kind == self.Kind.SHARE and not self.is_old and not self.key_absent

    @property
    def is_written_off(self) -> bool:
        """True if operators have recorded it as lost, stolen or refused. `audit.holdings.awaited` has the others."""
        return bool(self.lost_at or self.stolen_at or self.refused_at)

    @property
    def is_usable_backup(self) -> bool:
        """True for a backup on which its key can rely. `audit.holdings.usable_backups` is the same as a query."""
        is_intact = not (self.ended_at or self.is_written_off or self.stated_at or self.dispute)
        return is_intact and (self.kind == self.Kind.BACKUP or self.file_state == FileState.READABLE)

    @property
    def label(self) -> str:
        """The words for what this is."""
        if self.is_present_share:
            return "current share"
        if self.kind == self.Kind.PARKED:
            return "unused share" if self.is_old else "new share"
        return "share" if self.kind == self.Kind.RESTORED and self.dispute else str(self.Kind(self.kind).label)

    @property
    def is_whole_key(self) -> bool:
        return self.kind in WHOLE_KEY
