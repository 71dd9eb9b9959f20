"""ECDSA signing: the protocol DKLs23, with three rounds after the hello (cryptography.md, section 8).

    0   hello, whose role names the multiplication
    1   broadcast  commitment to the nonce point;   private  oblivious transfers                   4,720 B
    2   private    multiplication, nonce point, public key share, values to check them, echo     44,068 B
    3   broadcast  signature share                                                                   64 B

Every two signers run two multiplications (`mpc.mul`). Each signer's nonce and key share are multiplied by a random
secret of the other signer.

The echo is a hash of the broadcasts of round 1, by which the signers notice if they received different ones. A session
is never resumed or replayed, because a nonce that is used twice reveals the key. The random bytes come from the
operating system and are hashed with the key share and all received messages (`mpc.protocol.SystemRng`).
"""

from __future__ import annotations

import hmac
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from mpc import derive
from mpc.channel import Channel, Session
from mpc.errors import Abort, Blame, CheckFailed, Malformed, UnsupportedSigners
from mpc.findings import Findings
from mpc.group import SECP256K1, Point
from mpc.hashing import TH, XOF
from mpc.identity import Identity
from mpc.mul import MulReceiver, MulSender, verify_extension
from mpc.params import SIGNER_ROLE
from mpc.protocol import Checkpoint, Protocol, Release, Rng, scoped
from mpc.secret import Confidential
from mpc.shares import PairState, Share
from mpc.sharing import lagrange, ranks
from mpc.signature import Signature, assemble
from mpc.signers import check_share_use, open_with_share, quorum_fields
from mpc.wire import Commitment, SignExtension, SignFields, SignProduct, SignShare

__all__ = ["ClaimSid", "PairCheck", "Release", "SignRequest", "Signature", "sign"]

_GROUP = SECP256K1
_WIDE = 48
_CHECKS_FAILED = "the checks of round 2 failed"
EXTENSION_FAILED = "the OT extension check failed"


@dataclass(frozen=True)
class SignRequest:
    """One request to sign: the digest, the path of the child key, the number of signers and the room.

    ``index``: the request's position in its batch. Raises ValueError for a digest that is not 32 bytes, and for an
    invalid path or index.
    """

    room: str
    size: int
    digest: bytes
    path: tuple[int, ...] = ()
    index: int = 0

    def __post_init__(self) -> None:
        if len(self.digest) != 32:
            raise ValueError("a digest must be 32 bytes")
        derive.parse_path(self.path)
        if not 0 <= self.index < 2**31:
            raise ValueError("an index of a batch must be 0 … 2^31 − 1")


@dataclass(frozen=True)
class ClaimSid(Checkpoint):
    """The checkpoint before this party uses its oblivious-transfer state in a session.

    The driver durably records the session id ``sid`` (32 B). It throws an exception if the id was used with this share
    before. A cloned machine could repeat a session id, which would reveal secrets to the counterparty.
    """

    sid: bytes


@dataclass(frozen=True, eq=False)
class PairCheck(Confidential, Checkpoint):
    """The checkpoint at which the driver checks an oblivious-transfer message of ``peer`` (cryptography.md, section 5).

    The driver refuses a banned peer. Otherwise it calls ``verify``, for one message of the peer at a time. If
    ``verify`` raises CheckFailed, the driver durably bans the peer before the protocol continues.
    """

    peer: bytes
    psid: bytes
    verify: Callable[[], Any]


def sign(
    me: Identity,
    share: Share,
    pairs: Mapping[bytes, PairState],
    request: SignRequest,
    rng: Rng,
) -> Protocol[Signature]:
    """Sign ``request.digest`` with the shared key, or with its child at ``request.path``.

    Raises ValueError if the request does not fit this share, ParameterMismatch if the signers' requests differ, Blame
    for cheating parties, and Abort for a failure without a known culprit. If a Blame has ``ban`` set, the
    oblivious-transfer state with each culprit must be destroyed. Raises UnsupportedSigners after the hello round if
    a signer doesn't offer this multiplication.
    """
    if share.scheme != "ecdsa":
        raise ValueError("not an ECDSA share: sign with an ECDSA key")
    check_share_use(me, share, request.size, rng)

    fields = sign_fields(share, request)
    session = yield from open_with_share(me, share, "sign", fields, rng, index=request.index, role=SIGNER_ROLE)
    check_pairs(session, share, pairs)
    yield from claim_session(session)
    return (yield from run_signing(session, share, pairs, request, rng))


def check_pairs(session: Channel, share: Share, pairs: Mapping[bytes, PairState]) -> None:
    """Raise Abort if this party lacks the oblivious-transfer state with another signer.

    The state must belong to the same generation of shares as ``share``.
    """
    if any(peer not in pairs or pairs[peer].gid != share.gid for peer in session.others):
        advice = "refresh the key, or if a party is gone, reshare the key without it"
        raise Abort(f"this party has no OT set-up with one of the signers: {advice}")


def claim_session(session: Session) -> Protocol[None]:
    """Check the other signers' offers and claim the session id, before any use of the oblivious-transfer state."""
    if unsupported := [peer for peer in session.others if not f"{session.roles[peer]}+".startswith(f"{SIGNER_ROLE}+")]:
        raise UnsupportedSigners(unsupported)
    yield ClaimSid(session.sid)


def run_signing(
    session: Channel, share: Share, pairs: Mapping[bytes, PairState], request: SignRequest, rng: Rng
) -> Protocol[Signature]:
    """Run the signing rounds after `claim_session`.

    All signers must have agreed on the request. Each request needs a session id of its own.
    """
    delta, child_key = derive.offset(share.public_key, share.chain_code, request.path)
    signer = _Signer(session, share, pairs, delta, rng)
    round_1 = yield from session.exchange(
        1,
        broadcast=Commitment(commitment=signer.commitment),
        private=signer.extensions,
        broadcasters=session.others,
        senders=session.others,
    )
    commitments = {party: message.commitment for party, message in round_1.broadcasts(Commitment).items()}
    extensions = round_1.privates(SignExtension)
    for peer in session.others:
        yield from _check_extension(signer, pairs[peer], extensions[peer].extension)

    round_2 = yield from session.exchange(2, private=signer.products(), senders=session.others)
    nonce_point = signer.check_products(commitments, round_2.privates(SignProduct), _GROUP.decode(child_key))

    x_of_nonce = int.from_bytes(nonce_point.to_bytes()[1:], "big")
    if x_of_nonce % _GROUP.order == 0:
        raise Abort("the nonce's x-coordinate is zero")
    own = signer.signature_share(request.digest, x_of_nonce)
    yield Release(session.sid, session.others)
    round_3 = yield from session.exchange(3, broadcast=own, broadcasters=session.others)
    return assemble(round_3.broadcasts(SignShare), nonce_point, request.digest, child_key)


def sign_fields(share: Share, request: SignRequest) -> SignFields:
    """Return the parameters on which all signers must agree, among them the digest and the path of the child key."""
    return SignFields(
        **quorum_fields(share, request.room, request.size),
        digest=request.digest,
        path=tuple(request.path),
        index=request.index,
    )


def _check_extension(signer: _Signer, pair: PairState, extension: bytes) -> Protocol[None]:
    """Check a peer's oblivious-transfer message. Raises Blame with ``ban`` if the peer cheated.

    The driver runs the check and durably bans a cheater before the protocol continues (see `PairCheck`).
    """
    psid = _psid(signer.sid, pair.alice_pair)
    try:
        checked = yield PairCheck(pair.peer, psid, lambda: verify_extension(pair.alice, psid, extension))
    except CheckFailed as error:
        raise Blame({pair.peer}, EXTENSION_FAILED, ban=True) from error
    signer.senders[pair.peer] = checked


class _Signer(Confidential):
    """One signer's state between the rounds. It exists in memory only."""

    def __init__(self, session: Channel, share: Share, pairs: Mapping[bytes, PairState], delta: int, rng: Rng) -> None:
        self.sid = session.sid
        self.senders: dict[bytes, MulSender] = {}
        self._session = session
        self._rng = rng
        self._nonce = _GROUP.random_scalar(rng.draw, "nonce")
        self._phi = _GROUP.random_scalar(rng.draw, "phi")
        self._key = _signing_key(session, share, pairs, delta)
        self._nonce_point = _GROUP.base_mul(self._nonce)
        self._key_point = _GROUP.base_mul(self._key)
        if self._key_point.is_identity:
            raise Abort("the additive key share is zero")
        self._blind = rng.draw("blind", 32)
        self.commitment = _commit(self.sid, session.me.public, self._nonce_point.to_bytes(), self._blind)
        self.extensions: dict[bytes, SignExtension] = {}
        self._receivers: dict[bytes, MulReceiver] = {}
        for peer in session.others:
            psid = _psid(self.sid, pairs[peer].bob_pair)
            draw = scoped(rng, f"bob/{peer.hex()}")
            self._receivers[peer], message = MulReceiver.start(pairs[peer].bob, psid, draw)
            self.extensions[peer] = SignExtension(extension=message)
        self._products: dict[bytes, tuple[int, int]] = {}
        # Sums for the signature share. `_take_product` adds each counterparty's values.
        self._mask, self._u, self._v = self._phi, 0, 0

    def products(self) -> dict[bytes, SignProduct]:
        """Return this party's multiplication message to each counterparty."""
        messages = {}
        for peer, sender in self.senders.items():
            (c_u, c_v), product = sender.multiply(self._nonce, self._key, scoped(self._rng, f"alice/{peer.hex()}"))
            self._products[peer] = c_u, c_v
            messages[peer] = SignProduct(
                product=product,
                nonce_point=self._nonce_point.to_bytes(),
                blind=self._blind,
                key_point=self._key_point.to_bytes(),
                gamma_u=_GROUP.base_mul(c_u).to_bytes(),
                gamma_v=_GROUP.base_mul(c_v).to_bytes(),
                psi=_GROUP.encode_scalar(self._phi - self._receivers[peer].b),
                echo=self._session.echo,
            )
        return messages

    def check_products(
        self, commitments: Mapping[bytes, bytes], messages: Mapping[bytes, SignProduct], child_key: Point
    ) -> Point:
        """Check the multiplication messages of all counterparties and return the nonce point R.

        All checks run before any party is blamed, and the error does not reveal which check failed.
        """
        findings = Findings()
        nonce_points, key_points = [self._nonce_point], [self._key_point]
        for peer, message in messages.items():
            with findings.checking(peer):
                if not hmac.compare_digest(
                    _commit(self.sid, peer, message.nonce_point, message.blind), commitments[peer]
                ):
                    raise Malformed("the nonce does not match its commitment")
            with findings.checking(peer):
                nonce_point, key_point = self._take_product(peer, message)
                nonce_points.append(nonce_point)
                key_points.append(key_point)
        findings.raise_if_any(_CHECKS_FAILED)
        self._session.check_echo(self._session.echo, {peer: message.echo for peer, message in messages.items()})
        if _GROUP.combine(key_points) != child_key:
            raise Abort("the parties' key shares do not add up to the public key")
        total = _GROUP.combine(nonce_points)
        if total.is_identity:
            raise Abort("the nonces add up to zero")
        return total

    def signature_share(self, digest: bytes, x_of_nonce: int) -> SignShare:
        """Return this party's signature share, the numbers w and u.

        The sum of all parties' w, divided by the sum of all u, is the value s of the signature.
        """
        u = _GROUP.mul_add(self._nonce, self._mask, self._u)
        v = _GROUP.mul_add(self._key, self._mask, self._v)
        w = _GROUP.mul_add(x_of_nonce, v, _GROUP.mul_add(int.from_bytes(digest, "big"), self._phi))
        return SignShare(w=_GROUP.encode_scalar(w), u=_GROUP.encode_scalar(u))

    def _take_product(self, peer: bytes, message: SignProduct) -> tuple[Point, Point]:
        """Check one peer's multiplication message and add its values to the sums for the signature share.

        Return the peer's nonce point and public key share. Raises Malformed for an invalid message, and CheckFailed if
        the nonce or key share that the peer multiplied does not belong to these points.
        """
        receiver = self._receivers[peer]
        d_u, d_v = receiver.finish(message.product)
        nonce_point, key_point = _GROUP.decode(message.nonce_point), _GROUP.decode(message.key_point)
        consistent = [
            _is_multiple(receiver.b, point, d, _GROUP.decode(gamma))
            for point, d, gamma in ((nonce_point, d_u, message.gamma_u), (key_point, d_v, message.gamma_v))
        ]
        if not all(consistent):
            raise CheckFailed("consistency")
        c_u, c_v = self._products[peer]
        self._mask = _GROUP.sum_scalars((self._mask, _GROUP.decode_scalar(message.psi)))
        self._u = _GROUP.sum_scalars((self._u, c_u, d_u))
        self._v = _GROUP.sum_scalars((self._v, c_v, d_v))
        return nonce_point, key_point


def _is_multiple(chi: int, point: Point, d: int, gamma: Point) -> bool:
    """Return whether chi·point = d·G + gamma, in constant time."""
    image = _GROUP.add(_GROUP.base_mul(d), gamma)
    return not image.is_identity and hmac.compare_digest(_GROUP.ecdh_image(image), _GROUP.ecdh(point, chi))


def _signing_key(session: Channel, share: Share, pairs: Mapping[bytes, PairState], delta: int) -> int:
    """Return this party's additive share of the child key: its key share times its Lagrange coefficient, plus a mask.

    The masks are new in each session, and those of all signers add up to zero. The signer with the lowest x also adds
    the offset ``delta`` of the child key.
    """
    all_xs = ranks(share.identities)
    xs = {party: all_xs[party] for party in session.parties}
    key = _GROUP.mul_add(lagrange(_GROUP, share.x, xs.values()), share.scalar)
    for peer in session.others:
        mask = _GROUP.reduce(XOF(_WIDE, "zero-share", session.sid, pairs[peer].zero_seed.reveal()))
        key = _GROUP.mul_add(1 if xs[peer] > share.x else -1, mask, key)
    return _GROUP.mul_add(1, key, delta) if share.x == min(xs.values()) else key


def _psid(sid: bytes, pair: bytes) -> bytes:
    return TH("pair/mul", sid, pair)


def _commit(sid: bytes, party: bytes, nonce_point: bytes, blind: bytes) -> bytes:
    return TH("com/nonce", sid, party, nonce_point, blind)
