"""The main facts of a decision in words, for headings and lists.

A summary is computed from a decision's statement when a page is shown. It is no part of the statement or of its hash.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from django.utils.safestring import SafeString


@dataclass(frozen=True, slots=True)
class Summary:
    """One sentence (`heading`), the `warnings` that must be read with it, and `facts` as pairs of label and value.

    These facts replace the entry `replaces` of the statement.
    """

    heading: SafeString
    warnings: list[SafeString | str]
    facts: list[tuple[str, SafeString | str]]
    replaces: str


Summariser = Callable[[Mapping[str, Any]], Summary | None]
_SUMMARISERS: list[Summariser] = []


def register(summariser: Summariser) -> None:
    """Add a function that returns the summary of a statement, or None for statements that it doesn't know."""
    _SUMMARISERS.append(summariser)


def summary_of(statement: Mapping[str, Any]) -> Summary | None:
    """Return the summary of a statement, or None if it has none."""
    return next((summary for summariser in _SUMMARISERS if (summary := summariser(statement)) is not None), None)
