"""A key's addresses on its page, and what a Bitcoin wallet needs to watch it."""

from typing import Any

from console.chains.bitcoin import watching_facts
from keys.chains.table import FAMILIES
from keys.models import KeyShare
from keys.shares.wallet_facts import wallet_facts


def address_context(share: KeyShare) -> dict[str, Any]:
    """Return the variables of a key's page: its `accounts` by chain, and the facts of its `bitcoin` wallet."""
    facts = wallet_facts(share)
    accounts = {chain: address for chain, address in facts["addresses"].items() if FAMILIES[chain].has_sender}
    return {"accounts": accounts, "bitcoin": list(watching_facts(facts)) if facts["xpub"] else []}
