"""Words and facts that several summarisers share."""

from collections.abc import Iterable, Mapping
from typing import Any

from django.utils.html import format_html, format_html_join

from console.toolkit.labels import Text, quoted
from console.toolkit.rule_sentences import policy_html
from console.toolkit.summaries import Case
from vertex_input.repeated_rules import RepeatedRules

_WRITTEN_OUT = 20  # among more policies, a large rule that they share is shown only once


def key_text(case: Case, key_id: str | None = None) -> Text:
    """Return the words for a key. By default it is the one whose id is in the statement."""
    name = case.names.get(case.statement["key_id"] if key_id is None else key_id)
    return format_html("the key {}", quoted(name)) if name is not None else "a key that is unknown here"


def policies_text(policies: Iterable[Mapping[str, Any] | None]) -> Text:
    """Return the policies of a statement as sentences."""
    given = [each for each in policies if each is not None]
    repeated = RepeatedRules(given) if len(given) <= _WRITTEN_OUT else None
    return format_html_join("", "{}", ((policy_html(each, repeated),) for each in given)) or "none"
