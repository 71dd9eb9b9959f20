"""This vertex and its peers, by the fingerprints under which plans name them."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from functools import lru_cache
from typing import Self, cast

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import load_pem_public_key
from django.conf import settings

from keys import vertex_identity
from peers.letters.envelope import fingerprint_of
from peers.models import Peer
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

STRANGER = "a vertex that is no peer"


@lru_cache(maxsize=1024)
def public_key(pem: str) -> ec.EllipticCurvePublicKey:
    """Return a vertex's identity key."""
    return cast("ec.EllipticCurvePublicKey", load_pem_public_key(pem.encode()))


@lru_cache(maxsize=1024)
def fingerprint(pem: str) -> str:
    """Return the fingerprint of the vertex with this identity key."""
    return fingerprint_of(public_key(pem))


@dataclass(frozen=True)
class Members:
    """The vertices that this one knows. `own` is its own fingerprint."""

    own: str
    own_pem: str
    peers: dict[str, Peer]

    @classmethod
    def read(cls) -> Self:
        """Read the peers. Raise ApiError `not_ready` if this vertex has no identity key yet."""
        if (pem := vertex_identity.public_pem()) is None:
            raise ApiError("not_ready", "this vertex has no identity key yet: start a worker, then retry the request")
        peers = Peer.objects.only("name", "identity_key", "suspended_at")
        return cls(fingerprint(pem), pem, {fingerprint(peer.identity_key): peer for peer in peers})

    def is_active(self, vertex: str) -> bool:
        """Return whether a vertex is this one, or a peer that is not suspended."""
        return vertex == self.own or (vertex in self.peers and self.peers[vertex].suspended_at is None)

    def pem(self, vertex: str) -> str | None:
        """Return the identity key of a vertex, or None unless it is active."""
        if not self.is_active(vertex):
            return None
        return self.own_pem if vertex == self.own else self.peers[vertex].identity_key

    def name(self, vertex: str) -> str:
        """Return the name under which this vertex's operators know a vertex."""
        if vertex == self.own:
            return str(settings.VERTEX_NAME)
        return self.peers[vertex].name if vertex in self.peers else STRANGER

    def names(self, vertices: Iterable[str]) -> list[str]:
        """Return the names of vertices, sorted."""
        return sorted(map(self.name, vertices), key=str.lower)

    def vertices(self, names: Collection[str]) -> list[str]:
        """Return the peers that have exactly these names, sorted."""
        return sorted(vertex for vertex, peer in self.peers.items() if peer.name in names)

    def find(self, name: str) -> str | None:
        """Return the vertex with this name, ignoring case, or None."""
        return next((vertex for vertex in (self.own, *self.peers) if self.name(vertex).lower() == name.lower()), None)

    def named(self, name: str, field: str) -> str:
        """Return the vertex that a request's field names. Raise `bad_request_params` if there is none."""
        if (vertex := self.find(name)) is None:
            known = ", ".join(self.names(self.peers)[:20]) or "none"
            text = (
                f'{field}: there is no peer "{name}". This vertex is {self.name(self.own)}, and its peers are: {known}'
            )
            raise ApiError("bad_request_params", text, code=ErrorCode.INVALID_VERTEX)
        return vertex
