"""The ledger's recovery kits, and their drills."""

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
    """A checked drill of one custodian. It proves nothing before enough custodians have drills with the same points."""

    id = models.CharField(primary_key=True, max_length=64, editable=False)  # a hash of all fields but the proof
    kit_id = models.CharField(max_length=64, db_index=True)
    encoded = models.BinaryField()
    since = models.DateTimeField()

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.id

    @cached_property
    def drill(self) -> Drill:
        return decode(Drill, bytes(self.encoded))
