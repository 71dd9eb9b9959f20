"""The generations about which one party of this vertex sends and receives challenges."""

from collections.abc import Sequence
from typing import NamedTuple

from keys.models import KeyShare, PartyIdentity
from reshare.evidence import queries
from reshare.models import ProofChallenge, Reshare


class Topic(NamedTuple):
    """One generation's challenges at one party. `rows` are the party's attempts that concern it, and may be none.

    `subject` names the generation in a challenge. It is the `gid` of an old one, so that no attempt needs to be known.
    For a new one it is the reshare digest, of which its `gid` is the hash, and to which its proofs are bound.
    """

    identity: PartyIdentity
    old_gid: bytes
    gid: bytes
    subject: bytes
    holders: frozenset[bytes]
    askers: frozenset[bytes]
    rows: Sequence[Reshare]

    @property
    def me(self) -> bytes:
        return bytes(self.identity.public)

    @property
    def is_old(self) -> bool:
        return self.gid == self.old_gid

    @property
    def has_room(self) -> bool:
        return any(row.session_id is not None for row in self.rows)

    def is_other_asker(self, party: bytes) -> bool:
        """Return whether a party may challenge the holders, and is not this one."""
        return party != self.me and party in self.askers

    def challenges(self) -> dict[bytes, ProofChallenge]:
        """Return each party's newest challenge."""
        return {bytes(row.party): row for row in queries.challenges_about(self.identity.id, self.subject)}

    def challenge_of(self, party: bytes) -> ProofChallenge:
        """Return the row for one party's challenges. Create it if it is missing."""
        return queries.challenge_of(self.identity.id, self.subject, party)


def new_topic(row: Reshare) -> Topic:
    """Return the topic of the generation that an attempt makes. Its description must be known."""
    old_gid, gid, digest = (bytes(value or b"") for value in (row.gid, row.new_gid, row.digest))
    askers = _parties(row.old_parties + row.new_parties)
    return Topic(row.identity, old_gid, gid, digest, _parties(row.new_parties), askers, [row])


def old_topic(rows: Sequence[Reshare], share: KeyShare | None = None) -> Topic:
    """Return the topic of the generation that these attempts of one party replace. Without any, pass its share."""
    source = rows[0] if rows or share is None else share
    gid, holders = bytes(source.gid or b""), _parties(share.parties if share else rows[0].old_parties)
    askers = holders.union(*(_parties(row.new_parties) for row in rows))
    return Topic(source.identity, gid, gid, gid, holders, askers, rows)


def topics_of(row: Reshare) -> list[Topic]:
    """Return the topics of an attempt's room."""
    return [old_topic([row]), *([new_topic(row)] if row.digest is not None else [])]


def _parties(parties: Sequence[str]) -> frozenset[bytes]:
    return frozenset(map(bytes.fromhex, parties))
