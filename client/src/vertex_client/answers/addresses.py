"""Answers about the address book."""

from dataclasses import dataclass
from datetime import datetime


@dataclass(frozen=True)
class NamedAddress:
    """The name of a recipient, or with `decimals` the symbol of a token.

    `chain` is the number of an Ethereum chain, "bitcoin", "solana", or None for all Ethereum chains."""

    address_id: str
    name: str
    address: str
    chain: int | str | None
    decimals: int | None
    named_by: str
    created_at: datetime
