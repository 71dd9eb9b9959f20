"""A key's addresses on its page, what a Bitcoin wallet needs to watch it, and the search for a key by its address."""

from collections.abc import Iterator

from django.utils.html import format_html
from solders.pubkey import Pubkey

from console.toolkit.labels import Fact, whole
from keys.models import ApiUser, KeyShare, Scheme
from keys.shares import addresses
from transactions import solana
from transactions.effects import Unreadable
from transactions.ethereum import checksum_address
from wallets.models import Account

_NEWEST_KEYS = 500  # number of keys whose own address a search computes
_CHAIN_OF = {Scheme.ECDSA.value: "Ethereum", Scheme.ED25519.value: "Solana"}


def own_address(share: KeyShare) -> tuple[str, str] | None:
    """Return the chain and the address of a key without a derivation path. None if it has no such account."""
    address = addresses.account_address(share, ())
    return (_CHAIN_OF[share.scheme], address) if address else None


def bitcoin_facts(share: KeyShare) -> Iterator[Fact]:
    """Yield a key's first Bitcoin address, its extended keys and its descriptors. Nothing if it has no such wallet."""
    try:
        wallet = addresses.bitcoin_wallet(share)
    except ValueError:  # another scheme, a key that is not generated yet, or a damaged row
        return
    yield "Network", wallet.network
    yield "First address", format_html("{} <small>at the path 0/0</small>", whole(wallet.address((0, 0))))
    yield "Extended public key", whole(wallet.xpub)
    if wallet.zpub is not None:
        yield "The same for Electrum", whole(wallet.zpub)
    yield from zip(("Descriptor for receiving", "Descriptor for change"), map(whole, wallet.descriptors), strict=True)


def public_keys_of(address: bytes) -> set[bytes]:
    """Return the public keys that have an Ethereum address.

    Only the addresses that wallets have used are stored. Others are found if they are those of the newest keys.
    """
    text = checksum_address(address)
    used = Account.objects.filter(user__in=ApiUser.objects.all(), address=text)  # its index begins with the user
    if found := {bytes(each) for each in used.values_list("public_key", flat=True)}:
        return found
    newest = KeyShare.objects.order_by("-created_at").only("scheme", "public_key", "chain_code")[:_NEWEST_KEYS]
    return {bytes(share.public_key or b"") for share in newest if own_address(share) == ("Ethereum", text)}


def solana_key(text: str) -> bytes | None:
    """Return the public key that a Solana address is, or None for any other text."""
    try:
        return bytes(Pubkey.from_string(solana.canonical_address(text)))
    except Unreadable:
        return None
