"""The names of chains, and amounts in their coins."""

from collections.abc import Collection
from typing import NamedTuple

from transactions.amounts import amount_text
from transactions.effects import ChainId


class Chain(NamedTuple):
    """A chain whose coin is known. A `rollup` may charge for data beside the fee for gas."""

    name: str
    coin: str
    rollup: bool = False
    decimals: int = 18
    unit: str = "wei"  # the coin's smallest unit


ETHEREUM = 1
# Their signatures name no network. So test networks have no names of their own, which a caller could choose.
BITCOIN, SOLANA = "bitcoin", "solana"
COIN_DECIMALS = 18  # on Ethereum's chains
CHAINS: dict[ChainId, Chain] = {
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
    BITCOIN: Chain("Bitcoin", "BTC", decimals=8, unit="satoshi"),
    SOLANA: Chain("Solana", "SOL", decimals=9, unit="lamports"),
}
_UNKNOWN_COIN = "× 10¹⁸ wei"


def coin_decimals(chain: ChainId | None) -> int:
    """Return the decimals of a chain's own coin."""
    return CHAINS[chain].decimals if chain in CHAINS else COIN_DECIMALS


def amount(wei: int, chains: Collection[ChainId | None]) -> str:
    """Return an amount of smallest units as text. It names a coin only if all these chains are known to have it."""
    coins = {(coin_decimals(chain), CHAINS[chain].coin if chain in CHAINS else _UNKNOWN_COIN) for chain in chains}
    return amount_text(wei, *(coins.pop() if len(coins) == 1 else (COIN_DECIMALS, _UNKNOWN_COIN)))


def chain_name(chain: ChainId | None) -> str:
    """Return a chain's name if that is known, and the number of an Ethereum chain."""
    if chain is None:
        return "any chain"
    if chain not in CHAINS:
        return f"chain {chain}"
    return f"{CHAINS[chain].name} (chain {chain})" if isinstance(chain, int) else CHAINS[chain].name
