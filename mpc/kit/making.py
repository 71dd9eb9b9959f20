"""The session in which all parties of a key make a kit. It is never resumed.

0   hello      states the key, its generation, the custodians and their threshold; all must agree
1   broadcast  consent to the header; no part is sent before all parties have agreed
2   private    the sender's part, to each party                          18.4 kB for each custodian
3   broadcast  hash of the verified kit, so that all parties hand out the same one
"""

from __future__ import annotations

from dataclasses import dataclass

from mpc.channel import Session
from mpc.errors import Abort
from mpc.findings import Findings
from mpc.hashing import TH, XOF
from mpc.identity import Identity
from mpc.kit.header import FORMAT, Certificate, Consent, Custodian, Header, check_consent, check_custodians, consent_to
from mpc.kit.parts import Kit, Part, adds_up, check_part, make_part
from mpc.protocol import Checkpoint, Protocol, Rng
from mpc.shares import Share, chain_code_hash
from mpc.sharing import lagrange, ranks
from mpc.signers import check_share_use, open_with_share, quorum_fields
from mpc.wire import Count, Hash, Message, QuorumFields, encode


class KitFields(QuorumFields):
    """The parameters on which all parties must agree. `custodians`: a hash of their keys and owners, in order."""

    kit_threshold: Count
    custodians: Hash


class KitDigest(Message):
    """The broadcast of round 3: a hash of the whole kit."""

    digest: Hash


@dataclass(frozen=True)
class KitRequest:
    """A request for a kit with which any `threshold` of the `custodians` can recover the key."""

    room: str
    threshold: int
    custodians: tuple[Custodian, ...]


@dataclass(frozen=True)
class AskConsent(Checkpoint):
    """The checkpoint before this party signs the header.

    The driver throws an exception unless its operators agree. It records the header durably, because another party can
    then complete the certificate.
    """

    header: Header


@dataclass(frozen=True)
class ReleasePart(Checkpoint):
    """The checkpoint before this party sends its part. From then on the kit may exist, however the session ends.

    Under the share's lock, the driver checks that the share is active and in no reshare, and that its operators still
    agree. It records the encoded `certificate` durably, and allows one release for each session id.
    """

    sid: bytes
    certificate: bytes


def make_kit(me: Identity, share: Share, request: KitRequest, rng: Rng) -> Protocol[Kit]:
    """Make a kit together with all other parties of the key, and return it verified.

    Raises ValueError for an invalid request, ParameterMismatch if the parties' requests differ, Blame for a wrong
    consent or part, and Abort for a failure without a known culprit.
    """
    check_share_use(me, share, share.n, rng)
    check_custodians(request.threshold, request.custodians, share.identities)
    fields = KitFields(
        **quorum_fields(share, request.room, share.n),
        kit_threshold=request.threshold,
        custodians=TH("kit/custodians", *map(encode, request.custodians)),
    )
    session = yield from open_with_share(me, share, "kit", fields, rng)
    header = _header(session.sid, share, request)
    yield AskConsent(header)
    certificate = yield from _certify(session, header, consent_to(header, me, share, rng.draw))

    own = make_part(header, me, _summand(session, share), rng.draw)
    yield ReleasePart(session.sid, encode(certificate))
    kit = Kit(certificate, (yield from _exchange_parts(session, header, own)), share.chain_code)
    if not adds_up(kit):
        raise Abort("the parties' parts do not add up to the public key")

    digest = TH("kit/whole", encode(kit))
    round_3 = yield from session.exchange(3, broadcast=KitDigest(digest), broadcasters=session.others)
    if any(each.digest != digest for each in round_3.broadcasts(KitDigest).values()):
        raise Abort("the parties have received different kits")
    return kit


def _header(sid: bytes, share: Share, request: KitRequest) -> Header:
    return Header(
        format=FORMAT,
        sid=sid,
        scheme=share.scheme,
        gid=share.gid,
        parties=share.identities,
        feldman=tuple(point.to_bytes() for point in share.feldman),
        chain_code_hash=chain_code_hash(share.chain_code),
        threshold=request.threshold,
        custodians=request.custodians,
    )


def _certify(session: Session, header: Header, own: Consent) -> Protocol[Certificate]:
    round_1 = yield from session.exchange(1, broadcast=own, broadcasters=session.others)
    consents, findings = round_1.broadcasts(Consent), Findings()
    for party in session.others:
        with findings.checking(party):
            check_consent(header, party, consents[party])
    findings.raise_if_any()
    return Certificate(header, tuple(consents[party] for party in header.parties))


def _exchange_parts(session: Session, header: Header, own: Part) -> Protocol[tuple[Part, ...]]:
    """Return all parts. This party's own is verified by each of the others, which confirm that in round 3."""
    round_2 = yield from session.exchange(2, private=dict.fromkeys(session.others, own), senders=session.others)
    parts, findings = round_2.privates(Part), Findings()
    for party, part in parts.items():
        with findings.checking(party):
            check_part(header, party, part)
    findings.raise_if_any()
    return tuple(parts.get(party, own) for party in header.parties)


def _summand(session: Session, share: Share) -> int:
    """Return this party's additive share of the private key, with masks that add up to zero over all parties.

    Without the masks, the custodians would learn a share from each part, and t parts of a failed session would do.
    The masks come from the session's ephemeral keys, so that no stored secret can remove them later.
    """
    group, me = share.group, session.me.public
    summand = group.mul_add(lagrange(group, share.x, ranks(share.identities).values()), share.scalar)
    for peer in session.others:
        first, second = sorted((me, peer))
        mask = group.reduce(XOF(48, "kit/mask", session.sid, session.pad(first, second)))
        summand = group.mul_add(1 if first == me else -1, mask, summand)
    return summand
