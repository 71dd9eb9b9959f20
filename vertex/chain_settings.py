"""Kinds of the settings for chains. No error repeats a part of a node's URL, because that can contain a key."""

import re
from ipaddress import ip_address
from urllib.parse import urlsplit

import httpx2
from vertex_input import amounts, values
from vertex_input.errors import InputError

from server.settings import addresses

COIN = 10**18  # wei
_MOST_COINS = 1_000_000
_ENTRY = re.compile(r"([1-9][0-9]{0,18}|0[xX][0-9a-fA-F]{1,16})=(.+)")


def nodes_by_chain(text: str) -> dict[int, str]:
    """Return the URLs in a list such as `1=https://host/key, 8453=https://user:password@host`."""
    nodes: dict[int, str] = {}
    for number, entry in enumerate(values.items(re.sub(r"(?<=\w)[ \t]*=[ \t]*(?=['\"]?\w+://)", "=", text)), 1):
        found = _ENTRY.fullmatch(entry)
        if not found or not 0 < (chain := int(found[1], 0)) < 2**63 or re.search(r"[;|]\w+=\w+://", entry):
            raise InputError(
                f"must have the form 1=https://…, 8453=https://… (chain id=URL), but entry {number} does not"
                + (f". {addresses.ENCODE}" if "@" in entry else "")
            )
        url = secret_url(values.unquoted(found[2]), f" in entry {number}")
        if nodes.setdefault(chain, url) != url:
            raise InputError(f"has a second node for chain {chain} in entry {number}: keep one")
    return nodes


def secret_url(text: str, place: str = "") -> str:
    """Return a URL that may have a password, or a key in its path or query. `place` is for the error's message."""
    base, mark, query = text.partition("?")
    try:
        addresses.check_login(text)
        # A slash in a password would turn the user's name into the host.
        if text.isascii() and not re.search(r"""[#"\\<>{}]|'$""", text) and "@" not in urlsplit(base).path:
            url = addresses.http_url(base) + mark + query
            httpx2.URL(url)
            return url
    except (InputError, ValueError, httpx2.InvalidURL):
        pass
    raise InputError(
        f"needs a URL such as https://host/path{place}. {addresses.ENCODE}. The same applies to an API key"
    )


def is_exposed(url: str) -> bool:
    """Return whether requests to a URL leave this machine without TLS."""
    parts = urlsplit(url)
    try:
        is_local = parts.hostname == "localhost" or ip_address(parts.hostname or "").is_loopback
    except ValueError:
        is_local = False
    return parts.scheme != "https" and not is_local


def fee(text: str) -> int:
    """Return the wei in an amount of a chain's coin, such as `0.05`, `0.05 ETH` or `500000 gwei`."""
    wei = amounts.amount(values.unquoted(text), 18, {"ETH": 18, "ether": 18, **amounts.WEI_UNITS})
    if not wei:
        raise InputError("must be more than 0")
    if wei > _MOST_COINS * COIN:
        raise InputError(f"is more than {_MOST_COINS:,} coins: write it in the chain's coin, or add the unit wei")
    return wei
