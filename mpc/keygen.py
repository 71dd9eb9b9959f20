"""Distributed key generation, and the set-up of each pair of parties for ECDSA (cryptography.md, section 7).

The protocol is PedPop with committed polynomials:

    0   hello
    1   broadcast  commitment to the sender's polynomial, its proofs and its part of the chain code
    2   broadcast  opening of the commitment, echo
        private    sub-share, part of the chain code, key for the set-up
    3   private    answer in the set-up, echo
    4   broadcast  digest of the result, proof of the new share
        private    last message of the set-up

The echo is a hash of the previous broadcasts, by which the parties notice if they received different ones. The set-up
prepares oblivious transfers between two parties. Only ECDSA needs it, so other schemes skip round 3.

The relay can read broadcasts, so the parties send the chain code in private. With the chain code, the relay could
compute every derived public key.

Before the new key is used, every party must confirm with a signed ``STORED`` receipt that it has stored its share.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from mpc.channel import Received, Session, open_session
from mpc.dealing import Dealing, check_deals, check_openings
from mpc.errors import Malformed
from mpc.findings import Findings
from mpc.group import Point as GroupPoint
from mpc.hashing import TH
from mpc.identity import Identity
from mpc.outcome import check_feldman, check_outcomes, make_outcome, sum_sub_shares
from mpc.params import FORMAT
from mpc.protocol import Protocol, Rng, scoped
from mpc.schemes import group_of, scheme_of
from mpc.secret import Confidential, Secret
from mpc.setup import PairSetup, answer_setups, finish_setups
from mpc.shares import PairState, Share, chain_code_hash, check_quorum
from mpc.sharing import add_commitments, evaluate, ranks
from mpc.wire import (
    Commitment,
    Count,
    Description,
    EchoedOutcome,
    Hash,
    Identities,
    KeygenDeal,
    KeygenFields,
    KeygenOpening,
    Message,
    Outcome,
    Point,
    Points,
    Puncturing,
    SetupKey,
    Text,
    decode,
    encode,
)


@dataclass(frozen=True)
class KeygenConfig:
    """The parameters of a key generation.

    Raises ValueError for an unknown scheme, for an identity that occurs twice, and for t or n outside 2 ≤ t ≤ n ≤ 32.
    """

    room: str
    scheme: str
    t: int
    identities: tuple[bytes, ...]

    def __post_init__(self) -> None:
        group_of(self.scheme)
        check_quorum(self.t, self.identities)
        object.__setattr__(self, "identities", tuple(sorted(self.identities)))

    def fields(self) -> KeygenFields:
        """Return the parameters that this party states in its hello."""
        return KeygenFields(
            room=self.room, scheme=self.scheme, t=self.t, n=len(self.identities), identities=self.identities
        )


class KeygenStatement(Message):
    """The public result of a key generation. The hash of its encoding is the digest that all parties sign."""

    version: Count
    room: Text
    scheme: Text
    t: Count
    identities: Identities
    sid: Hash
    feldman: Points
    public_shares: Points
    public_key: Point
    chain_code_hash: Hash

    @property
    def gid(self) -> bytes:
        return TH("gid", self.sid)

    @property
    def digest(self) -> bytes:
        """The hash of this statement (32 B). Each party signs it in its ``STORED`` receipt."""
        return TH("digest/keygen", encode(self))

    @property
    def description(self) -> Description:
        """The public description of the new quorum.

        In a later reshare its parties sign the description, so that joining parties can trust it.
        """
        return Description(
            scheme=self.scheme,
            gid=self.gid,
            t=self.t,
            identities=self.identities,
            public_key=self.public_key,
            public_shares=self.public_shares,
            chain_code_hash=self.chain_code_hash,
        )


@dataclass(frozen=True, eq=False)
class KeygenResult(Confidential):
    """The result of a key generation at one party.

    ``share`` and ``pairs`` are secret and must be encrypted before they are stored. ``preimage``: the encoded public
    `KeygenStatement`, whose hash is ``digest``. ``importer``: the party that knows an imported key.
    """

    sid: bytes
    gid: bytes
    share: Share
    pairs: dict[bytes, PairState]
    digest: bytes
    preimage: bytes
    importer: bytes | None = None


def keygen(me: Identity, config: KeygenConfig, rng: Rng) -> Protocol[KeygenResult]:
    """Run a key generation. Raises ValueError if ``me`` is not among the identities.

    Raises ParameterMismatch, before any secret is sent, if the parties' parameters differ. Raises Abort for a failure
    without a known culprit, else Blame. A Blame has ``evidence`` for a wrong sub-share, and ``ban`` for inconsistent
    oblivious transfers.
    """
    if me.public not in config.identities:
        raise ValueError("add this party's public key to `config.identities`")
    group, t, xs = group_of(config.scheme), config.t, ranks(config.identities)
    pairwise = scheme_of(config.scheme).pairwise
    x = xs[me.public]
    session = yield from open_session(
        me, "keygen", "party", config.fields(), room=config.room, size=len(xs), coordinates=xs, rng=rng
    )
    others = session.others

    chain_part = rng.draw("chain-code", 32)
    dealing = Dealing(group, session.sid, me.public, t, scoped(rng, "dealing"), attached=chain_part)
    round_1 = yield from session.exchange(1, broadcast=Commitment(dealing.commitment), broadcasters=others)
    commitments = {party: message.commitment for party, message in round_1.broadcasts(Commitment).items()}

    peers = others if pairwise else ()
    setups = {peer: PairSetup(session.sid, x, peer, xs[peer], scoped(rng, f"pair/{peer.hex()}")) for peer in peers}
    echo = session.echo
    round_2 = yield from session.exchange(
        2,
        broadcast=KeygenOpening(echo=echo, opening=dealing.opening),
        private={
            peer: KeygenDeal(deal=dealing.deal(xs[peer], chain_part), setup=setups[peer].key if pairwise else None)
            for peer in others
        },
        broadcasters=others,
        senders=others,
    )
    opened, private = round_2.broadcasts(KeygenOpening), round_2.privates(KeygenDeal)
    keys = _setup_keys(private, pairwise=pairwise)
    deals = {party: message.deal for party, message in private.items()} | {me.public: dealing.deal(x, chain_part)}
    parts = {party: deal.chain_code for party, deal in deals.items()}
    openings = {party: message.opening for party, message in opened.items()}
    points = check_openings(group, session.sid, t, commitments, openings, parts)
    session.check_echo(echo, {party: message.echo for party, message in opened.items()})
    shares = check_deals(session, group, x, points, deals, round_2.frames)
    feldman = add_commitments(group, points.values())
    check_feldman(group, feldman)
    secret = sum_sub_shares(group, shares.values(), feldman, x)
    chain_code = TH("cc", session.sid, *(parts[party] for party in config.identities))
    return (yield from finish_keygen(config, session, setups, keys, secret, feldman, chain_code, rng))


def finish_keygen(
    config: KeygenConfig,
    session: Session,
    setups: Mapping[bytes, PairSetup],
    keys: Mapping[bytes, SetupKey],
    secret: int,
    feldman: tuple[GroupPoint, ...],
    chain_code: bytes,
    rng: Rng,
) -> Protocol[KeygenResult]:
    """Run the last rounds of a key generation or import: pairwise set-ups, digest of the result, proofs of shares."""
    group, xs, me, others = group_of(config.scheme), ranks(config.identities), session.me.public, session.others
    pairwise = scheme_of(config.scheme).pairwise
    puncturings = (yield from answer_setups(session, setups, keys)) if pairwise else {}
    public_shares = {party: evaluate(group, feldman, xs[party]) for party in config.identities}
    statement = KeygenStatement(
        version=FORMAT,
        room=config.room,
        scheme=config.scheme,
        t=config.t,
        identities=config.identities,
        sid=session.sid,
        feldman=tuple(point.to_bytes() for point in feldman),
        public_shares=tuple(point.to_bytes() for point in public_shares.values()),
        public_key=feldman[0].to_bytes(),
        chain_code_hash=chain_code_hash(chain_code),
    )
    outcome = make_outcome(group, secret, me, statement.digest, rng.draw)
    if pairwise:
        round_4 = yield from session.exchange(
            4, broadcast=outcome, private=puncturings, broadcasters=others, senders=others
        )
        outcomes = round_4.broadcasts(Outcome)
    else:
        outcomes, round_4 = yield from _echoed_outcomes(session, outcome)
    check_outcomes(group, statement.digest, public_shares, outcomes)
    pairs = finish_setups(setups, statement.gid, round_4.privates(Puncturing))
    share = Share(
        config.scheme,
        statement.gid,
        config.t,
        config.identities,
        xs[me],
        Secret(group.encode_scalar(secret)),
        feldman,
        chain_code,
    )
    return KeygenResult(session.sid, statement.gid, share, pairs, statement.digest, encode(statement))


def _setup_keys(private: Mapping[bytes, KeygenDeal], *, pairwise: bool) -> dict[bytes, SetupKey]:
    """Return the keys for the pairwise set-ups, received in round 2, by sender. Only ECDSA has such set-ups.

    Raises Blame for a party whose key is missing, or that sent a key for a scheme without set-ups.
    """
    findings, keys = Findings(), {}
    for peer, message in private.items():
        with findings.checking(peer):
            if (message.setup is not None) != pairwise:
                raise Malformed("a set-up key is missing, or was sent although the scheme has no set-ups")
            if message.setup is not None:
                keys[peer] = message.setup
    findings.raise_if_any()
    return keys


def _echoed_outcomes(session: Session, outcome: Outcome) -> Protocol[tuple[dict[bytes, Outcome], Received]]:
    """Run the last round for a scheme without pairwise set-ups, and return the received messages.

    Raises Abort if the parties have received different broadcasts in round 2.
    """
    echo = session.echo
    round_4 = yield from session.exchange(
        4, broadcast=EchoedOutcome(echo=echo, outcome=outcome), broadcasters=session.others
    )
    messages = round_4.broadcasts(EchoedOutcome)
    session.check_echo(echo, {party: message.echo for party, message in messages.items()})
    return {party: message.outcome for party, message in messages.items()}, round_4


def verify_preimage(preimage: bytes) -> KeygenStatement:
    """Decode and verify the public result of a key generation. Raises Malformed if any part of it is inconsistent."""
    statement = decode(KeygenStatement, preimage)
    try:
        group = group_of(statement.scheme)
        check_quorum(statement.t, statement.identities)
    except ValueError as error:
        raise Malformed(f"keygen statement: {error}") from error
    if statement.version != FORMAT or list(statement.identities) != sorted(statement.identities):
        raise Malformed("keygen statement: unknown version, or identities not sorted")
    if len(statement.feldman) != statement.t or statement.public_key != statement.feldman[0]:
        raise Malformed("keygen statement: not t points, or the first point is not the public key")
    feldman = tuple(group.decode(point) for point in statement.feldman)
    expected = [evaluate(group, feldman, x) for x in ranks(statement.identities).values()]
    if [group.decode(point) for point in statement.public_shares] != expected:
        raise Malformed("keygen statement: public shares do not lie on the polynomial")
    return statement
