"""The public facts with which wallets use a key: its addresses, and for Bitcoin its extended key and descriptors."""

from contextlib import suppress
from typing import Any

from keys.chains.table import families_of
from keys.models import KeyShare


def wallet_facts(share: KeyShare) -> dict[str, Any]:
    """Return a key's `addresses` by chain, its `xpub`, `zpub` and `descriptors`.

    A fact is left out, or is None, if the key's scheme has none or its row lacks the data for it.
    """
    facts: dict[str, Any] = {"addresses": {}, "xpub": None, "zpub": None, "descriptors": None}
    if _is_unfinished(share):
        return facts
    for family in families_of(share.scheme):
        with suppress(ValueError):
            facts["addresses"][family.name], more = family.wallet_facts(share)
            facts |= more
    return facts


def _is_unfinished(share: KeyShare) -> bool:
    """Return whether not all parties have stored a new key. Money at its addresses could be lost."""
    states = (KeyShare.State.CREATED, KeyShare.State.QUARANTINED, KeyShare.State.DISCARDED)
    return share.generation <= 1 and share.state in states
