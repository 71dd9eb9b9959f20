"""Solana's addresses: their text, which is base58 without a checksum, and the addresses of token accounts."""

import re
from contextlib import suppress
from functools import lru_cache

from transactions.effects import Unreadable
from transactions.libraries import solders

ADDRESS = 32  # bytes
_TEXT = re.compile("[1-9A-HJ-NP-Za-km-z]{32,44}")


def address_of(public_key: bytes) -> str:
    """Return the address of an Ed25519 key (32 bytes). Raise Unreadable for another length."""
    if len(public_key) != ADDRESS:
        raise Unreadable(f"the public key has {len(public_key)} bytes, but a Solana public key must have {ADDRESS}")
    return str(solders.pubkey.Pubkey(bytes(public_key)))


def parse_address(text: object) -> bytes:
    """Return the 32 bytes of an address. Raise Unreadable for anything else."""
    if isinstance(text, str) and _TEXT.fullmatch(text):
        with suppress(ValueError):
            return bytes(solders.pubkey.Pubkey.from_string(text))
    raise Unreadable(f"a Solana address must be {ADDRESS} bytes in base58")


def canonical_address(text: object) -> str:
    """Return the one text of an address. Raise Unreadable if it is none. Most typing errors give another address."""
    return address_of(parse_address(text))


@lru_cache(maxsize=16384)  # because a rule compares a transfer with the token account of each of its recipients
def token_account(owner: str, mint: str, program: str) -> str:
    """Return the associated token account of an owner, for a mint of this token program. Raise only Unreadable."""
    keys = [solders.pubkey.Pubkey(parse_address(each)) for each in (owner, mint, program)]
    from solders.token.associated import get_associated_token_address  # the package, loaded above, doesn't import it

    return str(get_associated_token_address(*keys))
