"""Tests of signing with FROST.

A second library must accept the signatures, and sessions with different requests must end early.
"""

from typing import Any

import pytest
from coincurve import PublicKeyXOnly
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from mpc.envelope import make_body, make_header
from mpc.errors import Abort, ParameterMismatch
from mpc.frost import signing
from mpc.frost.core import Nonces
from mpc.frost.keys import signing_key
from mpc.frost.signing import FrostRequest, frost_sign
from mpc.hello import hello_session
from mpc.protocol import Checkpoint, Frame, Release, SeededRng, SystemRng
from mpc.shares import Share
from mpc.sign import SignRequest
from tests.mpc.simulator import Network, Stalled, identities, identity, key, refuse, run_sign
from tests.references import secp256k1

SCHEMES = ("ed25519", "bip340")
PARTIES = identities("ABC")
A, B, C = (one.public for one in PARTIES)
MESSAGE = b"a message of any length"


def request(size: int = 2, **more: Any) -> FrostRequest:
    return FrostRequest(**{"room": "room", "size": size, "message": MESSAGE, **more})


def is_valid(scheme: str, public_key: bytes, message: bytes, signature: bytes) -> bool:
    """Verify the signature with OpenSSL, or with the independent code for BIP340."""
    if scheme == "bip340":
        return secp256k1.verify(public_key[-32:], message, signature)
    try:
        Ed25519PublicKey.from_public_bytes(public_key).verify(signature, message)
    except InvalidSignature:
        return False
    return True


def assert_signs(results: dict[bytes, Any], names: str, what: FrostRequest) -> bytes:
    """Sign, and return the signature. Fail if the signers' signatures differ or are not valid under the derived key."""
    signers = identities(names)
    outcomes = run_sign(results, signers, what)
    assert {type(outcome) for outcome in outcomes.values()} == {bytes}, outcomes
    assert len(set(outcomes.values())) == 1
    share: Share = results[signers[0].public].share
    public = signing_key(share.scheme, share.public_key, share.chain_code, what.path, what.tweak).public
    signature: bytes = outcomes[signers[0].public]
    assert len(signature) == 64
    assert is_valid(share.scheme, public.to_bytes(), what.message, signature)
    return signature


@pytest.mark.parametrize(
    ("names", "t", "signers"),
    [
        ("AB", 2, "AB"),
        ("ABC", 2, "AB"),
        ("ABC", 2, "AC"),
        ("ABC", 2, "BC"),
        ("ABC", 2, "ABC"),
        ("ABC", 3, "ABC"),
        ("ABCDE", 3, "ACE"),
        ("ABCDE", 3, "BCDE"),
        ("ABCDE", 3, "ABCDE"),
    ],
)
@pytest.mark.parametrize("scheme", SCHEMES)
def test_any_t_parties_sign_and_a_second_library_verifies(scheme: str, names: str, t: int, signers: str) -> None:
    results = key(names, t, scheme)
    assert_signs(results, signers, request(len(signers)))
    assert_signs(results, signers, request(len(signers), path=(0, 44)))


@pytest.mark.parametrize("path", [(), (7,), (2**31 - 1, 0, 3)], ids=str)
@pytest.mark.parametrize("tweak", [None, b"", bytes(range(32))], ids=["no tweak", "no script tree", "root"])
@pytest.mark.parametrize("names", ["ABC", "ABD", "ABE", "ABF"])
def test_derived_and_taproot_keys_of_both_parities_sign(names: str, path: tuple[int, ...], tweak: bytes | None) -> None:
    """BIP340 treats public keys with odd and even y differently. With four test keys, both kinds probably occur."""
    results = key(names, 2, "bip340")
    signature = assert_signs(results, names[:2], request(path=path, tweak=tweak))
    share = results[identity("A").public].share
    public = signing_key("bip340", share.public_key, share.chain_code, path, tweak).public.to_bytes()
    assert PublicKeyXOnly(public[1:]).verify(signature, MESSAGE)


@pytest.mark.parametrize("message", [b"", b"\x00", bytes(32), bytes(5000)], ids=len)
@pytest.mark.parametrize("scheme", SCHEMES)
def test_messages_of_any_length_are_signed(scheme: str, message: bytes) -> None:
    assert_signs(key("ABC", 2, scheme), "AC", request(message=message))


@pytest.fixture
def no_nonces(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make a test fail if a signer makes a nonce."""
    monkeypatch.setattr(Nonces, "fresh", lambda *_: pytest.fail("a nonce was made"))


@pytest.mark.parametrize("scheme", SCHEMES)
@pytest.mark.parametrize(
    ("field", "other"),
    [
        ("size", {"size": 3}),
        ("message", {"message": MESSAGE + b"!"}),
        ("path", {"path": (1,)}),
    ],
)
def test_no_nonce_is_made_if_the_requests_differ(
    scheme: str, field: str, other: dict[str, Any], no_nonces: None
) -> None:
    outcomes = run_sign(key("ABC", 2, scheme), PARTIES[:2], request(), others={B: request(**other)})
    assert isinstance(outcomes[A], ParameterMismatch)
    assert outcomes[A].field == field
    assert isinstance(outcomes[B], ParameterMismatch | Stalled)


def test_hello_of_a_stranger_is_ignored() -> None:
    """A party outside the quorum must not take the place of a signer."""
    results, honest, room = key("ABC", 2, "ed25519"), Network(), hello_session("room", 0)
    run_sign(results, PARTIES[:2], request(), honest)
    hello = next(frame.body[99:-64] for frame in honest.sent if frame.round == 0)
    stranger = identity("Z")
    body = make_body(stranger, make_header("hello", 0, room, stranger.public, b""), hello)
    crowded = Network(sent=[Frame(0, stranger.public, b"", body)])
    assert type(run_sign(results, PARTIES[:2], request(), crowded)[A]) is bytes


def test_request_with_a_tweak_does_not_match_one_without(no_nonces: None) -> None:
    """A hello must state that there is no tweak. If it left the value out, it would match a request with any tweak."""
    results = key("ABC", 2, "bip340")
    for first, second in ((None, b""), (b"", None), (bytes(32), None), (None, bytes(32))):
        outcomes = run_sign(results, PARTIES[:2], request(tweak=first), others={B: request(tweak=second)})
        assert {outcome.field for outcome in outcomes.values()} == {"tweak"}


@pytest.mark.parametrize("scheme", SCHEMES)
def test_no_share_is_sent_if_the_driver_refuses_the_release(scheme: str) -> None:
    network = Network(on_checkpoint=refuse(B, Release))
    outcomes = run_sign(key("ABC", 2, scheme), PARTIES, request(3), network)
    assert [type(outcomes[party]) for party in (A, B, C)] == [Stalled, Abort, Stalled]
    assert {frame.sender for frame in network.sent if frame.round == 2} == {A, C}
    [release] = network.checkpoints[B]
    assert isinstance(release, Release)
    assert release.peers == (A, C)


@pytest.mark.parametrize("scheme", SCHEMES)
def test_nonces_are_deleted_before_a_share_is_sent(scheme: str, monkeypatch: pytest.MonkeyPatch) -> None:
    made: list[Nonces] = []
    fresh = Nonces.fresh

    def watched(*arguments: Any) -> Nonces:
        made.append(fresh(*arguments))
        return made[-1]

    def gone(party: bytes, checkpoint: Checkpoint) -> None:
        with pytest.raises(RuntimeError, match="used"):
            made[[A, B].index(party)].take()

    monkeypatch.setattr(signing.Nonces, "fresh", watched)
    network = Network(on_checkpoint=gone)
    assert type(run_sign(key("ABC", 2, scheme), PARTIES[:2], request(), network)[A]) is bytes
    assert len(made) == 2


def test_randomness_from_a_seed_is_refused() -> None:
    with pytest.raises(ValueError, match="operating system"):
        next(frost_sign(PARTIES[0], key("ABC", 2, "ed25519")[A].share, request(), SeededRng(bytes(32))))


@pytest.mark.parametrize(
    ("owner", "scheme", "what", "reason"),
    [
        ("A", "ecdsa", {}, "not a FROST share"),
        ("B", "bip340", {}, "not a share of this party"),
        ("A", "bip340", {"size": 1}, "2 to 3 parties"),
        ("A", "ed25519", {"size": 4}, "2 to 3 parties"),
        ("A", "ed25519", {"tweak": b""}, "only BIP340"),
        ("A", "bip340", {"tweak": bytes(31)}, "32-byte root"),
        ("A", "ed25519", {"path": (2**31,)}, "hardened"),
        ("A", "ed25519", {"index": -1}, "index"),
        ("A", "ed25519", {"index": 2**31}, "index"),
    ],
)
def test_invalid_requests_are_refused(owner: str, scheme: str, what: dict[str, Any], reason: str) -> None:
    share = key("ABC", 2, scheme)[identity(owner).public].share
    with pytest.raises(ValueError, match=reason):
        next(frost_sign(identity("A"), share, request(**what), SystemRng()))


def test_frost_share_does_not_sign_ecdsa() -> None:
    with pytest.raises(ValueError, match="not an ECDSA share"):
        run_sign(key("ABC", 2, "bip340"), PARTIES[:2], SignRequest(room="room", size=2, digest=bytes(32)))


def test_second_library_refuses_invalid_signatures() -> None:
    """Test `is_valid`, with which the other tests verify signatures."""
    for scheme in SCHEMES:
        results = key("ABC", 2, scheme)
        signature = assert_signs(results, "AB", request())
        public_key = results[A].share.public_key
        assert not is_valid(scheme, public_key, MESSAGE + b"!", signature)
        assert not is_valid(scheme, public_key, MESSAGE, signature[:32] + signature[:32])
