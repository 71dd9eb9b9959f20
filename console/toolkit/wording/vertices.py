"""The vertices of a move under their peers' names.

A move stores the names that vertices give themselves, which prove nothing. Such a name has no brackets, so it can't
imitate the remarks that are added here.
"""

from collections.abc import Mapping
from typing import NamedTuple

from audit.names import RemovedName
from audit.peer_names import peers_by_digits
from console.toolkit.wording.parties import ClaimedName
from keys import vertex_identity
from keys.party_lists import digits_of
from peers.former_names import names_by_digits
from reshare.services.move_keys import UNSIGNED, digits_in


class KnownDigits(NamedTuple):
    """The names of peers and `removed` peers by their digits, and this vertex's digits if it has an identity key."""

    peers: Mapping[str, str]
    own: str | None
    removed: Mapping[str, str]


def known_digits() -> KnownDigits:
    """Return the digits that identify the peers and this vertex."""
    pem = vertex_identity.public_pem()
    removed = {digits: RemovedName(name) for digits, name in names_by_digits().items()}
    return KnownDigits(peers_by_digits(), digits_of(pem) if pem is not None else None, removed)


class Vertices:
    """The labels of a move's vertices. `vertices` is the move's field. Without peers, `label` changes no name.

    `known` is the result of `known_digits`, if the caller has it already.
    """

    def __init__(self, vertices: Mapping[str, str], known: KnownDigits | None = None) -> None:
        peers, own, removed = known or known_digits()
        self._vertices = vertices
        self._others = {
            name: peers.get(digits) or removed.get(digits)
            for name, description in vertices.items()
            if (digits := digits_in(description)) != own
        }
        self._peers = self._others if peers or removed else {}

    def label(self, name: str) -> str:
        """Return the label of the vertex that gives itself this name."""
        if name not in self._peers:
            return name
        if (peer := self._peers[name]) is None:
            return f"{name} (not a peer)"
        return peer if isinstance(peer, RemovedName) else f"{peer} (peer)"

    def listed(self) -> dict[str, str]:
        """Return the digits and the user of each vertex, by its label."""
        return {self._long_label(name): description for name, description in self._vertices.items()}

    def _long_label(self, name: str) -> str:
        peer = self._peers.get(name)
        return (
            self.label(name)
            if peer in (None, name) or isinstance(peer, RemovedName)
            else f"{peer} (peer, calls itself {name})"
        )

    def name_of(self, name: str) -> str | None:
        """Return the name for `console.toolkit.wording.parties` of the vertex that gives itself this name, or None."""
        if name == UNSIGNED:
            return None
        if name not in self._others:  # this vertex, perhaps with a remark about another user
            return name
        return self._others[name] or ClaimedName(name)
