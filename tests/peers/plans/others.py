"""Made-up vertices that sign plans, party proofs and rules as real ones do, and keys of which they hold parties."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from secrets import token_bytes
from typing import Any
from unittest.mock import patch

from keys import party_lists
from keys.models import KeyShare, PartyIdentity
from mpc.identity import Identity
from peers.letters.plan_kinds import Callers, PartyProof, Rules
from peers.models import Peer
from peers.own_keys import OwnKeys
from peers.plans import grants, signatures
from peers.plans.access import Grant
from peers.plans.content import KeyInPlan, PlanContent, digest_of
from peers.plans.members import fingerprint
from tests.peers.made import new_keys, new_peer

Policies = Sequence[Mapping[str, Any]]


def new_party() -> Identity:
    return Identity(token_bytes(32))


def digest(content: PlanContent) -> bytes:
    return digest_of(content.encode())


def numbers(content: PlanContent, vertices: Collection[str]) -> list[int]:
    """Return vertices as a statement names them."""
    return [number for number, vertex in enumerate(content.members) if vertex in vertices]


@dataclass
class MadeKey:
    """A key without secret shares. `parties` has the party of each other vertex, and `share` is this vertex's."""

    stated: KeyInPlan
    threshold: int
    parties: dict[str, Identity]
    share: KeyShare | None


@dataclass
class Other:
    """A peer, with its private keys. It passes `policies` on for each key.

    `states` returns its statement about each key of a plan. Without it, the peer makes no statement.
    """

    peer: Peer
    keys: OwnKeys
    policies: Policies = field(default_factory=list)

    def __post_init__(self) -> None:
        self.states: Callable[[PlanContent], Grant] | None = self._signs_for_old_quorum

    def _signs_for_old_quorum(self, content: PlanContent) -> Grant:
        callers = {*content.old} - {self.id} if self.id in content.old else ()
        return Grant(numbers(content, callers), judges=any(each["rules"] for each in self.policies))

    def callers(self, content: PlanContent) -> Callers | None:
        """Return this peer's signed statement."""
        if self.states is None:
            return None
        with self._signing():
            return signatures.sign_callers(digest(content), grants.encode([self.states(content)] * len(content.keys)))

    @classmethod
    def accepted(cls, name: str, keys: OwnKeys | None = None) -> "Other":
        keys = keys or new_keys()
        return cls(new_peer(name, keys), keys)

    @property
    def id(self) -> str:
        """The fingerprint by which plans name this peer."""
        return fingerprint(self.peer.identity_key)

    @contextmanager
    def _signing(self) -> Iterator[None]:
        with patch.object(signatures, "own_keys", lambda: self.keys):
            yield

    def signature(self, text: str) -> str:
        """Return this peer's signature as the initiator of a plan."""
        with self._signing():
            return signatures.sign_plan(digest_of(text))

    def proof(self, content: PlanContent, index: int, party: Identity) -> PartyProof:
        """Return this peer's party proof with a party in one key of a plan."""
        row = PartyIdentity(public=party.public)
        with patch.object(party_lists, "identity_open", lambda row: party):
            membership = party_lists.sign_membership(row, self.peer.identity_key)
        with self._signing(), patch.object(signatures, "membership", lambda row: membership):
            return signatures.sign_proof(digest(content), index, row)

    def rules(self, content: PlanContent) -> Rules:
        """Return the signed policies that this peer passes on."""
        with self._signing():
            return signatures.sign_rules(digest(content), [self.policies] * len(content.keys), self.callers(content))
