"""Edge cases of key exchange on secp256k1 and with X25519, compared with OpenSSL and with Python integers."""

import hashlib
import hmac
from collections.abc import Iterator
from itertools import count
from random import Random

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from mpc.channel import Session
from mpc.errors import Blame, Malformed
from mpc.group import SECP256K1 as G
from mpc.hello import HelloRound
from mpc.protocol import SystemRng
from mpc.wire import Hello
from tests.mpc import simulator
from tests.references import edwards, secp256k1
from tests.references.secp256k1 import N, P

RANDOM = Random("ecdh")
SID = bytes(range(32))
ME, PEER = simulator.identities("AB")

# The libraries store a coordinate in limbs of 26, 51, 52 or 64 bits. These values fill or empty whole limbs.
PATTERNS = {f"2^{bits} - 1": 2**bits - 1 for bits in (26, 51, 52, 64, 104, 128, 204, 208, 254)}
PATTERNS |= {f"2^254 - 2^{bits}": 2**254 - 2**bits for bits in (51, 52, 128, 208)}
PATTERNS |= {"2^128": 2**128, "0x55…": 2**254 // 3, "2": 2}


def near(x: int, step: int = 1, on_curve: bool = True) -> int:
    return next(each for each in count(x, step) if bool(secp256k1.lift(each)) == on_curve)


def compressed(x: int, prefix: int = 2) -> bytes:
    return bytes((prefix,)) + x.to_bytes(32, "big")


XS = {name: near(x) for name, x in (PATTERNS | {"1": 1, "q": N, "2^255": 2**255}).items()} | {"p": near(P - 1, -1)}
SECRETS = {"1": 1, "3": 3, "2^255": 2**255, "(q - 1)/2": N // 2, "(q + 1)/2": N // 2 + 1} | PATTERNS
SECRETS |= {f"q - {less}": N - less for less in (1, 2, 3, 15, 16, 17, 31, 32, 33)}
SECRETS["cube root of 1"] = pow(3, (N - 1) // 3, N)  # libsecp256k1 splits scalars with it


def assert_ecdh_gives(expected: bytes, point: bytes, secret: int) -> None:
    peer = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256K1(), point)
    assert ec.derive_private_key(secret, ec.SECP256K1()).exchange(ec.ECDH(), peer) == expected[1:]
    assert G.ecdh(G.decode(point), secret) == hashlib.sha256(expected).digest()
    assert G.mul_public(G.decode(point), secret).to_bytes() == expected


def multiple(secret: int, point: bytes) -> bytes:
    return secp256k1.encode(secp256k1.multiply(secret, secp256k1.decode(point)))


@pytest.mark.parametrize("name", SECRETS)
def test_ecdh_with_an_extreme_secret(name: str) -> None:
    point = compressed(near(Random(name).randrange(P)))
    assert_ecdh_gives(multiple(SECRETS[name], point), point, SECRETS[name])


@pytest.mark.parametrize("name", XS)
def test_ecdh_with_an_extreme_point(name: str) -> None:
    secret = Random(name).randrange(1, N)
    expected = multiple(secret, compressed(XS[name]))
    assert_ecdh_gives(expected, compressed(XS[name]), secret)
    assert_ecdh_gives(expected, compressed(XS[name], 3), N - secret)


@pytest.mark.parametrize("name", XS)
def test_ecdh_with_an_extreme_result(name: str) -> None:
    """Small secrets make the extreme point the result of the first doublings and additions."""
    for secret in (2, 3, 4, 5, 15, 16, Random(name).randrange(1, N)):
        expected = compressed(XS[name], 2 + secret % 2)
        assert_ecdh_gives(expected, G.mul_public(G.decode(expected), pow(secret, -1, N)).to_bytes(), secret)


def invalid_points() -> Iterator[tuple[str, bytes]]:
    for name, x in (PATTERNS | {"0": 0, "q": N, "random": RANDOM.randrange(P)}).items():
        for prefix in (2, 3):
            yield f"on the twist, near {name}, prefix {prefix}", compressed(near(x, on_curve=False), prefix)
    for name, x in {"p": P, "p + a valid x": P + XS["1"], "2^256 - 1": 2**256 - 1}.items():
        yield f"x = {name}", compressed(x)
    for prefix in (0, 1, 4, 5, 6, 7, 0x82, 0xFF):
        yield f"prefix {prefix}", compressed(XS["1"], prefix)
    for size in (0, 1, 33, 65):
        yield f"infinity as {size} zeros", bytes(size)
    x, y = secp256k1.G
    for name, pair in {"wrong y": (x, y ^ 2), "y = 0": (x, 0), "(0, 0)": (0, 0), "(p, p)": (P, P)}.items():
        yield f"uncompressed, {name}", b"\x04" + b"".join(each.to_bytes(32, "big") for each in pair)
    foreign = (ec.derive_private_key(secret, ec.SECP256R1()).public_key() for secret in count(1))
    key = next(key for key in foreign if not secp256k1.lift(key.public_numbers().x))
    yield "compressed point of P-256", key.public_bytes(Encoding.X962, PublicFormat.CompressedPoint)
    yield "uncompressed point of P-256", key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


INVALID_POINTS = dict(invalid_points())


@pytest.mark.parametrize("data", INVALID_POINTS.values(), ids=INVALID_POINTS)
def test_point_that_is_not_on_secp256k1_is_refused(data: bytes) -> None:
    with pytest.raises(ValueError, match=r"Invalid EC key|point type|empty"):
        ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256K1(), data)
    with pytest.raises(Malformed):
        G.decode(data)


def receive_key(private: bytes, public: bytes) -> bytes:
    """Return the key for the peer's messages in a session with these ephemeral keys."""

    def hello(ephemeral: bytes) -> Hello:
        return Hello("keygen", bytes(32), ephemeral, "party", b"", b"")

    hellos = {ME.public: hello(bytes(32)), PEER.public: hello(public)}
    greetings = HelloRound(ME, hellos, (), private)
    return Session(greetings, SID, {ME.public: 1, PEER.public: 2}, SystemRng()).receive_key(PEER.public)


def openssl_x25519(private: bytes, public: bytes) -> bytes:
    return X25519PrivateKey.from_private_bytes(private).exchange(X25519PublicKey.from_public_bytes(public))


def assert_channel_key_comes_from(shared: bytes, private: bytes, public: bytes) -> None:
    assert openssl_x25519(private, public) == shared
    info = b"chan" + (1).to_bytes(4, "big") + (2).to_bytes(4, "big") + bytes(32) + public
    extracted, block = hmac.digest(SID, shared, "sha256"), b""
    for counter in (1, 2, 3):  # the third block of HKDF is the key from the second party to the first
        block = hmac.digest(extracted, block + info + bytes((counter,)), "sha256")
    assert receive_key(private, public) == block


def little(number: int) -> bytes:
    return number.to_bytes(32, "little")


def montgomery(point: edwards.Affine) -> int:
    return (1 + point[1]) * pow(1 - point[1], -1, edwards.P) % edwards.P


def encodings(name: str, u: int) -> dict[str, bytes]:
    """Return all encodings of u. X25519 ignores the highest bit, and reduces the rest modulo p."""
    reduced = {name: u} | ({f"{name} + p": u + edwards.P} if u < 19 else {})
    return {f"{name}{how}": little(u + bit) for name, u in reduced.items() for how, bit in HIGHEST_BIT.items()}


HIGHEST_BIT = {"": 0, ", highest bit set": 2**255}
# The curve has the order 8·L, and its twist 4 times the other prime.
PRIME_ORDERS = {"curve": edwards.L, "twist": (2 * edwards.P + 2 - 8 * edwards.L) // 4}
LOW_ORDER = {f"{at}·T": montgomery(edwards.SMALL[at]) for at in (1, 2, 3, 4)} | {"on the twist": edwards.P - 1}
LOW_ORDER_KEYS = {how: key for name, u in LOW_ORDER.items() for how, key in encodings(name, u).items()}
US = PATTERNS | {str(u): u for u in range(2, 19)} | {f"p - {less}": edwards.P - less for less in (2, 3, 4)}
US |= {f"G + {at}·T": montgomery(edwards.add(edwards.G, edwards.SMALL[at])) for at in range(1, 8)}
US |= {f"random {number}": RANDOM.randrange(edwards.P) for number in range(8)}
PRIVATE_KEYS = {"zeros": 0, "ones": 2**256 - 1, "only clamped bits": 2**255 + 7, "8": 8, "0x55…": 2**256 // 3}
PRIVATE_KEYS["-1 modulo L"] = 5 * edwards.L - 1


@pytest.mark.parametrize("public", LOW_ORDER_KEYS.values(), ids=LOW_ORDER_KEYS)
def test_sender_of_an_ephemeral_key_of_low_order_is_blamed(public: bytes) -> None:
    private = Random(public).randbytes(32)
    assert edwards.x25519(private, public) == bytes(32)
    with pytest.raises(ValueError, match="shared key"):
        openssl_x25519(private, public)
    with pytest.raises(Blame) as caught:
        receive_key(private, public)
    assert caught.value.culprits == {PEER.public}


@pytest.mark.parametrize("name", US)
def test_every_encoding_of_an_ephemeral_key_gives_the_same_secret(name: str) -> None:
    """X25519 also accepts points on the twist and points of mixed order, which are among these."""
    private = Random(name).randbytes(32)
    shared = edwards.x25519(private, little(US[name]))
    for public in encodings(name, US[name]).values():
        assert_channel_key_comes_from(shared, private, public)


@pytest.mark.parametrize("name", PRIVATE_KEYS)
def test_channel_key_with_an_extreme_private_key(name: str) -> None:
    private, public = little(PRIVATE_KEYS[name]), Random(name).randbytes(32)
    assert_channel_key_comes_from(edwards.x25519(private, public), private, public)


@pytest.mark.parametrize("order", PRIME_ORDERS.values(), ids=PRIME_ORDERS)
@pytest.mark.parametrize(
    ("start", "step"), [(2, 1), (2**128, 1), (2**204 - 1, -1), (edwards.P - 2, -1)], ids=["2", "2^128", "2^204", "p"]
)
def test_channel_key_from_an_extreme_shared_secret(order: int, start: int, step: int) -> None:
    shared = next(u for u in count(start, step) if edwards.ladder(order, u) == 0 and edwards.ladder(order + 1, u) == u)
    private = Random(start).randbytes(32)
    public = edwards.ladder(pow(edwards.clamped(private), -1, order), shared)
    assert_channel_key_comes_from(little(shared), private, little(public))
