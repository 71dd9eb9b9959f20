"""Ethereum accounts whose keys real vertices hold, with the calls of their user and of the vertices' operators."""

from functools import cached_property
from typing import Any

from coincurve import PublicKey

from cluster.example import wallet_url_of
from tests.ethereum.chain import CHAIN_ID, ETHER, Rpc, keccak256
from tests.held_keys import HeldKey
from transactions.ethereum import checksum_address


def ether(**limits: int) -> dict[str, Any]:
    """Return the chain's own coin as an asset of the rule `transfers`, with limits such as `max_amount`."""
    limits = {"max_fee": ETHER // 20, "max_per_day": 10**6 * ETHER} | limits
    return {"chain": CHAIN_ID} | {name: str(wei) for name, wei in limits.items()}


def dollars(token: str, **limits: int) -> dict[str, Any]:
    """Return the test token at this address as an asset of the rule `transfers`."""
    return {"chain": CHAIN_ID, "contract": token, "decimals": 6} | {name: str(each) for name, each in limits.items()}


class Account(HeldKey):
    """The account of an ECDSA key. Programs use it through the vertex a."""

    @cached_property
    def address(self) -> str:
        point = PublicKey(bytes.fromhex(self.shares["a"].public_key)).format(compressed=False)
        return checksum_address(keccak256(point[1:])[-20:])

    @property
    def url(self) -> str:
        """The URL that programs get. It contains the API key."""
        return self.url_at("a")

    @cached_property
    def rpc(self) -> Rpc:
        return Rpc(self.url)

    def url_at(self, name: str) -> str:
        return wallet_url_of(self.shares[name].vertex, self.shares[name].api_key)
