"""The names of many addresses, read with one query."""

from collections.abc import Iterable
from typing import Self

from keys.models import NamedAddress
from transactions.effects import ChainId


class Book:
    """A part of the address book. Show a name only beside its whole address, because one operator has chosen it."""

    def __init__(self, entries: Iterable[NamedAddress] = ()) -> None:
        self._entries = {(entry.address, entry.chain): entry for entry in entries}

    @classmethod
    def of(cls, addresses: Iterable[str]) -> Self:
        """Return the entries of these canonical addresses, on all chains. Make no query if there is no address."""
        return cls(NamedAddress.objects.filter(address__in={address for address in addresses if address}))

    def entry(self, address: str, chain: ChainId | None = None) -> NamedAddress | None:
        """Return an address's entry for this chain, else its entry for all chains, else None."""
        return self._entries.get((address, str(chain))) or self._entries.get((address, ""))

    def token(self, contract: str, chain: ChainId | None) -> NamedAddress | None:
        """Return the entry of a token on this chain, or None. It has `decimals`, and its `name` is the symbol."""
        entry = self._entries.get((contract, str(chain)))
        return entry if entry is not None and entry.decimals is not None else None

    def only_tokens(self) -> Self:
        """Return the book without the names of recipients."""
        return type(self)(entry for entry in self._entries.values() if entry.decimals is not None)
