"""Parties and quorums in words. Only the name of a peer or of this vertex stands alone, because only it is verified."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from django.conf import settings
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from audit.names import RemovedName, ReportedName, TypedName
from console.toolkit.wording.labels import STRANGER_MARK, Change, Fact, Text, bold, joined, whole
from keys.names import party_digits, unverified_label
from mpc.identity import encode_keygen_id

QUORUM = "needed to sign"  # the label of a quorum
NO_PEER = "a vertex that is not a peer"
UNVERIFIED = "an unverified vertex"  # it may be a peer that is absent, or has not stored its new share yet


class ClaimedName(TypedName):
    """The name that a vertex which is no peer gives itself."""


class Unnamed(TypedName):
    """The keygen id of a party without a name, in the place of a name."""


def name_of(party: str, names: Mapping[str, str]) -> str:
    """Return a party's name as `vertex_label` takes it."""
    return names[party] if party in names else Unnamed(party)


def keygen_ids(parties: Iterable[str]) -> list[str]:
    """Return the keygen ids of parties in hex, as rows store them."""
    return [encode_keygen_id(bytes.fromhex(party)) for party in parties]


def is_verified(name: str | None) -> bool:
    """Return whether a value of `audit.names.names_of` is the name of a peer or of this vertex."""
    return name is not None and not isinstance(name, TypedName)


def vertex_label(name: str | None, number: int = 1) -> SafeString:
    """Return the words for the vertex with this name, or for `number` parties that have it. None is no name."""
    if name is None:
        return _marked(UNVERIFIED if number == 1 else f"{number} unverified vertices")
    times = f" with {number} shares" if number > 1 else ""
    if isinstance(name, Unnamed):
        return _marked(unverified_label(name))
    if isinstance(name, RemovedName):
        return format_html("{}{}", _marked(name), times)
    if isinstance(name, ReportedName):
        return format_html("{}{}", _marked(f"{name} (as {name.reporter} reports)"), times)
    if isinstance(name, TypedName):
        text = f"{NO_PEER} (it calls itself “{name}”)" if isinstance(name, ClaimedName) else f"{UNVERIFIED} (“{name}”)"
        return format_html("{}{}", _marked(text), times)
    return format_html("{}{}{}", bold(name), " (this vertex)" if name == settings.VERTEX_NAME else "", times)


def _marked(text: str) -> SafeString:
    return format_html(STRANGER_MARK + "{}</span>", text)


def vertex_labels(names: Iterable[str | None]) -> list[SafeString]:
    """Return the words for the vertices of some parties, given each party's name. Verified names come first."""
    # The type is part of the key, because a typed name equals a verified one with the same letters.
    numbers = Counter((name, type(name)) for name in names)
    in_order = sorted(numbers, key=lambda pair: _verified_first(pair[0]))
    return [vertex_label(name, numbers[name, name_type]) for name, name_type in in_order]


def _verified_first(name: str | None) -> tuple[bool, str, str]:
    return not is_verified(name), name or "", type(name).__name__


def parties_text(parties: Iterable[str], names: Mapping[str, str], word: str = "and") -> SafeString:
    """Return the vertices of these keygen ids, such as "a, b and c"."""
    return joined(vertex_labels(name_of(party, names) for party in parties), word)


def holder_label(party: str, names: Mapping[str, str]) -> SafeString:
    """Return the vertex of a keygen id."""
    return vertex_label(name_of(party, names))


def digits_label(party: str) -> SafeString:
    """Return the digits by which two people compare a party."""
    return format_html('<code class="vx-id vx-whole">{}</code>', party_digits(party))


def party_label(party: str, names: Mapping[str, str]) -> SafeString:
    """Return a party's vertex. If its name is not verified, add the whole keygen id, which people must compare."""
    name = name_of(party, names)
    return vertex_label(name) if is_verified(name) else format_html("{} {}", vertex_label(name), whole(party))


def quorum_text(threshold: int, names: Sequence[str | None]) -> SafeString:
    """Return a quorum as "2 of a, b, c", given each party's name."""
    return format_html("{} of {}", threshold, format_html_join(", ", "{}", zip(vertex_labels(names))))


def compared_quorums(old: Sequence[str | None], new: Sequence[str | None], thresholds: tuple[int, int]) -> Change:
    """Return both quorums with their differences marked, given each party's name."""
    before, after = [thresholds[0], *vertex_labels(old)], [thresholds[1], *vertex_labels(new)]

    def marked(parts: list[object], others: list[object], mark: str) -> SafeString:
        threshold, *labels = (part if part in others else format_html(mark, part) for part in parts)
        return format_html("{} of {}", threshold, format_html_join(", ", "{}", zip(labels)))

    removed, added = '<span class="vx-removed">{}</span>', '<span class="vx-added">{}</span>'
    return Change(QUORUM, marked(before, after, removed), marked(after, before, added))


def change_text(
    leaving: Sequence[str | None], joining: Sequence[str | None], thresholds: Iterable[tuple[int, int]]
) -> SafeString:
    """Return a change of quorums, such as "c leaves and d joins". `thresholds` are pairs of old and new threshold."""
    parts: list[Text] = [
        format_html("{} {}{}", joined(labels), verb, "s" if len(labels) == 1 and (names[0] or len(names) == 1) else "")
        for verb, names in (("leave", leaving), ("join", joining))
        if (labels := vertex_labels(names))
    ] or ["no vertex leaves or joins"]
    changed = sorted({(old, new) for old, new in thresholds if old != new})
    if changed:
        steps = " or ".join(f"from {old} to {new}" for old, new in changed)
        parts.append(f"the number needed to sign goes {steps}")
    simple = len(leaving) == len(joining) == 1 and not changed
    return joined(parts) if simple else format_html_join("; ", "{}", zip(parts))


def change_of(old: Sequence[str], new: Sequence[str], thresholds: tuple[int, int], names: Mapping[str, str]) -> Text:
    """Return the change from one quorum to another, given the keygen ids of both."""
    leaving = [name_of(party, names) for party in old if party not in new]
    return change_text(leaving, [name_of(party, names) for party in new if party not in old], [thresholds])


def quorum_change(
    old: Sequence[str], new: Sequence[str], thresholds: tuple[int, int], names: Mapping[str, str]
) -> Change:
    """Return both quorums, given their keygen ids. Their parties can differ although their words are equal."""
    old_names, new_names = ([name_of(party, names) for party in side] for side in (old, new))
    _, before, after = compared_quorums(old_names, new_names, thresholds)
    is_hidden = before == after and set(old) != set(new)
    return Change(QUORUM, before, format_html("{}, with other holders", after) if is_hidden else after)


def party_ids(parties: Iterable[str], names: Mapping[str, str]) -> list[Fact]:
    """Return the keygen id of each party, as facts to fold away."""
    labels = {party: holder_label(party, names) for party in parties}
    return [(format_html("Id of {}", label), whole(party)) for party, label in labels.items()]
