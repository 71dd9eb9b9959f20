"""Edge cases of Ed25519, made with Python integers. The product's verdict is compared with OpenSSL's.

Both check s·G = R + h·A without the cofactor. The product also refuses a key A or a nonce point R of small order.
"""

import hashlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from itertools import count
from random import Random

import pytest
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

from mpc.ed25519 import ED25519
from mpc.errors import Malformed
from mpc.frost.suites import SUITES
from mpc.hashing import TH
from mpc.identity import Identity, verify
from tests.references.edwards import IDENTITY, SMALL, G, L, P, add, encode, lift, multiply

RANDOM = Random("ed25519")
SECRET, NONCE = RANDOM.randrange(L), RANDOM.randrange(L)
A, R = multiply(SECRET, G), multiply(NONCE, G)


@dataclass(frozen=True)
class Case:
    """A signature of `part` under the tag "tag"."""

    key: bytes
    part: bytes
    signature: bytes

    @property
    def message(self) -> bytes:
        return TH("signed", b"tag", self.part)


def little(number: int) -> bytes:
    return number.to_bytes(32, "little")


def signed(
    key: bytes = encode(A),
    nonce_point: bytes = encode(R),
    secret: int = SECRET,
    nonce: int = NONCE,
    until: Callable[[int, int], bool] = lambda h, s: True,
) -> Case:
    """Return the signature with s = nonce + h·secret of the first message whose h and s meet a condition."""
    for number in count():
        case = Case(key, b"%d" % number, b"")
        h = int.from_bytes(hashlib.sha512(nonce_point + key + case.message).digest(), "little") % L
        s = (nonce + h * secret) % L
        if until(h, s):
            break
    return replace(case, signature=nonce_point + little(s))


SMALL_ORDER = {f"{at}·T": encode(point) for at, point in enumerate(SMALL)}
NOT_CANONICAL = {
    "identity with a sign": little(1 + 2**255),
    "order 2 with a sign": little(P - 1 + 2**255),
    "identity with y + p": little(P + 1),
    "identity with y + p and a sign": little(P + 1 + 2**255),
    "order 4 with y + p": little(P),
    "order 4 with y + p and a sign": little(P + 2**255),
}
OFF_CURVE = little(next(y for y in count(RANDOM.randrange(P)) if not lift(y)))
MIXED_KEYS = {at: encode(add(A, SMALL[at])) for at in range(1, 8)}


def valid_cases() -> Iterator[tuple[str, Case]]:
    yield "ordinary", signed()
    yield "s with a leading zero byte", signed(until=lambda h, s: s < 2**244)
    yield "s just below 2^252", signed(until=lambda h, s: s >> 244 == 255)
    yield "s ends with a zero byte", signed(until=lambda h, s: s % 256 == 0)
    yield "h with a leading zero byte", signed(until=lambda h, s: h < 2**244)
    for name, scalar in {"1": 1, "2": 2, "L - 1": L - 1, "2^252": 2**252}.items():
        point = encode(multiply(scalar, G))
        yield f"secret {name}", signed(key=point, secret=scalar)
        yield f"nonce {name}", signed(nonce_point=point, nonce=scalar)
    for at, key in MIXED_KEYS.items():
        yield f"key A + {at}·T, which h cancels", signed(key, until=lambda h, s: h % 8 == 0)
        nonce_point = encode(add(R, SMALL[-at]))
        yield f"key A + {at}·T, which R cancels", signed(key, nonce_point, until=lambda h, s: h % 8 == 1)


def small_order_cases() -> Iterator[tuple[str, Case]]:
    """Yield signatures that meet the equation. Those under a key of small order need no secret."""
    for name, key in (SMALL_ORDER | NOT_CANONICAL).items():
        yield f"key {name}", signed(key, secret=0, until=lambda h, s: h % 8 == 0)
    yield "key and R are the identity, s = 0", signed(encode(IDENTITY), encode(IDENTITY), 0, 0)
    yield "R is the identity", signed(nonce_point=encode(IDENTITY), nonce=0)
    for at, key in MIXED_KEYS.items():
        yield f"R = -{at}·T", signed(key, encode(SMALL[-at]), nonce=0, until=lambda h, s: h % 8 == 1)


def invalid_cases() -> Iterator[tuple[str, Case]]:
    good = signed()
    r, s = good.signature[:32], int.from_bytes(good.signature[32:], "little")
    wrong = {f"s + {times}·L": s + times * L for times in (1, 2, 4, 8, 14)}
    wrong |= {f"s + 2^{bit}": s + 2**bit for bit in (0, 252, 253, 254, 255)} | {"-s": L - s, "s + p": s + P}
    for name, changed in wrong.items():
        yield name, replace(good, signature=r + little(changed))
    special = {"0": 0, "1": 1, "L - 1": L - 1, "L": L, "p": P, "2^256 - 1": 2**256 - 1}
    for r_name, first in special.items():
        for s_name, second in special.items():
            yield f"R = {r_name}, s = {s_name}", replace(good, signature=little(first) + little(second))
    for bit in (0, 1, 7, 8, 127, 248, 254, 255):
        changed = little(int.from_bytes(r, "little") ^ 1 << bit)
        yield f"bit {bit} of R changed after signing", replace(good, signature=changed + little(s))
        yield f"bit {bit} of R changed before signing", signed(nonce_point=changed)
    for name, point in NOT_CANONICAL.items():
        yield f"R: {name}", signed(nonce_point=point, nonce=0)
    for at, key in MIXED_KEYS.items():
        yield f"key A + {at}·T, valid only with the cofactor", signed(key, until=lambda h, s: h % 2 == 1)
        yield f"R + {at}·T, valid only with the cofactor", signed(nonce_point=encode(add(R, SMALL[at])))
    yield "R not on the curve", signed(nonce_point=OFF_CURVE)
    yield "key not on the curve", signed(OFF_CURVE)
    yield "negated key", signed(encode((P - A[0], A[1])))
    yield "another message", replace(good, part=b"other")
    for size in (0, 32, 62, 63):
        yield f"cut to {size} bytes", replace(good, signature=good.signature[:size])
    short = signed(until=lambda h, s: s < 2**248)
    yield "s without its zero byte", replace(short, signature=short.signature[:63])
    for name, more in {"a zero": b"\x00", "the message": good.message, "itself": good.signature}.items():
        yield f"followed by {name}", replace(good, signature=good.signature + more)
        yield f"preceded by {name}", replace(good, signature=more + good.signature)
    yield "short key", replace(good, key=good.key[:31])
    yield "long key", replace(good, key=good.key + b"\x00")


VALID, OF_SMALL_ORDER, INVALID = dict(valid_cases()), dict(small_order_cases()), dict(invalid_cases())


def product_accepts(case: Case) -> bool:
    """Return the verdict for an identity. FROST's verifier must agree, if the key is one that a quorum can have."""
    verdict = verify(case.key, "tag", (case.part,), case.signature)
    if case.key == encode(A):
        assert SUITES["ed25519"].verify(ED25519.decode(case.key), case.message, case.signature) == verdict
    return verdict


def openssl_accepts(case: Case) -> bool:
    try:
        Ed25519PublicKey.from_public_bytes(case.key).verify(case.signature, case.message)
    except (InvalidSignature, ValueError):
        return False
    return True


@pytest.mark.parametrize("case", VALID.values(), ids=VALID)
def test_valid_signature_is_accepted(case: Case) -> None:
    assert openssl_accepts(case)
    assert product_accepts(case)


@pytest.mark.parametrize("case", INVALID.values(), ids=INVALID)
def test_invalid_signature_is_refused(case: Case) -> None:
    assert not openssl_accepts(case)
    assert not product_accepts(case)


@pytest.mark.parametrize("case", OF_SMALL_ORDER.values(), ids=OF_SMALL_ORDER)
def test_point_of_small_order_is_refused_although_the_equation_holds(case: Case) -> None:
    assert openssl_accepts(case), "OpenSSL checks only the equation"
    assert not product_accepts(case)


@pytest.mark.parametrize("size", [0, 1, 47, 48, 63, 64, 65, 175, 176, 1023])
def test_keys_and_signatures_are_those_of_openssl(size: int) -> None:
    """SHA-512 needs another block for messages of 48 and 176 bytes."""
    seed, data = Random(size).randbytes(32), Random(-size - 1).randbytes(size)
    ours, second = Identity(seed), Ed25519PrivateKey.from_private_bytes(seed)
    assert ours.public == second.public_key().public_bytes_raw()
    assert ours.sign("tag", data) == second.sign(TH("signed", b"tag", data))
    assert verify(ours.public, "tag", (data,), ours.sign("tag", data))
    assert SUITES["ed25519"].verify(ED25519.decode(ours.public), data, second.sign(data))


NO_ELEMENTS = SMALL_ORDER | NOT_CANONICAL | {f"A + {at}·T": key for at, key in MIXED_KEYS.items()}
NO_ELEMENTS |= {f"y = p + {y}": little(P + y) for y in range(2, 19)} | {"not on the curve": OFF_CURVE}


@pytest.mark.parametrize("data", NO_ELEMENTS.values(), ids=NO_ELEMENTS)
def test_point_that_is_not_canonical_or_not_of_prime_order_is_malformed(data: bytes) -> None:
    with pytest.raises(Malformed):
        ED25519.decode(data)


@pytest.mark.parametrize("start", [2, 2**128, 2**254, P - 50], ids=["2", "2^128", "2^254", "p - 50"])
def test_decode_accepts_exactly_the_points_of_prime_order(start: int) -> None:
    expected, accepted = [], []
    for y in range(start, start + 48):
        if (point := lift(y)) and multiply(L, point) == IDENTITY:
            expected.append(little(y))
        try:
            accepted.append(ED25519.decode(little(y)).to_bytes())
        except Malformed:
            continue
    assert accepted == expected != []
