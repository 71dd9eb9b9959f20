"""Summaries of the decisions to accept cards, and to switch to a new card of this vertex."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from audit.risks import Risk, caution, danger
from console.toolkit.wording.labels import Fact, bold, joined, quoted, whole
from console.toolkit.wording.summaries import Case, Summary
from peers.cards import read_card
from peers.models import Peer

_FINAL = "One operator can suspend a peer at any time, but signatures it has already obtained remain valid."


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
        ("new fingerprint" if replaces else "fingerprint", large_digits(peer["digits"])),
        ("name here", name),
        ("it calls itself", own_name),
    ]
    warnings = [] if replaces else list(_namesakes([peer]))
    if replaces:
        policies = ", ".join(peer["policies"]) or "none"
        facts += [("old fingerprint", peer["old_digits"]), ("it called itself", peer["old_vertex_name"])]
        facts += [("policies that let it ask", policies)]
        text = (
            f"The holder of the new card takes the place of {name}, including in every policy that lets it request "
            "signatures."
        )
        advice = f"Approve only if {name} confirms by phone that it has a new vertex, or has renewed its identity."
        warnings.append(danger(text, advice))
    wish = format_html("replace the card of the peer {}" if replaces else "accept {} as a new peer", bold(name))
    return Summary(wish, _FINAL, warnings, facts, ids=[("card", whole(peer["card"]))], replaces=["peer"])


def cards_summary(case: Case) -> Summary:
    """Return the summary of a decision to accept several new peers."""
    peers = case.statement["peers"]
    noun = "new peers" if len(peers) > 1 else "a new peer"
    wish = format_html("accept {} as {}", joined(bold(peer["name"]) for peer in peers), noun)
    text = "{}<br><small>It calls itself {}, which proves nothing.</small>"
    facts = [
        (f"fingerprint of {peer['name']}", format_html(text, large_digits(peer["digits"]), quoted(peer["vertex_name"])))
        for peer in peers
    ]
    ids = [(f"card of {peer['name']}", whole(peer["card"])) for peer in peers]
    return Summary(wish, _FINAL, list(_namesakes(peers)), facts, ids=ids, replaces=["peers"])


def _namesakes(cards: Iterable[Mapping[str, Any]]) -> Iterator[Risk]:
    """Yield a warning for each new card that calls itself like a peer. It may be that peer's renewed card."""
    peers = list(Peer.objects.order_by("name"))
    for card in cards:
        for peer in peers:
            names = {peer.name.casefold(), read_card(peer.card).name.casefold()}
            if card["vertex_name"].casefold() in names and peer.name != card["name"]:
                text = format_html("{} calls itself like your peer {}.", bold(card["name"]), bold(peer.name))
                yield caution(text, f"If this is the new card of {peer.name}, reject it, and paste it under that name.")


def renewal_summary(case: Case) -> Summary:
    """Return the summary of the decision to switch to this vertex's new card."""
    statement = case.statement
    stolen = "Yes. The ledger will list them as stolen." if statement["was_stolen"] else "No. This is a precaution."
    facts: list[Fact] = [
        ("new fingerprint", large_digits(statement["digits"])),
        ("old fingerprint", statement["old_digits"]),
        ("prepared on", statement["prepared_at"]),
        ("shares may have been copied", stolen),
    ]
    text = format_html(
        "This vertex can't sign with {} until they accept the new card.", joined(statement["peer_names"])
    )
    warnings = [caution(text, "Tell their operators first.")] if statement["peer_names"] else []
    final = "The old card is destroyed for good, and open requests and standing approvals with peers end."
    shown = ["digits", "old_digits", "prepared_at", "was_stolen", "peer_names", "card"]
    ids = [("card", whole(statement["card"]))]
    return Summary("switch this vertex to its new card", final, warnings, facts, ids=ids, replaces=shown)
