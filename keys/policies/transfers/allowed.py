"""The stored parameters of a rule `transfers`, in the form in which effects are looked up."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from transactions import chains
from transactions.amounts import amount_text

Named = tuple[int | None, str, str, str]  # the chain, contract, domain and type of typed data


@dataclass(frozen=True)
class Asset:
    """A listed asset and its limits, in its smallest unit. `contract` is empty for a chain's own coin."""

    chain: int
    contract: str
    decimals: int
    max_amount: int | None
    max_per_day: int | None
    approve_above: int | None
    max_fee: int | None

    @classmethod
    def of(cls, item: Mapping[str, Any]) -> "Asset":
        """Return the asset for an item of `assets`."""
        limits = (item.get(name) for name in ("max_amount", "max_per_day", "approve_above", "max_fee"))
        numbers = (None if limit is None else int(limit) for limit in limits)
        return cls(item["chain"], item.get("contract", ""), item["decimals"], *numbers)

    def text(self, amount: int) -> str:
        """Return an amount of this asset as people read it."""
        if not self.contract and self.chain in chains.CHAINS:
            return chains.amount(amount, [self.chain])
        name = f"the token {self.contract}" if self.contract else f"the coin of chain {self.chain}"
        return amount_text(amount, self.decimals, f"of {name}")


@dataclass(frozen=True)
class Allowed:
    """All that one rule allows. `assets` are by chain and contract. `recipients` is None if any recipient passes."""

    assets: dict[tuple[int | None, str], Asset]
    recipients: list[str] | None
    own_accounts: bool
    calls: set[tuple[int | None, str, str]]
    typed_data: set[Named]
    deploys: list[str]
    texts: str

    @classmethod
    def of(cls, parameters: Mapping[str, Any]) -> "Allowed":
        """Return what a rule with these validated parameters allows."""
        return cls(
            assets={(each.chain, each.contract): each for each in map(Asset.of, parameters["assets"])},
            recipients=parameters.get("recipients"),
            own_accounts=parameters["own_accounts"],
            calls={(each["chain"], each["contract"], each["selector"]) for each in parameters.get("calls", ())},
            typed_data={
                (each.get("chain"), each.get("contract", ""), each.get("domain", ""), each["type"])
                for each in parameters.get("typed_data", ())
            },
            deploys=parameters.get("deploys", []),
            texts=parameters["texts"],
        )

    def tokens_on(self, chain: int | None) -> set[str]:
        """Return the listed tokens that a signature for this chain can move. Without a chain, these are all."""
        return {contract for on, contract in self.assets if contract and chain in (on, None)}

    @property
    def transaction_chains(self) -> set[int | None]:
        """The chains on which a transaction can pass, because its fee has a limit."""
        return {chain for chain, contract in self.assets if not contract}

    @property
    def typed_data_chains(self) -> set[int | None]:
        """The chains for which typed data can pass, with None for a domain that names no chain."""
        named = {each[0] for each in self.calls} | {each[0] for each in self.typed_data}
        return named | {chain for chain, _ in self.assets}
