"""Transfers of ether, which the demo, the example keys and the benchmarks sign, and a rule that limits them."""

from collections.abc import Mapping
from typing import Any

from transactions.ethereum import Unsigned, keccak256, recover_address

GWEI = 10**9
ETHER = 10**18
RECIPIENT = b"\x35" * 20


def transfer(
    value: int, *, nonce: int = 0, chain_id: int = 1, to: bytes = RECIPIENT, price: int = 1, tip: int = 0
) -> Unsigned:
    """Return a transaction of type 2 with 21,000 gas. `value`, the highest `price` of gas and its `tip` are in wei."""
    return Unsigned(
        type=2,
        chain_id=chain_id,
        nonce=nonce,
        gas=21_000,
        to=to,
        value=value,
        data=b"",
        max_fee_per_gas=price,
        max_priority_fee_per_gas=tip,
    )


def daily_limit(wei: int, chain_id: int) -> dict[str, Any]:
    """Return the parameters of a rule `transfers` that only pays ether. Values and fees share one limit a day."""
    return {"assets": [{"chain": chain_id, "max_per_day": str(wei), "max_fee": str(wei)}], "texts": "none"}


def numbers_of(signature: Mapping[str, Any]) -> tuple[int, int, int]:
    """Return r, s and the parity from an answer of `/ecdsa/sign`."""
    return int(signature["r"], 16), int(signature["s"], 16), signature["v"]


def sender(transaction: Unsigned, signature: Mapping[str, Any]) -> str:
    """Return the address that has signed a transaction. `signature` is an answer of `/ecdsa/sign`."""
    return recover_address(keccak256(transaction.encode()), *numbers_of(signature))
