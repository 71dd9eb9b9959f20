"""The vertices of a move under their peers' names.

A move stores the names that vertices give themselves, which prove nothing. Such a name has no brackets, so it can't
imitate the remarks that are added here.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Any
from uuid import UUID

from audit.peer_names import holders_of, peers_by_digits
from keys import vertex_identity
from keys.services.party_lists import digits_of
from reshare.models import MovedKey
from reshare.services.move_keys import UNSIGNED, digits_in

_QUORUMS = re.compile(r"(\d+ × \d+ of )(.*)( → \d+ of )(.*)")


class Vertices:
    """The labels of a move's vertices. `vertices` is the move's field. If this vertex has no peers, nothing changes."""

    def __init__(self, vertices: Mapping[str, str]) -> None:
        peers, pem = peers_by_digits(), vertex_identity.public_pem()
        own = digits_of(pem) if pem is not None else None
        others = {name: digits for name, each in vertices.items() if peers and (digits := digits_in(each)) != own}
        self._vertices = vertices
        self._peers = {name: peers.get(digits) for name, digits in others.items()}

    def label(self, name: str) -> str:
        """Return the label of the vertex that gives itself this name."""
        if name not in self._peers:
            return name
        return f"{name} (not a peer)" if self._peers[name] is None else f"{self._peers[name]} (peer)"

    def listed(self) -> dict[str, str]:
        """Return the digits and the user of each vertex, by its label."""
        return {self._long_label(name): each for name, each in self._vertices.items()}

    def _long_label(self, name: str) -> str:
        peer = self._peers.get(name)
        return self.label(name) if peer in (None, name) else f"{peer} (peer, calls itself {name})"

    def in_quorums(self, line: str) -> str:
        """Return a line of a statement's `quorums` with labels instead of names."""
        found = _QUORUMS.fullmatch(line)
        if found is None:
            return line
        old, new = (", ".join(map(self.label, names.split(", "))) for names in (found[2], found[4]))
        return f"{found[1]}{old}{found[3]}{new}"

    def of_parties(
        self, parties: Iterable[str], signed: Mapping[str, str], peers: Mapping[str, str | None]
    ) -> set[str]:
        """Return the labels of these parties' vertices. `signed` has names from party lists, `peers` those of peers."""
        return {f"{peers[each]} (peer)" if peers.get(each) else self.label(signed[each]) for each in parties}


def move_statement(statement: Mapping[str, Any], move_id: str) -> dict[str, Any]:
    """Return a move's statement as its decision's page shows it. The statement and its hash stay the same."""
    if "vertices" not in statement:
        return dict(statement)
    vertices = Vertices(statement["vertices"])
    shown = {
        **statement,
        "vertices": vertices.listed(),
        "quorums": list(map(vertices.in_quorums, statement["quorums"])),
    }
    if any(UNSIGNED in line for line in statement["quorums"]):
        quorums = MovedKey.objects.filter(move=UUID(move_id), refused="").values_list("facts__old__parties", flat=True)
        holders = holders_of({party for each in quorums for party, name in each.items() if name == UNSIGNED})
        if absent := sorted({name for name in holders.values() if name is not None}):
            shown["peers_without_a_party_list"] = ", ".join(absent)
    return shown
