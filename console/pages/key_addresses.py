"""A key's addresses on its page, what a Bitcoin wallet needs to watch it, and the search for a key by its address."""

from collections.abc import Iterator, Mapping
from typing import Any

from django.conf import settings
from django.utils.html import format_html
from solders.pubkey import Pubkey

from console.toolkit.labels import Fact, whole
from keys.chains.table import account_address
from keys.models import ApiUser, KeyShare
from keys.shares.wallet_facts import wallet_facts
from transactions import solana
from transactions.chains import BITCOIN
from transactions.effects import Unreadable
from transactions.ethereum import checksum_address
from wallets.models import Account

_NEWEST_KEYS = 500  # number of keys whose own address a search computes


def address_context(share: KeyShare) -> dict[str, Any]:
    """Return the variables of a key's page: its `accounts` by chain, and the facts of its `bitcoin` wallet."""
    facts = wallet_facts(share)
    accounts = {chain: address for chain, address in facts["addresses"].items() if chain != BITCOIN}
    return {"accounts": accounts, "bitcoin": list(_bitcoin_facts(facts)) if facts["xpub"] else []}


def _bitcoin_facts(facts: Mapping[str, Any]) -> Iterator[Fact]:
    yield "Network", settings.VERTEX_BITCOIN_NETWORK
    yield "First address", format_html("{} <small>at the path 0/0</small>", whole(facts["addresses"][BITCOIN]))
    yield "Extended public key", whole(facts["xpub"])
    if facts["zpub"] is not None:
        yield "The same for Electrum", whole(facts["zpub"])
    yield from zip(("Descriptor for receiving", "Descriptor for change"), map(whole, facts["descriptors"]), strict=True)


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


def solana_key(text: str) -> bytes | None:
    """Return the public key that a Solana address is, or None for any other text."""
    try:
        return bytes(Pubkey.from_string(solana.canonical_address(text)))
    except Unreadable:
        return None
