"""Words and facts that several summarisers share."""

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from django.utils.html import format_html, format_html_join
from vertex_input.repeated_rules import RepeatedRules

from console.toolkit.wording.labels import Text, quoted
from console.toolkit.wording.rule_kinds import Listing
from console.toolkit.wording.rules import book_for, is_ordinary, limits_every_payment, policy_html, sentences_html
from console.toolkit.wording.summaries import Case

_WRITTEN_OUT = 20  # among more policies, a large rule that they share is shown only once


def key_text(case: Case, key_id: str | None = None) -> Text:
    """Return the words for a key. By default it is the one whose id is in the statement."""
    name = case.names.get(case.statement["key_id"] if key_id is None else key_id)
    return format_html("the key {}", quoted(name)) if name is not None else "a key that is unknown here"


def policies_text(policies: Iterable[Mapping[str, Any] | None]) -> Text:
    """Return the policies of a statement as sentences."""
    given = [policy for policy in policies if policy is not None]
    repeated = RepeatedRules(given) if len(given) <= _WRITTEN_OUT else None
    book = book_for(given)
    return format_html_join("", "{}", ((policy_html(policy, repeated, book=book),) for policy in given)) or "none"


def merged_policies_text(policies: Iterable[Mapping[str, Any]]) -> Text:
    """Return policies as sentences. Those that differ only in names are written once, so that a difference shows."""
    given = list(policies)
    repeated = RepeatedRules(given)
    alike: dict[str, list[Mapping[str, Any]]] = {}
    for policy in given:
        brief = repeated.brief(policy) if all(map(repeated.knows, policy["rules"])) else policy
        rules = sorted(json.dumps({**rule, "name": ""}, sort_keys=True) for rule in brief["rules"])
        alike.setdefault(json.dumps({**brief, "name": "", "rules": rules}, sort_keys=True), []).append(policy)
    known = repeated if len(alike) <= _WRITTEN_OUT else None
    book = book_for(given)
    parts = ((policy_html(first, known, book=book), _others_text(others)) for first, *others in alike.values())
    return format_html_join("", "{}{}", parts)


def _others_text(policies: list[Mapping[str, Any]]) -> Text:
    lead = f"The same rules are in {len(policies)} more {'policy' if len(policies) == 1 else 'policies'}:"
    return sentences_html([Listing(lead, [str(policy["name"]) for policy in policies])] if policies else [])


def may_fold(policies: Sequence[Mapping[str, Any]], *, are_passed_on: bool = False) -> bool:
    """Return whether a page may fold these unchanged policies away. Missing or unusual rules stay in sight.

    So do those that other companies pass on, unless the daily limits on the page bound all that they allow.
    """
    repeated = RepeatedRules(policies)
    if not policies or not all(is_ordinary(policy, repeated) for policy in policies):
        return False
    return not are_passed_on or all(limits_every_payment(policy, repeated) for policy in policies)
