"""The public facts with which wallets use a key: its addresses, and for Bitcoin its extended key and descriptors."""

from typing import Any

from keys.models import KeyShare, Scheme
from keys.shares.addresses import account_address, bitcoin_wallet

FIRST_RECEIVING = (0, 0)  # a watch-only wallet doesn't see coins at the address of the key itself
_ACCOUNT_CHAINS: dict[str, str] = {Scheme.ECDSA: "ethereum", Scheme.ED25519: "solana"}


def wallet_facts(key: KeyShare) -> dict[str, Any]:
    """Return a key's `addresses` by chain, its `xpub`, `zpub` and `descriptors`.

    A fact is left out, or is None, if the key's scheme has none or its row lacks the data for it.
    """
    facts: dict[str, Any] = {"addresses": {}, "xpub": None, "zpub": None, "descriptors": None}
    if _is_unfinished(key):
        return facts
    if address := account_address(key, ()):
        facts["addresses"][_ACCOUNT_CHAINS[key.scheme]] = address
    try:
        wallet = bitcoin_wallet(key)
        facts["addresses"]["bitcoin"] = wallet.address(FIRST_RECEIVING)
    except ValueError:
        return facts
    return facts | {"xpub": wallet.xpub, "zpub": wallet.zpub, "descriptors": list(wallet.descriptors)}


def _is_unfinished(key: KeyShare) -> bool:
    """Return whether not all parties have stored a new key. Money at its addresses could be lost."""
    states = (KeyShare.State.CREATED, KeyShare.State.QUARANTINED, KeyShare.State.DISCARDED)
    return key.generation <= 1 and key.state in states
