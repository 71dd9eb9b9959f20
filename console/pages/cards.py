"""Cards in the console: the form in which an operator pastes one, and the summary of the decision to accept it."""

from django import forms
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from console.toolkit.wording.labels import Fact, Text, bold, whole
from console.toolkit.wording.summaries import Case, Summary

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


def card_summary(case: Case) -> Summary:
    """Return the summary of a decision to accept a card."""
    peer = case.statement["peer"]
    name, replaces = peer["name"], "old_digits" in peer
    own_name = format_html(
        "{} <small>Each vertex chooses this name itself, so it proves nothing.</small>", peer["vertex_name"]
    )
    facts: list[Fact] = [
        ("new digits" if replaces else "digits", large_digits(peer["digits"])),
        ("name here", name),
        ("it calls itself", own_name),
    ]
    warnings: list[Text] = []
    if replaces:
        policies = ", ".join(peer["policies"]) or "none"
        facts += [("old digits", peer["old_digits"]), ("it called itself", peer["old_vertex_name"])]
        facts += [("policies that let it ask", policies)]
        warnings += [f"The holder of the new card takes the place of {name}, also in each policy that lets it ask."]
    wish = format_html("replace the card of the peer {}" if replaces else "accept {} as a new peer", bold(name))
    final = "One operator can suspend a peer at any time, but what it has had signed stays signed."
    return Summary(wish, final, warnings, facts, ids=[("card", whole(peer["card"]))], replaces=["peer"])
