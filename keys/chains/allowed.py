"""The stored parameters of a rule `transfers`, in the form in which effects are looked up."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from transactions import chains
from transactions.amounts import amount_text
from transactions.effects import ChainId

Named = tuple[ChainId | None, str, str, str]  # the chain, contract, domain and type of typed data


@dataclass(frozen=True)
class Asset:
    """A listed asset and its limits, in its smallest unit. `contract` is empty for a chain's own coin."""

    chain: ChainId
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

    assets: dict[tuple[ChainId | None, str], Asset]
    recipients: list[str] | None
    own_accounts: bool
    calls: set[tuple[ChainId | None, str, str]]
    typed_data: set[Named]
    deploys: list[str]
    texts: str
    durable_nonces: bool

    @classmethod
    def of(cls, parameters: Mapping[str, Any]) -> "Allowed":
        """Return what a rule with these validated parameters allows."""
        return cls(
            assets={(asset.chain, asset.contract): asset for asset in map(Asset.of, parameters["assets"])},
            recipients=parameters.get("recipients"),
            own_accounts=parameters["own_accounts"],
            calls={(call["chain"], call["contract"], call["selector"]) for call in parameters.get("calls", ())},
            typed_data={
                (entry.get("chain"), entry.get("contract", ""), entry.get("domain", ""), entry["type"])
                for entry in parameters.get("typed_data", ())
            },
            deploys=parameters.get("deploys", []),
            texts=parameters["texts"],
            durable_nonces=parameters.get("durable_nonces", False),
        )

    def calls_on(self, chain: ChainId) -> list[tuple[str, str]]:
        """Return the contract and the selector of each allowed call on a chain, in order."""
        return sorted((contract, selector) for its, contract, selector in self.calls if its == chain)
