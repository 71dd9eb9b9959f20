"""Summaries of the decisions about the ledger's holdings."""

from collections.abc import Iterator, Mapping
from typing import Any

from django.utils.html import format_html

from audit.models import Holding
from audit.risks import caution
from console.toolkit.wording.labels import Fact, Text, counted, quoted, whole
from console.toolkit.wording.parties import party_label, vertex_label
from console.toolkit.wording.summaries import Case, Summary

_REPLACED = ("number", "holdings")
_ONE = {
    "share": "an old share of the key {}",
    "parked": "an unused share of the key {}",
    "backup": "all backups of one share of the key {}",
    "automatic": "the automatic backup of one share of the key {}",
    "restored": "a restored share of the key {}",
    "export": "the exported private key of {}",
    "import": "the private key that was imported as {}",
}


def destroyed_summary(case: Case) -> Summary:
    """Return the summary of the decision that this vertex's copies are destroyed."""
    wish = format_html("declare the destruction of {}", _what(case))
    present = [
        holding for holding in case.statement["holdings"] if not holding["is_old"] and holding["kind"] == "backup"
    ]
    warnings = [caution("The current share then has no backup.", "Make a new one if you need it.")] if present else []
    return Summary(
        wish, "The signed statement can't be withdrawn.", warnings, _facts(case), _ids(case), replaces=_REPLACED
    )


def delete_files_summary(case: Case) -> Summary:
    """Return the summary of the order to delete automatic backups."""
    wish = format_html("delete {}", _what(case))
    warning = caution("These files may be the only way to recover a key.", "Check what each key survives without them.")
    return Summary(wish, "A deleted file can't be made again.", [warning], _facts(case), _ids(case), replaces=_REPLACED)


def uncopied_summary(case: Case) -> Summary:
    """Return the summary of the decision that no earlier copy of the keystore exists."""
    wish = f"declare that no copy of this vertex's keystore from before {case.statement['before']} exists"
    facts = [("covers", f"{counted(case.statement['erased_shares'], 'erased share')}, of any key")]
    return Summary(wish, "The signed statement can't be withdrawn.", facts=facts, replaces=("before", "erased_shares"))


def lost_summary(case: Case) -> Summary:
    """Return the summary of the decision that another vertex's holdings are lost with it."""
    wish = format_html("record {} as lost with {}", _what(case), _holder(case))
    final = "You will get no more alarms about deletions there unless two operators record it as found."
    is_restored = any(holding["kind"] == "restored" for holding in case.statement["holdings"])
    text = "This includes a share that a new vertex has restored from a backup."
    warnings = [caution(text, "Check that the new vertex is gone too.")] if is_restored else []
    return Summary(wish, final, warnings, _facts(case), _ids(case), replaces=_REPLACED)


def found_summary(case: Case) -> Summary:
    """Return the summary of the decision that holdings are not lost after all."""
    wish = format_html("record {} at {} as found", _what(case), _holder(case))
    final = "Its current shares and backups will count as available again."
    return Summary(wish, final, facts=_facts(case), ids=_ids(case), replaces=_REPLACED)


def stolen_summary(case: Case) -> Summary:
    """Return the summary of the decision that a thief has shares."""
    wish = format_html("record {} at {} as stolen", _what(case), _holder(case))
    final = "This can't be taken back, and no erasure ends it."
    return Summary(wish, final, facts=_facts(case), ids=_ids(case), replaces=_REPLACED)


def refused_summary(case: Case) -> Summary:
    """Return the summary of the decision that a holder refuses to erase."""
    wish = format_html("record that {} refuses to erase {}", _holder(case), _what(case))
    final = "You will get no more alarms about these erasures, unless enough old shares remain to sign."
    return Summary(wish, final, facts=_facts(case), ids=_ids(case), replaces=_REPLACED)


def _holder(case: Case) -> Text:
    return vertex_label(_names(case).get(case.statement["holdings"][0]["party"]))


def _names(case: Case) -> dict[str, str]:
    """Return the parties' names. The ledger has kept those of removed peers."""
    return {
        **case.names,
        **{holding["party"]: holding["holder"] for holding in case.statement["holdings"] if holding["holder"]},
    }


def _what(case: Case) -> Text:
    first, number = case.statement["holdings"][0], case.statement["number"]
    if number > 1:
        is_old = all(holding["is_old"] for holding in case.statement["holdings"])
        return f"{number} old shares or backups" if is_old else f"{number} shares or copies"
    text = "the current share of the key {}" if _is_present_share(first) else _ONE[first["kind"]]
    return format_html(text, quoted(first["key"]))


def _is_present_share(holding: Mapping[str, Any]) -> bool:
    return holding["kind"] == "share" and not holding["is_old"] and not holding.get("key_absent")


def _facts(case: Case) -> Iterator[Fact]:
    listed = case.statement["holdings"]
    for holding in listed:
        holder = party_label(holding["party"], _names(case))
        made = f" ({holding['count']} were made)" if holding["count"] > 1 else ""
        text = format_html("{} at {}, since {}{}", quoted(holding["key"]), holder, holding["since"], made)
        yield Holding(kind=holding["kind"], is_old=holding["is_old"], key_absent="key_absent" in holding).label, text
    if more := case.statement["number"] - len(listed):
        yield "further", f"{more} more, listed on the “Old shares” page"


def _ids(case: Case) -> list[Fact]:
    gids = dict.fromkeys(holding["gid"] for holding in case.statement["holdings"])
    return [("id of the shares (gid)", whole(gid)) for gid in gids]
