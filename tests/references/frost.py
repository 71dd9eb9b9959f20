"""FROST with a trusted dealer (RFC 9591). It makes seeded vectors in the form of tests/vectors/__init__.py."""

import hashlib
from functools import cache
from math import prod
from random import Random
from typing import Any

from tests.references import edwards, secp256k1


class Ed25519:
    context, curve, order, byte_order = b"FROST-ED25519-SHA512-v1", edwards, edwards.L, "little"

    def hash(self, data: bytes) -> bytes:
        return hashlib.sha512(data).digest()

    def to_scalar(self, use: bytes, data: bytes) -> int:
        return int.from_bytes(self.hash(self.context + use + data), "little") % self.order

    def challenge(self, nonce_point: bytes, key: bytes, message: bytes) -> int:
        return int.from_bytes(self.hash(nonce_point + key + message), "little") % self.order


class Secp256k1:
    context, curve, order, byte_order = b"FROST-secp256k1-SHA256-v1", secp256k1, secp256k1.N, "big"

    def hash(self, data: bytes) -> bytes:
        return hashlib.sha256(data).digest()

    def to_scalar(self, use: bytes, data: bytes) -> int:
        """Return hash_to_field of RFC 9380, whose 48 bytes take two blocks of expand_message_xmd."""
        tag = self.context + use + bytes((len(self.context + use),))
        start = self.hash(bytes(64) + data + bytes((0, 48, 0)) + tag)
        first = self.hash(start + b"\x01" + tag)
        second = self.hash(bytes(a ^ b for a, b in zip(start, first, strict=True)) + b"\x02" + tag)
        return int.from_bytes(first + second[:16], "big") % self.order

    def challenge(self, nonce_point: bytes, key: bytes, message: bytes) -> int:
        return self.to_scalar(b"chal", nonce_point + key + message)


class Bip340(Secp256k1):
    context = b"FROST-secp256k1-SHA256-TR-v1"

    def challenge(self, nonce_point: bytes, key: bytes, message: bytes) -> int:
        return secp256k1.challenge(nonce_point[1:], key[1:], message)


SUITES = {"ed25519": Ed25519(), "secp256k1": Secp256k1(), "bip340": Bip340()}


@cache
def vector(name: str, seed: int, signers: tuple[int, ...] = (1, 3), length: int = 4) -> dict[str, Any]:
    """Return a signature of a message of `length` bytes with all its intermediate values. Don't change the result.

    The threshold is the number of signers. `negated` is true if BIP340 made the signers negate their nonces.
    """
    suite, random, x_only = SUITES[name], Random(f"{name} {seed}"), name == "bip340"
    curve, order, message = suite.curve, suite.order, random.randbytes(length)

    def scalar(number: int) -> bytes:
        return (number % order).to_bytes(32, suite.byte_order)

    def public(number: int) -> bytes:
        return curve.encode(curve.multiply(number % order, curve.G))

    coefficients = [random.randrange(1, order) for _ in signers]
    if x_only:
        coefficients[0] = secp256k1.with_even_y(coefficients[0])
    key = public(coefficients[0])
    shares = {x: sum(c * x**power for power, c in enumerate(coefficients)) for x in range(1, max(signers) + 1)}

    values: dict[int, dict[str, bytes]] = {x: {} for x in signers}
    nonces = {}
    for x, own in values.items():
        for use in ("hiding", "binding"):
            own[f"{use}_randomness"] = random.randbytes(32)
            nonces[x, use] = suite.to_scalar(b"nonce", own[f"{use}_randomness"] + scalar(shares[x]))
            own[f"{use}_nonce"], own[f"{use}_commitment"] = scalar(nonces[x, use]), public(nonces[x, use])

    listed = b"".join(scalar(x) + own["hiding_commitment"] + own["binding_commitment"] for x, own in values.items())
    prefix = key + suite.hash(suite.context + b"msg" + message) + suite.hash(suite.context + b"com" + listed)
    bound = {}
    for x, own in values.items():
        factor = suite.to_scalar(b"rho", prefix + scalar(x))
        own["binding_factor_input"], own["binding_factor"] = prefix + scalar(x), scalar(factor)
        bound[x] = nonces[x, "hiding"] + factor * nonces[x, "binding"]

    nonce_point = public(sum(bound.values()))
    sign = -1 if x_only and nonce_point[0] == 3 else 1
    challenge = suite.challenge(nonce_point, key, message)
    for x, own in values.items():
        lagrange = prod(other * pow(other - x, -1, order) for other in signers if other != x)
        own["signature_share"] = scalar(sign * bound[x] + lagrange * shares[x] * challenge)
    z = sign * sum(bound.values()) + coefficients[0] * challenge  # from the whole key, not from the signature shares
    return {
        "public_key": key.hex(),
        "message": message.hex(),
        "shares": {x: scalar(share).hex() for x, share in shares.items()},
        "signers": {x: {field: value.hex() for field, value in own.items()} for x, own in values.items()},
        "signature": (nonce_point[-32 if x_only else 0 :] + scalar(z)).hex(),
        "negated": sign == -1,
    }
