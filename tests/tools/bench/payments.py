"""Ethereum payments for the benchmarks of peers: a rule that allows them, and the check of their signatures."""

from collections.abc import Mapping
from typing import Any

from coincurve import PublicKey

from cluster.transfers import ETHER, GWEI, RECIPIENT, transfer
from transactions.ethereum import keccak256

LIMITS = {"max_fee": str(ETHER), "max_value_per_day": str(10**9 * ETHER)}
RULES: dict[str, Any] = {"ethereum": {"chain_ids": [1], "recipients": ["0x" + RECIPIENT.hex()], **LIMITS}}


def payment(nonce: int) -> dict[str, str]:
    """Return the fields of a call that signs a payment of one ether. Each nonce gives another message."""
    transaction = transfer(ETHER, nonce=nonce, price=20 * GWEI, tip=GWEI)
    return {"msg": transaction.encode().hex(), "hash_algo": "keccak256"}


def check_signature(public_key: str, fields: Mapping[str, str], signature: Mapping[str, Any]) -> None:
    """Raise RuntimeError unless `signature`, a vertex's answer, is this key's signature of the payment in `fields`."""
    der, message = bytes.fromhex(signature["der"]), bytes.fromhex(fields["msg"])
    if not PublicKey(bytes.fromhex(public_key)).verify(der, message, hasher=keccak256):
        raise RuntimeError("a vertex returned a wrong signature")
