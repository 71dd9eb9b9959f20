"""The address book."""

import uuid

from django.conf import settings
from django.db import models
from django.db.models.functions import Lower


class NamedAddress(models.Model):
    """A name that operators have given to a recipient or a token. It is only shown, and no rule depends on it."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=64)
    address = models.CharField(max_length=100, db_index=True)  # in its chain's usual form, with the checksum
    chain = models.CharField(max_length=32, default="", blank=True)  # empty for all of Ethereum's chains
    decimals = models.PositiveSmallIntegerField(null=True, blank=True)  # only a token has them
    confirmed = models.BooleanField(default=False, db_default=False)  # by the decision `token_decimals`
    named_by = models.CharField(max_length=200)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["address", "chain"], name="one_name_per_address"),
            models.UniqueConstraint(Lower("name"), "chain", name="one_address_per_name"),
        ]

    def __str__(self) -> str:
        return self.name

    @property
    def is_confirmed(self) -> bool:
        """True for a token whose decimals as many operators have agreed on as this vertex's decisions need."""
        return self.decimals is not None and (self.confirmed or not settings.VERTEX_TWO_PERSON)

    @property
    def chain_id(self) -> int | str | None:
        """The chain as effects name it. None if the name holds on all of Ethereum's chains, which no token's does."""
        return int(self.chain) if self.chain.isdecimal() else self.chain or None
