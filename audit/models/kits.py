"""The ledger's recovery kits, and their drills."""

from datetime import UTC, date
from functools import cached_property

from django.db import models

from mpc.kit.header import Certificate, Header
from mpc.kit.recovery import Drill
from mpc.wire import decode


class Kit(models.Model):
    """A recovery kit that may exist. It belongs to a public key, because it outlives each generation of shares."""

    id = models.CharField(primary_key=True, max_length=64, editable=False)  # the header's id, in hex
    public_key = models.BinaryField(max_length=33, db_index=True)  # as in `KeyShare.public_key`
    certificate = models.BinaryField()
    since = models.DateTimeField()  # when this vertex learned of it
    changed_at = models.DateTimeField(null=True)  # the pause between two comparisons with peers grows from this time
    due_at = models.DateTimeField(null=True, db_index=True)  # the next comparison with peers

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.id

    @cached_property
    def header(self) -> Header:
        return decode(Certificate, bytes(self.certificate)).header


class KitDrill(models.Model):
    """A checked drill of one custodian. It proves nothing before enough custodians have drills with the same points.

    `dated` is the newest `DatedDrill` with this number and these points, and `day` its day. Without one, `day` is the
    earliest day on which another vertex has stored the drill, if one has stated that.
    """

    id = models.CharField(primary_key=True, max_length=64, editable=False)  # a hash of all fields but the proof
    kit_id = models.CharField(max_length=64, db_index=True)
    encoded = models.BinaryField()  # without a date
    since = models.DateTimeField()  # when this vertex stored it
    dated = models.BinaryField(null=True)
    day = models.DateField(null=True)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.id

    @cached_property
    def drill(self) -> Drill:
        return decode(Drill, bytes(self.encoded))

    @property
    def counts_from(self) -> date:
        """The day of the drill, or else the first day on which a vertex is known to have stored it."""
        stored = self.since.astimezone(UTC).date()
        return stored if self.day is None else self.day if self.dated is not None else min(self.day, stored)
