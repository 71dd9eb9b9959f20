"""Edge cases of ECDSA. Signing must release exactly the signatures that are valid by construction and for OpenSSL.

The product parses no signature. It assembles one from signature shares, verifies it and encodes it. So each case is
split into shares. A valid signature with chosen r, s and digest is made by solving for the public key.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import count, product
from random import Random

import pytest
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import Prehashed
from cryptography.hazmat.primitives.hashes import SHA256

from mpc.errors import Abort, Blame
from mpc.group import SECP256K1 as G
from mpc.group import Point
from mpc.signature import Signature, assemble
from mpc.wire import SignShare
from tests.references.secp256k1 import N, P, encode, lift

RANDOM = Random("ecdsa")
ME, PEER = b"a" * 32, b"b" * 32


@dataclass(frozen=True)
class Case:
    """A signature (r, s) of the digest z under a public key. `nonce` is the nonce point that it was made with."""

    key: Point
    nonce: Point
    z: int
    r: int
    s: int


def scalar() -> int:
    return RANDOM.randrange(1, N)


def x_of(point: Point) -> int:
    return int.from_bytes(point.to_bytes()[1:], "big")


def point_near(x: int, step: int = 1) -> Point:
    """Return the first point with even y whose x-coordinate is x, x + step, …"""
    return G.decode(encode(next(filter(None, map(lift, count(x, step))))))


def solved(nonce: Point | None = None, s: int | None = None, z: int | None = None) -> Case:
    """Return a valid signature with these values. The others are random."""
    nonce, s, z = nonce or G.base_mul(scalar()), s or scalar(), scalar() if z is None else z
    r = x_of(nonce) % N
    return Case(G.mul_public(G.subtract(G.mul_public(nonce, s), G.base_mul(z)), pow(r, -1, N)), nonce, z, r, s)


def under(key: Point, u_1: int, u_2: int) -> Case:
    """Return a valid signature under this key, for which a verifier computes u_1·G + u_2·key."""
    nonce = G.add(G.base_mul(u_1), G.mul_public(key, u_2))
    s = x_of(nonce) * pow(u_2, -1, N) % N
    return Case(key, nonce, u_1 * s % N, x_of(nonce) % N, s)


EDGES = {"1": 1, "2": 2, "(q - 1)/2": N // 2, "(q + 1)/2": N // 2 + 1, "q - 2": N - 2, "q - 1": N - 1}
EDGES |= {f"2^{bits}{less or ''}": 2**bits + less for bits in (7, 8, 64, 128, 247, 248, 255) for less in (-1, 0)}
POINTS = {f"x near {name}": point_near(x) for name, x in EDGES.items() if x < N - 2} | {
    "x just below q": point_near(N - 1, -1),
    "x just above q": point_near(N + 1),
    "x just below p": point_near(P - 1, -1),
    "G": G.generator,
    "G/2": G.base_mul(pow(2, -1, N)),
}
POINTS |= {f"{name}, negated": G.negate(point) for name, point in POINTS.items()}
DIGESTS = {"0": 0, "q": N, "q + 1": N + 1, "p": P, "2^256 - 1": 2**256 - 1} | EDGES
DIGESTS |= {f"zeros at byte {at}": scalar() & ~(2**32 - 1 << 8 * at) for at in range(0, 32, 4)}
DIGESTS |= {f"ones at byte {at}": scalar() | 2**32 - 1 << 8 * at for at in range(0, 32, 4)}


def valid_cases() -> Iterator[tuple[str, Case]]:
    for number in range(8):
        yield f"random {number}", solved()
    for name, edge in EDGES.items():
        yield f"s = {name}", solved(s=edge)
        yield f"1/s = {name}", solved(s=pow(edge, -1, N))
        yield f"u_1 = {name}", under(G.base_mul(scalar()), edge, scalar())
        yield f"u_2 = {name}", under(G.base_mul(scalar()), scalar(), edge)
    for name, point in POINTS.items():
        yield f"nonce point: {name}", solved(point)
        yield f"key: {name}", under(point, scalar(), scalar())
    for name, z in DIGESTS.items():
        yield f"digest: {name}", solved(z=z)
    for x, s in product(("1", "2^7"), ("1", "2^7", "q - 1")):
        yield f"r near {x}, s = {s}", solved(POINTS[f"x near {x}"], EDGES[s])
    secret, u_2 = scalar(), scalar()
    yield "the verifier adds a point to itself", under(G.base_mul(secret), secret * u_2, u_2)


def invalid_cases() -> Iterator[tuple[str, Case]]:
    # r and s are small in one signature, so that r + q and s + q fit into 32 bytes.
    for kind, good in {"small": solved(POINTS["x near 2^64"], 5), "random": solved()}.items():
        for field, value in (("r", good.r), ("s", good.s)):
            wrong = {"+ 1": value + 1, "+ q": value + N, "- q": value - N, "+ 2^256": value + 2**256, "negated": -value}
            for name, changed in wrong.items():
                yield f"{kind} {field} {name}", replace(good, **{field: changed})
        yield f"{kind}: q - r", replace(good, r=N - good.r)
        yield f"{kind}: r and s swapped", replace(good, r=good.s, s=good.r)
        yield f"{kind}: another digest", replace(good, z=good.z ^ 1)
        yield f"{kind}: negated key", replace(good, key=G.negate(good.key))
    special = {"0": 0, "1": 1, "-1": -1, "q - 1": N - 1, "q": N, "q + 1": N + 1, "p": P, "2^256 - 1": 2**256 - 1}
    for (r_name, r), (s_name, s) in product(special.items(), repeat=2):
        yield f"r = {r_name}, s = {s_name}", replace(good, r=r, s=s)
    above = solved(POINTS["x just above q"])
    yield "r is x, which is not reduced", replace(above, r=x_of(above.nonce))
    yield "digest reduced modulo p", replace(solved(z=P + 5), z=5)
    secret = scalar()
    cancelling = replace(good, key=G.base_mul(secret), z=-good.r * secret % N)
    yield "the verifier's sum is at infinity", cancelling
    yield "s = 0 solves s·R = z·G + r·key", replace(cancelling, s=0)


VALID, INVALID = dict(valid_cases()), dict(invalid_cases())


def element(tag: int, content: bytes) -> bytes:
    return bytes((tag, len(content))) + content


def integer(number: int) -> bytes:
    """Return the shortest two's complement of the number as a DER element."""
    size = (number if number >= 0 else ~number).bit_length() // 8 + 1
    return element(2, number.to_bytes(size, "big", signed=True))


def der(r: int, s: int) -> bytes:
    return element(0x30, integer(r) + integer(s))


def openssl_accepts(case: Case, encoded: bytes) -> bool:
    key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256K1(), case.key.to_bytes())
    try:
        key.verify(encoded, case.z.to_bytes(32, "big"), ec.ECDSA(Prehashed(SHA256())))
    except InvalidSignature:
        return False
    return True


def assembled(case: Case, nonce: Point) -> Signature:
    """Split s into two signature shares and assemble them. An s that is not reduced is sent as it is."""
    random = Random(case.s)
    u, w_1, u_1 = (random.randrange(1, N) for _ in range(3))
    if case.s >= N:
        u, w_1 = 1, 0
    w_2 = case.s if case.s >= N else (case.s * u - w_1) % N
    shares = {
        ME: SignShare(w=G.encode_scalar(w_1), u=G.encode_scalar(u_1)),
        PEER: SignShare(w=w_2.to_bytes(32 if w_2 < 2**256 else 33, "big"), u=G.encode_scalar(u - u_1)),
    }
    return assemble(shares, nonce, case.z.to_bytes(32, "big"), case.key.to_bytes())


def released(case: Case) -> list[Signature]:
    """Return the signatures that the product releases, with any nonce point whose x is r or r + q."""
    found = []
    for point in filter(None, map(lift, (case.r, case.r + N))):
        for nonce in (G.decode(encode(point)), G.negate(G.decode(encode(point)))):
            try:
                found.append(assembled(case, nonce))
            except (Abort, Blame):
                continue
    return found


@pytest.mark.parametrize("case", VALID.values(), ids=VALID)
def test_valid_signature_is_released_with_low_s_and_its_recovery_id(case: Case) -> None:
    assert openssl_accepts(case, der(case.r, case.s))
    s, nonce = (case.s, case.nonce) if 2 * case.s < N else (N - case.s, G.negate(case.nonce))
    v = nonce.to_bytes()[0] - 2 + 2 * (x_of(nonce) // N)
    [signature] = released(case)
    assert signature.compact == case.r.to_bytes(32, "big") + s.to_bytes(32, "big") + bytes((v,))
    assert signature.der == der(case.r, s)
    assert openssl_accepts(case, signature.der)


@pytest.mark.parametrize("case", INVALID.values(), ids=INVALID)
def test_invalid_signature_is_not_released(case: Case) -> None:
    assert not openssl_accepts(case, der(case.r, case.s))
    for signature in released(case):  # shares are residues, so they may give the valid signature next to this one
        assert not (0 < case.r < N and 0 < case.s < N)
        assert 0 < signature.r < N
        assert 0 < signature.s <= N // 2
        assert openssl_accepts(case, signature.der)


@pytest.mark.parametrize("name", ["small s + q", "small s + 2^256"])
def test_signature_share_that_is_not_reduced_is_blamed(name: str) -> None:
    with pytest.raises(Blame) as caught:
        assembled(INVALID[name], INVALID[name].nonce)
    assert caught.value.culprits == {PEER}


def misencoded(whole: bytes) -> Iterator[tuple[str, bytes]]:
    """Yield encodings of one element that DER forbids. BER allows some of them."""
    tag, size, content = whole[0], whole[1], whole[2:]
    lengths = {"long form": (0x81, size), "padded": (0x82, 0, size), "+ 1": (size + 1,), "- 1": (size - 1,)}
    for name, length in (lengths | {"+ 2^32": (0x85, 1, 0, 0, 0, size), "0xff": (0xFF,)}).items():
        yield f"length {name}", bytes((tag, *length)) + content
    yield "indefinite length", bytes((tag, 0x80)) + content + bytes(2)
    for other in (0x00, 0x01, 0x03, 0x04, 0x05, 0x09, 0x0C, 0x31, tag ^ 0x20, tag | 0x80):
        yield f"tag {other:#x}", element(other, content)
    yield "tag in long form", bytes((tag | 0x1F, tag & 0x1F, size)) + content
    yield "leading zero", element(tag, b"\x00" + content)
    yield "leading 0xff", element(tag, b"\xff" + content)
    yield "first byte dropped", element(tag, content[1:])  # an integer that needs its zero becomes negative
    yield "trailing bytes inside", element(tag, content + b"\x05\x00")
    yield "trailing byte outside", whole + b"\x00"
    yield "nested", element(0x30, whole)
    yield "twice", whole + whole
    for cut in range(len(whole)):
        yield f"cut to {cut} bytes", whole[:cut]


@pytest.mark.parametrize("name", ["nonce point: x near 2^255", "r near 1, s = 1", "s = 2^7", "s = 2^247", "s = q - 1"])
def test_released_encoding_is_the_only_one_that_openssl_accepts(name: str) -> None:
    case = VALID[name]
    [signature] = released(case)
    r, s = integer(signature.r), integer(signature.s)
    wrong = {f"sequence: {how}": data for how, data in misencoded(element(0x30, r + s))}
    wrong |= {f"r: {how}": element(0x30, data + s) for how, data in misencoded(r)}
    wrong |= {f"s: {how}": element(0x30, r + data) for how, data in misencoded(s)}
    assert openssl_accepts(case, signature.der)
    assert [how for how, data in wrong.items() if data == signature.der or openssl_accepts(case, data)] == []
