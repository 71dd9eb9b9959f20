"""Addresses of any chain. The text of an address shows its family, because no text is valid in two families."""

import re
from contextlib import suppress
from functools import lru_cache

from transactions import bitcoin, solana
from transactions.chains import BITCOIN, SOLANA
from transactions.effects import ChainId, Unreadable
from transactions.ethereum import checksum_address, parse_address

ETHEREUM_FAMILY = "ethereum"  # all chains that have a number. The other families have the names of their chains
FAMILY_NAMES = {ETHEREUM_FAMILY: "Ethereum", BITCOIN: "Bitcoin", SOLANA: "Solana"}

_HEX = re.compile(r"0[xX].*|[0-9a-fA-F]{38,42}", re.DOTALL)
_BECH32 = re.compile(r"(bc|tb|bcrt)1.*", re.DOTALL | re.IGNORECASE)
_SHORT_BASE58 = re.compile(r"[123mn]\w{24,35}", re.ASCII)
_LONG_BASE58 = re.compile(r"\w{32,46}", re.ASCII)


def family_of(chain: ChainId | None) -> str:
    """Return the family of a chain's addresses. Only Ethereum has signatures without a chain."""
    return chain if isinstance(chain, str) else ETHEREUM_FAMILY


@lru_cache(maxsize=4096)  # because rules ask about each of their recipients
def family_of_address(address: str) -> str:
    """Return the family of a valid address. Raise Unreadable for any other text."""
    return canonical_address(address)[0]


def canonical_address(text: object) -> tuple[str, str]:
    """Return an address's family ("ethereum", "bitcoin" or "solana") and the text in which effects have the address.

    Raise Unreadable with the fault that the text has as an address of the family that it resembles.
    """
    if not isinstance(text, str):
        raise Unreadable("an address must be a string")
    if _HEX.fullmatch(text):
        return ETHEREUM_FAMILY, checksum_address(parse_address(text))
    is_bech32 = _BECH32.fullmatch(text) is not None
    if is_bech32 and (text.islower() or text.isupper()):  # Solana has no checksum, so it could accept a typing error
        return BITCOIN, bitcoin.canonical_address(text)
    if is_bech32 or _SHORT_BASE58.fullmatch(text):
        with suppress(Unreadable):  # a few of Solana's addresses begin like Bitcoin's
            return SOLANA, solana.canonical_address(text)
        return BITCOIN, bitcoin.canonical_address(text)
    if _LONG_BASE58.fullmatch(text):
        return SOLANA, solana.canonical_address(text)
    forms = "Ethereum's (0x and 40 hex digits), Bitcoin's (such as bc1…) or Solana's (32 bytes in base58)"
    raise Unreadable(f"an address must be {forms}")
