"""Summaries of the decisions about the ledger's holdings."""

from collections.abc import Iterator

from django.utils.html import format_html

from audit.models import Holding
from console.toolkit.labels import Fact, Text, quoted
from console.toolkit.parties import party_label, vertex_label
from console.toolkit.summaries import Case, Summary

_REPLACED = ("number", "holdings")
_ONE = {
    "share": "an old share of the key {}",
    "parked": "a parked share of the key {}",
    "backup": "all backups of one share of the key {}",
    "restored": "a restored share of the key {}",
    "export": "the exported private key of {}",
    "import": "the private key that was imported as {}",
}


def destroyed_summary(case: Case) -> Summary:
    """Return the summary of the decision that this vertex's copies are destroyed."""
    wish = format_html("state the destruction of {}", _what(case))
    present = [each for each in case.statement["holdings"] if not each["is_old"] and each["kind"] == "backup"]
    warnings = ["The present share then has no backup."] if present else []
    return Summary(wish, "The signed statement can't be taken back.", warnings, _facts(case), replaces=_REPLACED)


def lost_summary(case: Case) -> Summary:
    """Return the summary of the decision that another vertex's holdings are lost with it."""
    holder = vertex_label(_names(case).get(case.statement["holdings"][0]["party"]))
    wish = format_html("record {} as lost with {}", _what(case), holder)
    final = "No alarm then reminds you of its deletion, which can't be taken back."
    return Summary(wish, final, facts=_facts(case), replaces=_REPLACED)


def _names(case: Case) -> dict[str, str]:
    """Return the parties' names. The ledger has kept those of removed peers."""
    return {**case.names, **{each["party"]: each["holder"] for each in case.statement["holdings"] if each["holder"]}}


def _what(case: Case) -> Text:
    first, number = case.statement["holdings"][0], case.statement["number"]
    return format_html(_ONE[first["kind"]], quoted(first["key"])) if number == 1 else f"{number} old shares or backups"


def _facts(case: Case) -> Iterator[Fact]:
    listed = case.statement["holdings"]
    for each in listed:
        holder, made = party_label(each["party"], _names(case)), f" ({each['count']} were made)" * (each["count"] > 1)
        text = format_html("{} at {}, since {}{}", quoted(each["key"]), holder, each["since"], made)
        yield str(Holding.Kind(each["kind"]).label), text
    if more := case.statement["number"] - len(listed):
        yield "further", f"{more} more, which the page Old shares lists"
