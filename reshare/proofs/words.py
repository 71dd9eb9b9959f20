"""The parts of a report, and its words for names, times and decisions."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from mpc.identity import encode_keygen_id
from reshare.proofs.evidence import KeyEvidence
from reshare.proofs.outcomes import DecisionRecord, PublicDecision

Cards = Mapping[str, str]  # the names on the reader's cards, by their digits
_ABOUT = {"move": "the reshare", "deletion": "the deletion", "request": "a request to reshare these shares"}
_MAX_CLAIM = 400  # characters


@dataclass(frozen=True)
class Block:
    """A heading, sentences and a table. The first cell of a row names the row."""

    title: str
    sentences: Sequence[str] = ()
    columns: Sequence[str] = ()
    rows: Sequence[Sequence[str]] = ()


@dataclass(frozen=True)
class Section:
    """A part of a report."""

    title: str
    sentences: Sequence[str]
    blocks: Sequence[Block]


class ReportNames:
    """The names of a key's parties. A name without brackets is on a card, whose vertex and party signed each other."""

    def __init__(self, key: KeyEvidence, cards: Cards) -> None:
        self._claimed, self._vertices, self._cards = key.names, key.vertices(), cards

    def is_proven(self, party: bytes) -> bool:
        """Return whether cards name all vertices of this party, and there is one."""
        return bool(self._vertices.get(party)) and self._vertices[party] <= self._cards.keys()

    def of(self, party: bytes) -> str:
        """Return the name of a party's vertex."""
        if self.is_proven(party):
            return " and ".join(sorted({self._cards[vertex] for vertex in self._vertices[party]}))
        return claimed(self._claimed.get(party) or f"party {encode_keygen_id(party)[:12]}")

    def listed(self, parties: Iterable[bytes]) -> str:
        """Return the names of several parties."""
        return ", ".join(map(self.of, self.in_order(parties))) or "nobody"

    def in_order(self, parties: Iterable[bytes]) -> list[bytes]:
        """Return the parties in the order of their names."""
        return sorted(parties, key=lambda party: self.of(party).lstrip("["))


def claimed(text: str) -> str:
    """Return unsigned text in brackets, which the text itself can't close."""
    return f"[{text[:_MAX_CLAIM].replace('[', '(').replace(']', ')')}]"


def when(time: datetime | None) -> str:
    """Return a time in UTC."""
    with suppress(OverflowError):
        if time is not None:
            return f"{time.astimezone(UTC):%Y-%m-%d %H:%M:%S}"
    return "at an unknown time"


def short(identifier: bytes) -> str:
    """Return the beginning of a `rid` or `gid`."""
    return identifier.hex()[:12]


def decision_text(decided: PublicDecision, record: DecisionRecord | None) -> str:
    """Return a decision in words. It names the operators if the proof discloses them."""
    people = [actor.removeprefix("operator:") for actor in record.actors] if record and "operator" in decided.by else []
    by = f"{decided.by} ({' and '.join(people)})" if people else decided.by
    time = when(record.time if record else datetime.fromtimestamp(decided.time, UTC))
    agreed = "confirmed" if decided.about == "deletion" else "approved"
    return f"{by} {agreed if decided.approved else 'rejected'} {_ABOUT[decided.about]}, {time}"


def survival_text(condition: str, *, by_shares: int, in_all: int) -> str:
    """Return how many further losses of vertices a key survives, given the fields of its `Survival`."""
    if condition == "lost":
        return (
            "Too few current shares and backups remain, so the key is lost unless a share is found, or an incomplete "
            "reshare has left enough new shares."
        )
    if condition == "needs_recovery":
        return "The key can't sign until a share is found, or is recovered from backups or a kit."
    text = f"The key survives {in_all or 'no'} further loss{'es' if in_all > 1 else ''}"
    if in_all > by_shares:
        text += f" with backups or a kit, and {by_shares or 'none'} with shares alone"
    return f"{text}. Too few holders are left to reshare it." if condition == "signs_only" else f"{text}."
