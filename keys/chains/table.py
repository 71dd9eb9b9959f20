"""The table of the families of chains. A chain or a scheme that no family names is an error."""

from collections.abc import Sequence

from keys.chains.allowed import Allowed
from keys.chains.bitcoin import Bitcoin
from keys.chains.ethereum import Ethereum
from keys.chains.family import ExtendedPublicKey, Family, Request
from keys.chains.solana import Solana
from transactions.addresses import family_of_address
from transactions.effects import ChainId, Reading, Unreadable

FAMILIES: dict[str, Family] = {family.name: family for family in (Ethereum(), Bitcoin(), Solana())}


def family_of(chain: ChainId | None) -> Family:
    """Return a chain's family. Raise Unreadable if it has none."""
    for family in FAMILIES.values():
        if family.has(chain):
            return family
    raise Unreadable(f"this vertex doesn't know the chain {chain}")


def family_at(address: str) -> Family:
    """Return the family of a valid address. Raise Unreadable for any other text."""
    return FAMILIES[family_of_address(address)]


def family_for(scheme: str, request: Request) -> Family:
    """Return the only family as whose message a signing request can be read.

    If none recognises the request, return the scheme's first family, whose reader then names what the request lacks.
    Raise Unreadable if the scheme has no family, or if several recognise the request.
    """
    found = [family for family in FAMILIES.values() if family.recognises(scheme, request)] or families_of(scheme)[:1]
    if not found:
        raise Unreadable(f"this vertex can't read the messages of {scheme} keys")
    if len(found) > 1:
        raise Unreadable(f"the message could be for {' or '.join(family.title for family in found)}")
    return found[0]


def is_recognised(scheme: str, request: Request) -> bool:
    """Return whether a signing request has the form of a family's messages."""
    return any(family.recognises(scheme, request) for family in FAMILIES.values())


def read_request(key: ExtendedPublicKey, request: Request) -> Reading:
    """Return what this key's signature of a request can cause. Raise Unreadable with the reason if that is unknown."""
    return family_for(key.scheme, request).read(key, request)


def families_of(scheme: str) -> list[Family]:
    """Return the families for which the keys of a scheme sign."""
    return [family for family in FAMILIES.values() if scheme in family.schemes]


def families_in(allowed: Allowed) -> list[Family]:
    """Return the families whose messages can pass a rule `transfers`."""
    return [family for family in FAMILIES.values() if family.is_listed(allowed)]


def named_chains() -> list[str]:
    """Return the chains that have a name in place of a number."""
    return [name for name, family in FAMILIES.items() if family.has(name)]


def account_address(key: ExtendedPublicKey, path: Sequence[int]) -> str:
    """Return the address that signs messages at a path, in the first family in which the key has one, or empty text."""
    return next(filter(None, (family.account(key, path) for family in FAMILIES.values())), "")
