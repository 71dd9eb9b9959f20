"""The words for what a plan changes about signing: who gets signatures afterwards, and how much in that day."""

from collections.abc import Iterator, Mapping
from typing import Any

from django.conf import settings
from django.utils.html import format_html

from console.toolkit.wording.day_totals import totals_of_move
from console.toolkit.wording.labels import Fact, Text
from console.toolkit.wording.plans import listed

Statement = Mapping[str, Any]
_WARNINGS = {
    "new_without_this_vertex": "Afterwards {} can get signatures without this vertex. That is new.",
    "new_callers": "Afterwards {} can get signatures together with this vertex. That is new.",
    "sign_for_all": "No statement about callers has come from {}. An older release signs for all parties by default.",
    "sign_for_none": "With default terms, no peer gets a signature from {}. The operators there must choose callers.",
}


def outlook_warnings(statement: Statement) -> Iterator[Text]:
    """Yield the warnings about vertices that gain signatures with a key, and about those that give or get none."""
    plan = statement["plan"]
    outlook = plan.get("outlook", {})
    gaining = outlook.get("new_callers") or statement.get("terms", {}).get("new_callers", ())
    named = outlook | {"new_callers": [x for x in gaining if x not in outlook.get("new_without_this_vertex", ())]}
    for entry, text in _WARNINGS.items():
        if names := [name for name in named.get(entry, ()) if name != settings.VERTEX_NAME]:
            yield format_html(text, listed(names))
    if plan["initiator"] in outlook.get("without_quorum", ()):
        yield format_html("With default terms, too few vertices will sign for {}.", listed([plan["initiator"]]))


def outlook_facts(statement: Statement) -> Iterator[Fact]:
    """Yield the proposed callers, the expected ones, and the total for the day of a move."""
    plan, terms = statement["plan"], statement.get("terms", {})
    if "proposed_callers" in plan:
        yield "callers that the request proposes", listed(plan["proposed_callers"]) or "none"
    if "day" not in (outlook := plan.get("outlook", {})):
        return
    gaining = listed(outlook["new_without_this_vertex"]) or "nobody"
    basis = "by the vertices' statements and with default terms"
    yield "newly gets signatures without this vertex", format_html("{}, {}", gaining, basis)
    new = {*plan["staying"], *plan["joining"]}
    if "without_quorum" in outlook:
        able = listed(sorted(new - {*outlook["without_quorum"]})) or "nobody"
        yield "gets signatures afterwards" + ", with every key" * (len(plan["keys"]) > 1), able
    applying = statement["policies"] if terms.get("take_rules", True) else []
    policies = [*applying, terms.get("policy"), terms.get("default_policy")]
    day, afterwards = outlook["day"], (len(new), plan["new_threshold"])
    yield from totals_of_move(policies, that_day=(day["holders"], day["threshold"]), afterwards=afterwards)
