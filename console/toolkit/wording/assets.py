"""An asset of the rule `transfers`, with the words for it and for its amounts."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from keys.address_book.book import Book
from keys.chains.table import family_of
from transactions.amounts import amount_text, number, smallest_units
from transactions.chains import CHAINS, chain_name, coin_decimals
from transactions.effects import ChainId


@dataclass(frozen=True)
class NamedAsset:
    """A token, or a chain's coin if `contract` is empty. `symbol` is empty if this vertex has no name for it."""

    chain: ChainId
    contract: str
    decimals: int
    symbol: str
    is_confirmed: bool = False  # whether a token's decimals are

    @classmethod
    def coin(cls, chain: ChainId) -> Self:
        """Return the coin of a chain."""
        return cls(chain, "", coin_decimals(chain), CHAINS[chain].coin if chain in CHAINS else "")

    @classmethod
    def of(cls, stored: Mapping[str, Any], book: Book) -> Self:
        """Return the asset of an item of `assets`.

        The address book's decimals take precedence, because other decimals in a received rule could make a limit of
        millions look like one token.
        """
        chain, contract = stored["chain"], stored.get("contract")
        if not contract:
            return cls.coin(chain)
        if (entry := book.token(contract, chain)) is not None and entry.decimals is not None:
            return cls(chain, contract, entry.decimals, entry.name, entry.is_confirmed)
        return cls(chain, contract, stored["decimals"], "")

    @property
    def title(self) -> str:
        """The asset and its chain, for the beginning of a line."""
        unnamed = "A token without a name" if self.contract else "The coin"
        return f"{self.symbol or unnamed} on {chain_name(self.chain)}"

    @property
    def unit(self) -> str:
        """The word after an amount."""
        return self.symbol or ("tokens" if self.contract else "coins")

    @property
    def smallest_unit(self) -> str:
        """The name of the smallest unit of the chain's coin."""
        return family_of(self.chain).unit

    def amount(self, units: int) -> str:
        """Return an amount as text. Put the smallest units first if one person may have chosen the decimals."""
        text = amount_text(units, self.decimals, self.unit)
        if self.contract and not self.is_confirmed:
            return f"{self.exact(units)} ({text} if it has {self.decimals} decimals)"
        return text if self.symbol else f"{text} ({self.exact(units)})"

    def exact(self, units: int) -> str:
        """Return an amount in the smallest unit as text."""
        return smallest_units(units) if self.contract else f"{number(units)} {self.smallest_unit}"
