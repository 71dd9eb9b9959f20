"""The ledger's recovery kits."""

from functools import cached_property

from django.db import models

from mpc.kit.header import Certificate, Header
from mpc.wire import decode


class Kit(models.Model):
    """A recovery kit that may exist. It belongs to a public key, because it outlives each generation of shares."""

    id = models.CharField(primary_key=True, max_length=64, editable=False)  # the header's id, in hex
    public_key = models.BinaryField(max_length=33, db_index=True)  # as in `KeyShare.public_key`
    certificate = models.BinaryField()
    since = models.DateTimeField()  # when this vertex learned of it

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.id

    @cached_property
    def header(self) -> Header:
        return decode(Certificate, bytes(self.certificate)).header
