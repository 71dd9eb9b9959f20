"""A key's addresses on its page, what a Bitcoin wallet needs to watch it, and the search for a key by its address."""

from typing import Any

from console.chains.bitcoin import watching_facts
from keys.chains.table import FAMILIES, account_address
from keys.models import ApiUser, KeyShare
from keys.shares.wallet_facts import wallet_facts
from transactions.ethereum import checksum_address
from wallets.models import Account

_NEWEST_KEYS = 500  # number of keys whose own address a search computes


def address_context(share: KeyShare) -> dict[str, Any]:
    """Return the variables of a key's page: its `accounts` by chain, and the facts of its `bitcoin` wallet."""
    facts = wallet_facts(share)
    accounts = {chain: address for chain, address in facts["addresses"].items() if FAMILIES[chain].has_sender}
    return {"accounts": accounts, "bitcoin": list(watching_facts(facts)) if facts["xpub"] else []}


def public_keys_of(address: bytes) -> set[bytes]:
    """Return the public keys that have an Ethereum address.

    Only the addresses that wallets have used are stored. Others are found if they are those of the newest keys.
    """
    text = checksum_address(address)
    used = Account.objects.filter(user__in=ApiUser.objects.all(), address=text)  # its index begins with the user
    if found := {bytes(each) for each in used.values_list("public_key", flat=True)}:
        return found
    newest = KeyShare.objects.order_by("-created_at").only("scheme", "public_key", "chain_code")[:_NEWEST_KEYS]
    return {bytes(share.public_key or b"") for share in newest if account_address(share, ()) == text}
