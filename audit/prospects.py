"""The ledger's warnings about open decisions. `node.apps` registers a function for each kind that has some."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from audit.risks import Risk

Statement = Mapping[str, Any]
Prospects = Callable[[Mapping[str, Statement]], Mapping[str, list[Risk]]]  # both by subject

_BY_KIND: dict[str, Prospects] = {}


def register(kind: str, prospects: Prospects) -> None:
    """Set the function that returns the warnings about decisions of one kind, with a fixed number of queries."""
    _BY_KIND[kind] = prospects


def warnings_about(decisions: Iterable[tuple[str, str, Statement]]) -> dict[tuple[str, str], list[Risk]]:
    """Return warnings by kind and subject. Each decision is given by its kind, subject and statement."""
    asked = defaultdict[str, dict[str, Statement]](dict)
    for kind, subject, statement in decisions:
        if kind in _BY_KIND:
            asked[kind][subject] = statement
    return {(kind, subject): texts for kind in asked for subject, texts in _BY_KIND[kind](asked[kind]).items()}
