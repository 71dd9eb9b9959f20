"""The public record of a reshare. The parties sign the digest, which is the hash of the encoded record.

With the record, an old party that took no part in the reshare can verify the result before it votes to delete its
share. The record contains all broadcasts of rounds 1 and 2 with their signatures, so that nobody can forge it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, TypeVar

from msgspec import Meta

from mpc.attempt import HelloComplete, attempt_sid, expected_constant_terms
from mpc.channel import echo_of
from mpc.dealing import check_openings
from mpc.envelope import open_body
from mpc.errors import Abort, Blame, Malformed
from mpc.findings import Findings
from mpc.group import Group
from mpc.group import Point as GroupPoint
from mpc.hashing import TH
from mpc.kit.header import certificates_by_id
from mpc.outcome import check_feldman
from mpc.params import READABLE, VERSION
from mpc.protocol import BROADCAST, Frame
from mpc.quorums import deletions_range, description_in
from mpc.schemes import group_of
from mpc.shares import check_quorum
from mpc.sharing import add_commitments, evaluate, ranks
from mpc.wire import (
    MAX_PARTIES,
    MAX_RECEIPT_BYTES,
    Count,
    Description,
    Hello,
    IdentityKey,
    Message,
    Opening,
    Participant,
    Promise,
    ReshareFields,
    ReshareOpening,
    decode,
    encode,
)

M = TypeVar("M", bound=Message)
_Envelopes = Annotated[
    tuple[Annotated[bytes, Meta(max_length=2 * MAX_RECEIPT_BYTES)], ...], Meta(max_length=2 * MAX_PARTIES)
]


class ReshareRecord(Message):
    """The public record of a reshare: its parameters, the participants, and the signed broadcasts of rounds 1 and 2.

    Participants and broadcasts are in order of identity.
    """

    version: Count
    k: Count
    fields: ReshareFields
    participants: Annotated[tuple[tuple[IdentityKey, Participant], ...], Meta(max_length=2 * MAX_PARTIES)]
    round_1: _Envelopes
    round_2: _Envelopes


@dataclass(frozen=True)
class ReshareStatement:
    """The result of a reshare, computed from a verified public record.

    ``receipts``: the signed promise (PROMISED receipt) of each dealer, not verified here. ``public_shares``: the public
    shares of the new quorum, in order of x.
    """

    rid: bytes
    k: int
    d: int
    digest: bytes
    old: Description
    gid_new: bytes
    new_identities: tuple[bytes, ...]
    new_t: int
    dealers: tuple[bytes, ...]
    receipts: dict[bytes, bytes]
    feldman: tuple[GroupPoint, ...]
    public_shares: tuple[GroupPoint, ...]
    kits: dict[bytes, bytes]  # the certificates of the key's recovery kits, by their ids

    @property
    def public_key(self) -> bytes:
        """The public key, which a reshare does not change."""
        return self.old.public_key

    @property
    def description(self) -> Description:
        """The public description of the new quorum.

        In a later reshare its parties sign the description, so that joining parties can trust it.
        """
        return Description(
            scheme=self.old.scheme,
            gid=self.gid_new,
            t=self.new_t,
            identities=self.new_identities,
            public_key=self.public_key,
            public_shares=tuple(point.to_bytes() for point in self.public_shares),
            chain_code_hash=self.old.chain_code_hash,
        )


def make_preimage(
    complete: HelloComplete, hellos: Mapping[bytes, Hello], round_1: tuple[bytes, ...], round_2: tuple[bytes, ...]
) -> bytes:
    """Return the encoded public record of a reshare, which is the same at all participants.

    ``round_1``, ``round_2``: the signed envelopes of the broadcasts.
    """
    participants = tuple(
        (party, Participant(role=hello.role, nonce=hello.nonce, ephemeral=hello.ephemeral))
        for party, hello in sorted(hellos.items())
    )
    return encode(
        ReshareRecord(
            version=VERSION,
            k=complete.k,
            fields=complete.fields,
            participants=participants,
            round_1=round_1,
            round_2=round_2,
        )
    )


def verify_preimage(preimage: bytes, known_quorum: Description | None = None) -> ReshareStatement:
    """Verify and decode the public record of a reshare.

    ``known_quorum``: the old quorum as the caller knows it. Raises Malformed if the record is invalid or describes
    another old quorum.
    """
    record = decode(ReshareRecord, preimage)
    try:
        return _verify(record, TH("digest/reshare", preimage), known_quorum)
    except (ValueError, Blame, Abort) as error:
        raise Malformed(f"reshare statement: {error}") from error


def _verify(record: ReshareRecord, digest: bytes, known_quorum: Description | None) -> ReshareStatement:
    fields, old = record.fields, description_in(record.fields)
    if record.version not in READABLE or old is None or (known_quorum is not None and known_quorum != old):
        raise ValueError("the version is unknown, or the old quorum is not the expected one")
    group = group_of(old.scheme)
    new_t, new_identities, d = fields.new_t, fields.new_identities, fields.deletions_required
    for t, identities in ((old.t, old.identities), (new_t, new_identities)):
        check_quorum(t, identities)
        if list(identities) != sorted(identities):
            raise ValueError("identities not sorted")
    n = len(old.identities)
    if d is None or d not in deletions_range(n, old.t) or len(old.public_shares) != n or record.k < 1:
        raise ValueError("deletions_required, the attempt number or the number of public shares is wrong")
    participants = dict(record.participants)
    if [party for party, _ in record.participants] != sorted(participants):
        raise ValueError("participants not sorted")
    if not set(new_identities) <= set(participants) <= set(new_identities) | set(old.identities):
        raise ValueError("a participant is of neither quorum, or a new party is missing")
    sid = attempt_sid(fields, record.k, participants, record.version)
    promises, openings = _broadcasts(record, sid)
    dealers = tuple(party for party, promise in promises.items() if promise.commitment)
    if not set(dealers) <= set(old.identities) or len(dealers) < d - (n - old.t + 1) + old.t:
        raise ValueError("there are too few dealers, or one of them is not in the old quorum")
    expected = expected_constant_terms(group, old.identities, old.public_shares, dealers)
    commitments = {dealer: promises[dealer].commitment for dealer in dealers}
    public_key = group.decode(old.public_key)
    _, feldman = joint_polynomial(group, sid, new_t, expected, public_key, commitments, openings)
    return ReshareStatement(
        rid=TH("rid", sid),
        k=record.k,
        d=d,
        digest=digest,
        old=old,
        gid_new=TH("gid", digest),
        new_identities=new_identities,
        new_t=new_t,
        dealers=dealers,
        receipts={dealer: promises[dealer].receipt for dealer in dealers},
        feldman=feldman,
        public_shares=tuple(evaluate(group, feldman, x) for x in ranks(new_identities).values()),
        kits=named_kits(promises, old.public_key),
    )


def _broadcasts(record: ReshareRecord, sid: bytes) -> tuple[dict[bytes, Promise], dict[bytes, Opening]]:
    senders = [party for party, _ in record.participants]
    promises = _opened(record.round_1, 1, sid, senders, Promise, record.version)
    published = _opened(record.round_2, 2, sid, senders, ReshareOpening, record.version)
    # A participant could later replace its message of round 1. So compare the messages with their hashes (echoes),
    # which all parties signed in round 2.
    echo = echo_of(sid, 1, record.round_1)
    if any(message.echo != echo for message in published.values()):
        raise ValueError("a hash (echo) in round 2 does not match the broadcasts of round 1")
    return promises, dealer_openings(promises, {party: message.opening for party, message in published.items()})


def _opened(
    envelopes: tuple[bytes, ...], number: int, sid: bytes, senders: Sequence[bytes], kind: type[M], version: int
) -> dict[bytes, M]:
    """Verify the signed broadcasts of one round, given in the order of ``senders``. Return the messages by sender."""
    messages = {}
    for sender, body in zip(senders, envelopes, strict=True):
        payload = open_body(Frame(number, sender, BROADCAST, body), "message", sid, version)
        if payload is None:
            raise ValueError(f"a broadcast of round {number} has no valid signature for this attempt")
        messages[sender] = decode(kind, payload)
    return messages


def named_kits(promises: Mapping[bytes, Promise], public_key: bytes) -> dict[bytes, bytes]:
    """Return the certificate of each recovery kit that any participant names, by id. Raises Blame for a wrong one."""
    findings, kits = Findings(), dict[bytes, bytes]()
    for party, promise in promises.items():
        with findings.checking(party):
            kits |= certificates_by_id(promise.kits, public_key)
    findings.raise_if_any()
    return kits


def dealer_openings(
    promises: Mapping[bytes, Promise], published: Mapping[bytes, Opening | None]
) -> dict[bytes, Opening]:
    """Return the openings of all dealers, by dealer.

    Raises Blame for a party that sent only a commitment or only an opening.
    """
    findings, openings = Findings(), {}
    for party, promise in promises.items():
        opening = published[party]
        with findings.checking(party):
            if len(promise.commitment) != (32 if opening else 0):
                raise Malformed("a dealer's commitment or opening is missing, or the commitment has a wrong length")
            if opening:
                openings[party] = opening
    findings.raise_if_any()
    return openings


def joint_polynomial(
    group: Group,
    sid: bytes,
    new_t: int,
    expected: Mapping[bytes, GroupPoint],
    public_key: GroupPoint,
    commitments: Mapping[bytes, bytes],
    openings: Mapping[bytes, Opening],
) -> tuple[dict[bytes, tuple[GroupPoint, ...]], tuple[GroupPoint, ...]]:
    """Verify the dealers' openings. Return each dealer's Feldman points, and the sum over all dealers.

    ``expected``: the first point that each dealer must have (see `expected_constant_terms`). Raises Blame for dealers
    with a wrong opening or first point. Raises Abort if the sum is degenerate or belongs to another public key.
    """
    points = check_openings(group, sid, new_t, commitments, openings, {})
    findings = Findings()
    for dealer, dealt in points.items():
        with findings.checking(dealer):
            if dealt[0] != expected[dealer]:
                raise Malformed("a constant term does not match the dealer's share")
    findings.raise_if_any()
    feldman = add_commitments(group, points.values())
    check_feldman(group, feldman)
    if feldman[0] != public_key:
        raise Abort("the dealt shares do not add up to the public key")
    return points, feldman
