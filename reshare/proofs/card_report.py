"""The parts of a report that are about cards: whose they are, which match, and which the reader still needs."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Literal

from reshare.proofs.evidence import Evidence
from reshare.proofs.key_report import KeyReport
from reshare.proofs.words import Block, Cards, Section, claimed, when

Source = Literal["reader", "writer"]  # of the cards
_SHOWN = 10  # parties or cards that warnings name
_BOUND = (
    "Each vertex below has signed for its parties, and they have signed for it. Verify the digits with each company."
)
_VERIFY = "should get each card directly from its company and run: vertex verify_moves proof.jsonl --cards cards.txt"
_FORMER = "run `vertex-client peers former-cards`, or open that peer's page in their console"


def distinct(cards: Cards, evidence: Evidence) -> Cards:
    """Add digits to the names that several cards have, because each vertex chooses its own name.

    Cards keep their common name if one party has signed for them all, as a restored party does.
    """
    namesakes = defaultdict(set)
    for digits, name in cards.items():
        namesakes[name].add(digits)
    bound = [vertices for key in evidence.keys.values() for vertices in key.vertices().values()]
    clear = {name for name, same in namesakes.items() if len(same) == 1 or any(same <= vertices for vertices in bound)}
    return {digits: name if name in clear else f"{name} ({digits})" for digits, name in cards.items()}


class CardReport:
    """The findings about the cards, in words. `refusal` is a verdict if the reader's cards don't name all parties."""

    def __init__(self, evidence: Evidence, keys: Sequence[KeyReport], cards: Cards, source: Source) -> None:
        self._keys, self._cards = keys, cards
        self._former = {card.digits: (card, start.vertex) for start in evidence.starts for card in start.former_cards}
        self._missing: dict[str, str] = {}  # the claimed names, by digits
        unproven, self._unbound = set[str](), set[str]()
        for key in keys:
            vertices = key.key.vertices()
            for party in key.unproven():
                unproven.add(name := key.names.of(party))
                self._missing |= dict.fromkeys(vertices[party] - cards.keys(), name)
                self._unbound.update(() if vertices[party] else [name])
        self.unproven = sorted(unproven)
        self.origin = _origin(cards, source)
        self.refusal = self._refusal() if (unproven or not cards) and source == "reader" else ""

    def _refusal(self) -> str:
        if not self._cards:
            return "NOT verified: you gave no cards"
        if self._unbound or not self._missing.keys() <= self._former.keys():
            return "NOT verified: some parties match none of your cards"
        needed = [f"{claimed(self._former[digits][0].name)} ({digits})" for digits in sorted(self._missing)]
        return f"NOT verified: you also need the old card of {_listed(needed)}"

    def warnings(self) -> Iterator[str]:
        """Yield the parties that no card names. If there are cards, also yield each cause and what to do."""
        if self.unproven:
            yield f"No card proves which company is behind {_listed(self.unproven)}."
        if self._cards:
            yield from map(self._advice, sorted(self._missing)[:_SHOWN])
            if self._unbound:
                yield f"No vertex has signed for {_listed(sorted(self._unbound))}, so no card can match."

    def _advice(self, digits: str) -> str:
        if digits not in self._former:
            return (
                f"The card of {self._missing[digits]} with the digits {digits} is missing. Get it from that company. "
                f"If that vertex no longer exists, ask another company's operators to {_FORMER}. If no other company "
                "recognises these digits, the party may be fabricated."
            )
        card, writer = self._former[digits]
        fate = f"replaced by {card.replaced_by}" if card.replaced_by else "removed"
        return (
            f"The old card of {claimed(card.name)} with the digits {digits} is missing. The file claims that it was "
            f"{claimed(f'{fate} on {when(card.time)}')}. Don't get it from {claimed(writer)}, which could have "
            f"fabricated it. Ask another company's operators to {_FORMER}."
        )

    def sections(self) -> Iterator[Section]:
        """Yield the table of the vertices that have signed outcomes, if there are any."""
        names = defaultdict(set)
        for key in self._keys:
            for party, vertices in key.key.vertices().items():
                for digits in vertices:
                    names[digits].add(self._cards.get(digits) or key.names.of(party))
        if rows := [(", ".join(sorted(found)[:3]), digits, self._match(digits)) for digits, found in names.items()]:
            table = Block("", (), ("Vertex", "Digits", "Card"), sorted(rows))
            yield Section("What signatures prove: the vertices", [_BOUND, self.origin], [table])

    def _match(self, digits: str) -> str:
        match = "matches" if digits in self._cards else "NONE"
        if digits not in self._former:
            return match
        card, _ = self._former[digits]
        fate = "replaced" if card.replaced_by else "removed"
        return f"{match} {claimed(f'old card, {fate} {when(card.time)}')}"


def _origin(cards: Cards, source: Source) -> str:
    if source == "writer":
        return f"Cards: the audited vertex's own copies, which don't prove any company's identity. An auditor {_VERIFY}"
    if not cards:
        return f"Cards: none provided, so anyone could have fabricated the parties. An auditor {_VERIFY}"
    return "Cards: those passed to `vertex verify_moves --cards`. Each card must come directly from a company."


def _listed(names: Sequence[str]) -> str:
    more = f" and {len(names) - _SHOWN} more" if len(names) > _SHOWN else ""
    return ", ".join(names[:_SHOWN]) + more
