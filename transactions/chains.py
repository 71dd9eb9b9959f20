"""The names of Ethereum chains, and amounts in their coins."""

from collections.abc import Collection
from typing import NamedTuple

from transactions.amounts import amount_text


class Chain(NamedTuple):
    """A chain whose coin is known. The coin has 10^18 wei. A `rollup` may charge for data beside the fee for gas."""

    name: str
    coin: str
    rollup: bool = False


ETHEREUM = 1
COIN_DECIMALS = 18
CHAINS = {
    ETHEREUM: Chain("Ethereum", "ETH"),
    10: Chain("OP Mainnet", "ETH", rollup=True),
    56: Chain("BNB Smart Chain", "BNB"),
    100: Chain("Gnosis", "xDAI"),
    137: Chain("Polygon", "POL"),
    8453: Chain("Base", "ETH", rollup=True),
    31337: Chain("a local test chain", "test ETH"),
    42161: Chain("Arbitrum One", "ETH"),
    43114: Chain("Avalanche C-Chain", "AVAX"),
    11155111: Chain("the test network Sepolia", "test ETH"),
}
_UNKNOWN_COIN = "× 10¹⁸ wei"


def amount(wei: int, chains: Collection[int | None]) -> str:
    """Return an exact amount as text. It names a coin only if all these chains are known to have that coin."""
    coins = {CHAINS[chain].coin if chain in CHAINS else _UNKNOWN_COIN for chain in chains}
    return amount_text(wei, COIN_DECIMALS, coins.pop() if len(coins) == 1 else _UNKNOWN_COIN)


def chain_name(chain: int | None) -> str:
    """Return a chain's number as text, with its name if that is known."""
    if chain is None:
        return "any chain"
    return f"{CHAINS[chain].name} (chain {chain})" if chain in CHAINS else f"chain {chain}"
