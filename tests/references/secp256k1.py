"""The curve secp256k1 with Python integers, and BIP32, BIP340 and BIP341 on it."""

import hashlib
import hmac
from functools import cache
from random import Random

P = 2**256 - 2**32 - 977
N = 0xFFFFFFFF_FFFFFFFF_FFFFFFFF_FFFFFFFE_BAAEDCE6_AF48A03B_BFD25E8C_D0364141
G = (
    0x79BE667E_F9DCBBAC_55A06295_CE870B07_029BFCDB_2DCE28D9_59F2815B_16F81798,
    0x483ADA77_26A3C465_5DA4FBFC_0E1108A8_FD17B448_A6855419_9C47D08F_FB10D4B8,
)
Affine = tuple[int, int] | None


def add(a: Affine, b: Affine) -> Affine:
    if a is None or b is None:
        return a or b
    if a[0] == b[0] and (a[1] + b[1]) % P == 0:
        return None
    slope = 3 * a[0] ** 2 * pow(2 * a[1], -1, P) if a == b else (b[1] - a[1]) * pow(b[0] - a[0], -1, P)
    x = (slope * slope - a[0] - b[0]) % P
    return x, (slope * (a[0] - x) - a[1]) % P


def multiply(scalar: int, point: Affine) -> Affine:
    total: Affine = None
    while scalar:
        total = add(total, point) if scalar & 1 else total
        point, scalar = add(point, point), scalar >> 1
    return total


def lift(x: int) -> Affine:
    """Return the point with this x and an even y, or None if the curve has none."""
    square = (x**3 + 7) % P
    y = pow(square, (P + 1) // 4, P)
    return (x, P - y if y % 2 else y) if 0 <= x < P and y * y % P == square else None


def encode(point: Affine) -> bytes:
    return bytes((2 + point[1] % 2,)) + point[0].to_bytes(32, "big")


def decode(data: bytes) -> Affine:
    x, y = lift(int.from_bytes(data[1:], "big"))
    return x, y if data[0] == 2 else P - y


@cache
def public_key(secret: int) -> bytes:
    return encode(multiply(secret, G))


def with_even_y(secret: int) -> int:
    """Return the secret or its negative, so that the public key has an even y."""
    return secret if public_key(secret)[0] == 2 else N - secret


def tagged(tag: bytes, data: bytes) -> int:
    return int.from_bytes(hashlib.sha256(2 * hashlib.sha256(tag).digest() + data).digest(), "big")


def challenge(r: bytes, key: bytes, message: bytes) -> int:
    return tagged(b"BIP0340/challenge", r + key + message) % N


def verify(key: bytes, message: bytes, signature: bytes) -> bool:
    """Return whether a signature of BIP340 is valid."""
    public = lift(int.from_bytes(key, "big"))
    r, s = int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big")
    if public is None or r >= P or s >= N:
        return False
    point = add(multiply(s, G), multiply(N - challenge(signature[:32], key, message), public))
    return point is not None and point[1] % 2 == 0 and point[0] == r


def private_child(secret: int, chain_code: bytes, index: int) -> tuple[int, bytes]:
    """Return the private key and the chain code of a non-hardened child (BIP32)."""
    image = hmac.digest(chain_code, public_key(secret) + index.to_bytes(4, "big"), "sha512")
    return (secret + int.from_bytes(image[:32], "big")) % N, image[32:]


def taproot_vector(seed: int) -> dict[str, str]:
    """Return a key and its tweak (BIP341) in the form of tests/vectors/__init__.py. Odd seeds have a script tree."""
    random = Random(f"taproot {seed}")
    secret, root = random.randrange(1, N), random.randbytes(32 * (seed % 2))
    internal = public_key(secret)[1:]
    tweak = tagged(b"TapTweak", internal + root)
    output = (with_even_y(secret) + tweak) % N
    return {
        "internal_private_key": f"{secret:064x}",
        "internal_key": internal.hex(),
        "root": root.hex(),
        "tweak": f"{tweak:064x}",
        "output_private_key": f"{output:064x}",
        "output_key": public_key(output)[1:].hex(),
    }
