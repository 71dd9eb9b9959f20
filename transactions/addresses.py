"""Addresses of any chain. The text of an address shows its family, because no text is valid in two families."""

import re
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache

from transactions import bitcoin, solana
from transactions.chains import BITCOIN, SOLANA
from transactions.effects import Unreadable
from transactions.ethereum import checksum_address, parse_address

ETHEREUM_FAMILY = "ethereum"  # all chains that have a number. The other families have the names of their chains

READERS: dict[str, Callable[[str], str]] = {
    ETHEREUM_FAMILY: lambda text: checksum_address(parse_address(text)),
    BITCOIN: bitcoin.canonical_address,
    SOLANA: solana.canonical_address,
}
# The first form that a text has names the families that try to read it. The last of them reports the fault.
FORMS: dict[re.Pattern[str], tuple[str, ...]] = {
    re.compile(r"0[xX].*|[0-9a-fA-F]{38,42}", re.DOTALL): (ETHEREUM_FAMILY,),
    # Solana has no checksum, so it could accept a typing error in a Bech32 address.
    re.compile(r"(bc|tb|bcrt)1[^A-Z]*|(BC|TB|BCRT)1[^a-z]*"): (BITCOIN,),
    # A few of Solana's addresses begin like Bitcoin's.
    re.compile(r"(?i:bc|tb|bcrt)1.*|[123mn]\w{24,35}", re.ASCII | re.DOTALL): (SOLANA, BITCOIN),
    re.compile(r"\w{32,46}", re.ASCII): (SOLANA,),
}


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
    for form, (*tried, last) in FORMS.items():
        if form.fullmatch(text):
            for family in tried:
                with suppress(Unreadable):
                    return family, READERS[family](text)
            return last, READERS[last](text)
    forms = "Ethereum's (0x and 40 hex digits), Bitcoin's (such as bc1…) or Solana's (32 bytes in base58)"
    raise Unreadable(f"an address must be {forms}")
