"""The warnings of the ledger and of wallets about open decisions. `node.apps` registers their functions."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from audit.risks import Risk

Statement = Mapping[str, Any]
Prospects = Callable[[Mapping[str, Statement]], Mapping[str, list[Risk]]]  # both by subject

_BY_KIND = defaultdict[str, list[Prospects]](list)


def register(kind: str, prospects: Prospects) -> None:
    """Add a function that returns the warnings about decisions of one kind, with a fixed number of queries."""
    _BY_KIND[kind].append(prospects)


def warnings_about(decisions: Iterable[tuple[str, str, Statement]]) -> dict[tuple[str, str], list[Risk]]:
    """Return warnings by kind and subject. Each decision is given by its kind, subject and statement."""
    asked = defaultdict[str, dict[str, Statement]](dict)
    for kind, subject, statement in decisions:
        if kind in _BY_KIND:
            asked[kind][subject] = statement
    found: dict[tuple[str, str], list[Risk]] = {}
    for kind, statements in asked.items():
        for prospects in _BY_KIND[kind]:
            for subject, risks in prospects(statements).items():
                found.setdefault((kind, subject), []).extend(risks)
    return found
