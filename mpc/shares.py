"""The secrets that a party stores for a key: its share, and the oblivious-transfer state with each counterparty.

Their ``encode`` methods return secret bytes, which must be encrypted before they are stored. Every ``Share`` is checked
when it is created. Signing and resharing accept only a ``Share``, never an ``UncheckedShare``.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import Annotated

from msgspec import Meta

from mpc.errors import Malformed
from mpc.group import Group, Point
from mpc.hashing import TH
from mpc.ot.state import AliceState, BobState
from mpc.params import FORMAT, MIN_THRESHOLD
from mpc.schemes import group_of
from mpc.secret import Confidential, Secret
from mpc.sharing import evaluate, ranks
from mpc.wire import (
    MAX_PARTIES,
    Count,
    Description,
    Hash,
    Identities,
    IdentityKey,
    Points,
    Scalar,
    SecretMessage,
    decode,
    encode,
)


def check_quorum(t: int, identities: tuple[bytes, ...]) -> None:
    """Raise ValueError for t or n outside 2 ≤ t ≤ n ≤ 32, and for identities that are not 32 bytes or occur twice."""
    if not MIN_THRESHOLD <= t <= len(identities) <= MAX_PARTIES:
        raise ValueError(f"a quorum needs {MIN_THRESHOLD} ≤ t ≤ n ≤ {MAX_PARTIES}, not t = {t}, n = {len(identities)}")
    if any(len(identity) != 32 for identity in identities):
        raise ValueError("an identity must be 32 bytes")
    if len(set(identities)) != len(identities):
        raise ValueError("an identity occurs twice in a quorum")


class UncheckedShare(SecretMessage):
    """A decoded share whose parts have the right types, but may be inconsistent."""

    version: Count
    scheme: str
    gid: Hash
    t: Count
    identities: Identities
    x: Count
    secret: Scalar
    feldman: Points
    chain_code: Hash

    def check(self) -> Share:
        """Return the checked share. Raises Malformed if its parts are inconsistent."""
        if self.version != FORMAT:
            raise Malformed("share: unknown version")
        try:
            group = group_of(self.scheme)
        except ValueError as error:
            raise Malformed(f"share: {error}") from error
        feldman = tuple(group.decode(point) for point in self.feldman)
        return Share(
            self.scheme, self.gid, self.t, self.identities, self.x, Secret(self.secret), feldman, self.chain_code
        )


@dataclass(frozen=True, eq=False)
class Share(Confidential):
    """One party's share of a key, from the generation of shares ``gid``.

    The constructor raises Malformed if the parts are inconsistent. ``identities`` are sorted. ``x``: this party's
    position among them, counted from 1.
    """

    scheme: str
    gid: bytes
    t: int
    identities: tuple[bytes, ...]
    x: int
    secret: Secret
    feldman: tuple[Point, ...]
    chain_code: bytes

    def __post_init__(self) -> None:
        try:
            check_quorum(self.t, self.identities)
        except ValueError as error:
            raise Malformed(f"share: {error}") from error
        if list(self.identities) != sorted(self.identities):
            raise Malformed("share: identities not sorted")
        if len(self.feldman) != self.t or not 1 <= self.x <= len(self.identities):
            raise Malformed("share: wrong number of Feldman points, or a coordinate out of range")
        secret = self.scalar
        if secret == 0 or self.group.base_mul(secret) != evaluate(self.group, self.feldman, self.x):
            raise Malformed("share: the secret does not match its public share")

    def __repr__(self) -> str:
        return f"Share({self.scheme}, gid {self.gid.hex()[:16]}…, {self.t} of {len(self.identities)}, <redacted>)"

    @property
    def group(self) -> Group:
        return group_of(self.scheme)

    @property
    def n(self) -> int:
        return len(self.identities)

    @property
    def identity(self) -> bytes:
        """The party that the share belongs to."""
        return self.identities[self.x - 1]

    @property
    def scalar(self) -> int:
        """The secret as a number. Use it for one computation and do not keep it."""
        return self.group.decode_scalar(self.secret.reveal())

    @cached_property
    def public_key(self) -> bytes:
        """The public key in its group's encoding. It is the first Feldman point."""
        return self.feldman[0].to_bytes()

    @cached_property
    def public_shares(self) -> tuple[Point, ...]:
        """The public shares (share·G) of all parties, in order of x."""
        return tuple(evaluate(self.group, self.feldman, x) for x in ranks(self.identities).values())

    def description(self) -> Description:
        """Return the public description of the quorum and its key.

        In a reshare the old parties sign the description, so that joining parties can trust it.
        """
        return Description(
            scheme=self.scheme,
            gid=self.gid,
            t=self.t,
            identities=self.identities,
            public_key=self.public_key,
            public_shares=tuple(point.to_bytes() for point in self.public_shares),
            chain_code_hash=chain_code_hash(self.chain_code),
        )

    def encode(self) -> bytes:
        """Return the share as secret bytes, which must be encrypted before they are stored."""
        return encode(
            UncheckedShare(
                version=FORMAT,
                scheme=self.scheme,
                gid=self.gid,
                t=self.t,
                identities=self.identities,
                x=self.x,
                secret=self.secret.reveal(),
                feldman=tuple(point.to_bytes() for point in self.feldman),
                chain_code=self.chain_code,
            )
        )

    @staticmethod
    def decode(data: bytes) -> Share:
        """Decode and check a share. Raises Malformed if it is invalid."""
        return decode(UncheckedShare, data).check()


class _StoredPair(SecretMessage):
    version: Count
    gid: Hash
    peer: IdentityKey
    alice_pair: Hash
    bob_pair: Hash
    alice: Annotated[bytes, Meta(max_length=2**16)]
    bob: Annotated[bytes, Meta(max_length=2**16)]
    zero_seed: Hash


@dataclass(frozen=True, eq=False)
class PairState(Confidential):
    """The oblivious-transfer state with one counterparty, for one generation of shares.

    ``alice_pair``, ``bob_pair`` (32 B): the ids of the base transfers in which this party is Alice or Bob.
    """

    gid: bytes
    peer: bytes
    alice_pair: bytes
    bob_pair: bytes
    alice: AliceState
    bob: BobState
    zero_seed: Secret

    def __repr__(self) -> str:
        return f"PairState(gid {self.gid.hex()[:16]}…, peer {self.peer.hex()[:16]}…, <redacted>)"

    def encode(self) -> bytes:
        """Return the state as secret bytes, which must be encrypted before they are stored."""
        return encode(
            _StoredPair(
                version=FORMAT,
                gid=self.gid,
                peer=self.peer,
                alice_pair=self.alice_pair,
                bob_pair=self.bob_pair,
                alice=self.alice.encode(),
                bob=self.bob.encode(),
                zero_seed=self.zero_seed.reveal(),
            )
        )

    @staticmethod
    def decode(data: bytes) -> PairState:
        """Decode a state. Raises Malformed if it is invalid."""
        stored = decode(_StoredPair, data)
        if stored.version != FORMAT:
            raise Malformed("pair state: unknown version")
        return PairState(
            stored.gid,
            stored.peer,
            stored.alice_pair,
            stored.bob_pair,
            AliceState.decode(stored.alice),
            BobState.decode(stored.bob),
            Secret(stored.zero_seed),
        )


def chain_code_hash(chain_code: bytes) -> bytes:
    """Return the hash of the chain code, for public statements. The relay must not learn the chain code itself."""
    return TH("chain-code", chain_code)
