"""Kinds of the settings for chains. No error repeats a part of a node's URL, because that can contain a key."""

import re
from fractions import Fraction
from ipaddress import ip_address
from urllib.parse import urlsplit

import httpx

from vertex_input import addresses, values
from vertex_input.errors import InputError

COIN = 10**18  # wei
_MOST_COINS = 1_000_000
_WEI = {"": COIN, "eth": COIN, "ether": COIN, "gwei": 10**9, "wei": 1}
_ENTRY = re.compile(r"([1-9][0-9]{0,18}|0[xX][0-9a-fA-F]{1,16})=(.+)")
_FEE = re.compile(r"\+?([0-9](?:_?[0-9]){0,29}(?:\.[0-9]{1,30})?|\.[0-9]{1,30}) *([A-Za-z]*)")


def nodes_by_chain(text: str) -> dict[int, str]:
    """Return the URLs in a list such as `1=https://host/key, 8453=https://user:password@host`."""
    nodes: dict[int, str] = {}
    for number, entry in enumerate(values.items(re.sub(r"(?<=\w)[ \t]*=[ \t]*(?=['\"]?\w+://)", "=", text)), 1):
        found = _ENTRY.fullmatch(entry)
        if not found or not 0 < (chain := int(found[1], 0)) < 2**63 or re.search(r"[;|]\w+=\w+://", entry):
            raise InputError(
                f"must have the form 1=https://…, 8453=https://… with the chains' ids, but entry {number} has not"
            )
        url = _node_url(values.unquoted(found[2]), number)
        if nodes.setdefault(chain, url) != url:
            raise InputError(f"has a second node for chain {chain} in entry {number}: keep one")
    return nodes


def _node_url(text: str, number: int) -> str:
    base, mark, query = text.partition("?")
    try:
        # A slash in a password would turn the user's name into the host.
        if text.isascii() and not re.search(r"""[#"\\<>{}]|'$""", text) and "@" not in urlsplit(base).path:
            url = addresses.http_url(base) + mark + query
            httpx.URL(url)
            return url
    except (InputError, ValueError, httpx.InvalidURL):
        pass
    raise InputError(
        f"needs a URL such as https://host/path in entry {number}. "
        "In a password or a key, write / ? # @ , as %2F %3F %23 %40 %2C"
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
    found = _FEE.fullmatch(values.unquoted(text))
    if not found or found[2].lower() not in _WEI:
        raise InputError("must be an amount of the chain's coin with a decimal point and no comma, such as 0.05")
    if re.fullmatch(r"[1-9][0-9]{0,2}\.[0-9]{3}", found[1]):
        raise InputError("has a point that could separate thousands or decimals: remove it, or add a fourth decimal")
    wei = Fraction(found[1].replace("_", "")) * _WEI[found[2].lower()]
    if wei.denominator != 1 or not wei:
        raise InputError("must be a whole number of wei, and more than 0")
    if wei > _MOST_COINS * COIN:
        raise InputError(f"is more than {_MOST_COINS:,} coins: write it in the chain's coin, or add the unit wei")
    return int(wei)
