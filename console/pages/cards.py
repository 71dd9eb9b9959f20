"""Cards in the console: the form in which an operator pastes one, and the summary of the decision to accept it."""

from collections.abc import Mapping
from typing import Any

from django import forms
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from console.toolkit.labels import whole
from console.toolkit.summaries import Summary

_TYPED = {"class": "vx-input", "autocomplete": "off", "autocapitalize": "none", "spellcheck": "false"}


class CardForm(forms.Form):
    """Another vertex's card, and the name that it gets here. `peers.services.accepting` checks both."""

    card = forms.CharField(label="Its card", widget=forms.Textarea(_TYPED | {"rows": "4"}))
    name = forms.CharField(label="Your name for it", widget=forms.TextInput(_TYPED))


def large_digits(digits: str) -> SafeString:
    """Return a card's digits as HTML, large enough to read them out. A line breaks only after half of them."""
    groups = digits.split()
    halves = format_html_join(" ", "<span>{}</span>", ((" ".join(half),) for half in (groups[:3], groups[3:])))
    return format_html('<span class="vx-digits">{}</span>', halves)


def card_summary(statement: Mapping[str, Any]) -> Summary | None:
    """Return the summary of a decision to accept a card, or None if the statement is about something else."""
    peer = statement.get("peer")
    if not isinstance(peer, Mapping) or "card" not in peer:
        return None
    name, replaces = peer["name"], "old_digits" in peer
    own_name = format_html(
        "{} <small>Each vertex chooses this name itself, so it proves nothing.</small>", peer["vertex_name"]
    )
    facts: list[tuple[str, SafeString | str]] = [
        ("new digits" if replaces else "digits", large_digits(peer["digits"])),
        ("name here", name),
        ("it calls itself", own_name),
    ]
    warnings: list[SafeString | str] = []
    if replaces:
        policies = ", ".join(peer["policies"]) or "none"
        facts += [("old digits", peer["old_digits"]), ("it called itself", peer["old_vertex_name"])]
        facts += [("policies that let it ask", policies)]
        warnings += [f"The holder of the new card takes the place of {name}, also in each policy that lets it ask."]
    heading = format_html("Replace the card of the peer {}" if replaces else "Accept {} as a new peer", name)
    return Summary(heading, warnings, [*facts, ("card", whole(peer["card"]))], replaces="peer")
