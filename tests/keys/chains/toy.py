"""A toy chain: its family with its reader, its words for the console, and its entries in the tables."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import pytest

from console.chains.hints import Hints
from console.chains.table import HINTS
from console.toolkit.wording.labels import Fact
from keys.address_book.book import Book
from keys.address_book.wording import Wording
from keys.chains.allowed import Allowed
from keys.chains.family import ExtendedPublicKey, Family, Request, message_of
from keys.chains.rule_sets import RuleSet
from keys.chains.table import FAMILIES
from mpc.derive import child
from transactions import addresses
from transactions.chains import CHAINS, Chain
from transactions.effects import Effect, Reading, Unreadable


class Toy(Family):
    """A family whose messages are a recipient, an amount and a fee. It keeps every default."""

    name, title, unit, schemes = "toy", "Toyland", "marbles", ("ecdsa",)

    def recognises(self, scheme: str, request: Request) -> bool:
        return scheme in self.schemes and request.get("hash_algo") == "sha256"

    def read(self, key: ExtendedPublicKey, request: Request) -> Reading:
        if not (found := re.fullmatch(rb"(toy:\w+) (\d+) (\d+)", message_of(request))):
            raise Unreadable("this is no payment of Toyland")
        paid = Effect(kind="transfer", chain="toy", to=found[1].decode(), amount=int(found[2]))
        fee = Effect(kind="fee", chain="toy", amount=int(found[3]))
        return Reading(form="transaction", chain="toy", effects=(paid, fee))

    def address(self, key: ExtendedPublicKey, path: Sequence[int]) -> str:
        return f"toy:{child(bytes(key.public_key or b''), bytes(key.chain_code or b''), tuple(path))[0].hex()}"

    def recipient_mistakes(self, address: str) -> Iterator[str]:
        yield from ()

    def mistakes(self, allowed: Allowed) -> Iterator[str]:
        yield from ()

    def conflicts(self, rules: RuleSet) -> Iterator[str]:
        yield from ()


class ToyHints(Hints):
    name, small_units, usual_fee, fee_hint = "toy", {"marbles": 0}, "0.1", "The whole fee."

    def other_sentences(self, parameters: Mapping[str, Any], book: Book) -> Iterator[str]:
        yield "Toyland has only payments."

    def texts(self, allowed: str) -> str:
        return "none"

    def message_facts(self, statement: Mapping[str, Any], wording: Wording) -> Iterator[Fact]:
        yield from ()


def install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(CHAINS, "toy", Chain("Toyland", "TOY", decimals=2, unit="marbles"))
    monkeypatch.setitem(addresses.READERS, "toy", str)
    monkeypatch.setitem(addresses.FORMS, re.compile(r"toy:\w+"), ("toy",))
    monkeypatch.setitem(FAMILIES, "toy", Toy())
    monkeypatch.setitem(HINTS, "toy", ToyHints())
