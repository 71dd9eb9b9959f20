"""Form fields for the assets, addresses and rare permissions of the rule `transfers`."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from django import forms
from django.core.exceptions import ValidationError

from console.toolkit.assets import Asset
from console.toolkit.typed_fields import Lines, whole_number
from keys.models import NamedAddress
from keys.policies.fields import read_address
from keys.policies.transfers.parameters import MAX_DECIMALS
from transactions.chains import CHAINS, chain_name

MAX_ASSETS = 50  # their fields must fit into the 1,000 that Django accepts in a form
_MAX_CHAIN = 2**63 - 1
_TYPED_DATA = re.compile(r"(?P<type>[^\s=]+)(?: +chain=(?P<chain>\S+))?(?: +contract=(?P<contract>\S+))?")


def address(text: str) -> str:
    """Return an address with its checksum. Raise ValidationError if the text is no address."""
    try:
        return read_address(text)
    except ValueError as error:
        raise ValidationError(f"“{text[:100]}”: {error}") from error


def is_like_address(text: str) -> bool:
    """Return whether a text is meant as an address, and so must never be looked up as a name."""
    return re.match(r"0x|[0-9a-f]{30}", text, re.IGNORECASE) is not None


def chain_id(text: str) -> int:
    """Return the id of a chain. Raise ValidationError if the text is none."""
    if not 1 <= (chain := whole_number(text)) <= _MAX_CHAIN:
        raise ValidationError(f"No chain has the id {chain}.")
    return chain


def decimals(text: str) -> int:
    """Return a token's decimals. Raise ValidationError if no token can have so many."""
    if (number := whole_number(text)) > MAX_DECIMALS:
        raise ValidationError(f"A token has at most {MAX_DECIMALS} decimals. Most have 6 or 18.")
    return number


def key_of(stored: Mapping[str, Any]) -> str:
    """Return the text for an asset in a form. It has the address, so a change of the address book can't redirect it."""
    return "{chain}_{contract}_{decimals}".format_map(stored) if stored.get("contract") else str(stored["chain"])


def stored_of(key: str) -> dict[str, Any]:
    """Return chain, contract and decimals for a result of `key_of`. Raise ValidationError for any other text."""
    chain, *token = key.split("_", 2)
    if len(token) == 1:
        raise ValidationError("This is no asset. Choose one of the list.")
    return {"chain": chain_id(chain)} | (
        {"contract": address(token[0]), "decimals": decimals(token[1])} if token else {}
    )


def offered_assets(tokens: Iterable[NamedAddress]) -> list[Any]:
    """Return the choices of a list: for each chain its coin, and its tokens of the address book."""
    of_chain = {chain: [Asset.coin(chain)] for chain in CHAINS}
    for token in tokens:
        if token.chain.isdecimal() and token.decimals is not None:
            asset = Asset(int(token.chain), token.address, token.decimals, token.name)
            of_chain.setdefault(asset.chain, [Asset.coin(asset.chain)]).append(asset)
    groups = [
        (chain_name(chain), [(key_of(vars(each)), each.title) for each in listed]) for chain, listed in of_chain.items()
    ]
    return [("", "Choose an asset"), *groups]


class Carried(forms.Field):
    """Hidden values that a form carries from one step to the next."""

    widget = forms.MultipleHiddenInput


class Calls(Lines):
    """Calls of contracts, each as a chain's id, an address and a selector."""

    def clean(self, value: Any) -> list[Any]:
        return [self._call(line) for line in super().clean(value)]

    @staticmethod
    def _call(line: str) -> dict[str, Any]:
        if len(parts := line.split()) != 3:
            raise ValidationError(f"“{line[:100]}”: Write a chain's id, an address and a selector.")
        return {"chain": chain_id(parts[0]), "contract": address(parts[1]), "selector": parts[2]}


class TypedData(Lines):
    """Types of typed data, each with the parts that its domain has. The name is last, because it can have spaces."""

    def clean(self, value: Any) -> list[Any]:
        return [self._type(line) for line in super().clean(value)]

    @staticmethod
    def _type(line: str) -> dict[str, Any]:
        before, named, domain = line.partition(" domain=")
        if (found := _TYPED_DATA.fullmatch(before.strip())) is None or re.search(" (chain|contract)=", domain):
            raise ValidationError(f"“{line[:100]}”: Write the type, then chain=, contract= and domain=, in this order.")
        allowed: dict[str, Any] = {"type": found["type"]}
        if found["chain"]:
            allowed["chain"] = chain_id(found["chain"])
        if found["contract"]:
            allowed["contract"] = address(found["contract"])
        return allowed | ({"domain": domain} if named else {})
