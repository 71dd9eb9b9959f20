"""The answer to the question: what could still sign, besides a key's present shares? This needs no Django.

Ledger, pages, metrics, report and verifier all take it from here.
"""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Generic, Literal, Protocol, TypeVar

from audit.declarations import WHOLE_KEY


class Held(Protocol):
    """A party's share, or its copies of one kind: a row of the ledger, or a finding in a proof.

    `is_old` is true if it should be destroyed by now. It is false for a copy of a present share, and for a new share
    whose reshare can still complete in time.
    """

    # mypy doesn't resolve a model's fields when it checks the bound of `H`, so these can't have their real types.
    @property
    def party(self) -> Any: ...
    @property
    def gid(self) -> Any: ...
    @property
    def kind(self) -> Any: ...
    @property
    def threshold(self) -> Any: ...
    @property
    def is_old(self) -> Any: ...


H = TypeVar("H", bound=Held)


def as_listed(holdings: Iterable[H]) -> list[list[H]]:
    """Return the holdings of each entry of a list for people, in their order.

    Each entry has one holding, except for an import. A generation stems from at most one import, so that is one copy.
    If its importer is unknown, it has a holding for each party that may have it, and it counts while any of these does.
    """
    entries = defaultdict[bytes | int, list[H]](list)
    for number, holding in enumerate(holdings):
        entries[bytes(holding.gid) if holding.kind == "import" else number].append(holding)
    return list(entries.values())


@dataclass(frozen=True)
class Remains(Generic[H]):
    """The holdings of one generation that still count. Shares of different generations can't be combined."""

    holdings: list[H]

    @property
    def gid(self) -> str:
        return bytes(self.holdings[0].gid).hex()

    @property
    def state(self) -> Literal["old", "present", "parked", "waiting"]:
        """A generation that is not in use is `waiting` while its reshare runs, and else `parked`."""
        is_old = any(holding.is_old for holding in self.holdings)
        if self.holdings[0].kind == "parked":
            return "parked" if is_old else "waiting"
        return "old" if is_old else "present"

    @property
    def threshold(self) -> int:
        return min(int(holding.threshold) for holding in self.holdings)

    @property
    def parties(self) -> int:
        """The number of distinct parties whose share exists or has a copy."""
        return len({bytes(holding.party) for holding in self.holdings if holding.kind not in WHOLE_KEY})

    @property
    def is_quorum(self) -> bool:
        return self.parties >= self.threshold

    @property
    def is_old_quorum(self) -> bool:
        """True if these holdings could sign although they should be destroyed. That raises an alarm."""
        return self.is_quorum and self.state in ("old", "parked")


@dataclass(frozen=True)
class Exposure(Generic[H]):
    """All that remains of one key."""

    generations: list[Remains[H]]

    @classmethod
    def of(cls, holdings: Iterable[H]) -> "Exposure[H]":
        """Group the holdings that still count by generation. Keep their order."""
        grouped = defaultdict[bytes, list[H]](list)
        for holding in holdings:
            grouped[bytes(holding.gid)].append(holding)
        return cls([Remains(group) for group in grouped.values()])

    @property
    def holdings(self) -> list[H]:
        return [holding for generation in self.generations for holding in generation.holdings]

    @property
    def has_old_quorum(self) -> bool:
        return any(generation.is_old_quorum for generation in self.generations)

    @property
    def has_whole_key(self) -> bool:
        return any(holding.kind in WHOLE_KEY for holding in self.holdings)

    @property
    def could_sign(self) -> bool:
        """True if these holdings alone give the private key. Enough new shares or present backups do so too."""
        return self.has_whole_key or any(generation.is_quorum for generation in self.generations)


def quorums_in_copies(erased: Iterable[H], standing: Iterable[H]) -> list[Remains[H]]:
    """Return the `erased` shares of each generation that could sign if copies of their keystores still had them.

    They need no quorum of their own, because they can be combined with the `standing` holdings.
    """
    erased = list(erased)
    quorums = {each.gid for each in Exposure.of([*erased, *standing]).generations if each.is_quorum}
    return [generation for generation in Exposure.of(erased).generations if generation.gid in quorums]
