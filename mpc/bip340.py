"""Keys and signatures of BIP340, and the key tweak of BIP341, computed with libsecp256k1.

A public key is the x-coordinate of a point (32 bytes). It stands for the point with this x and an even y.
"""

from __future__ import annotations

import hashlib

from coincurve import PublicKeyXOnly

from mpc.group import SECP256K1, Point

KEY_BYTES = 32
SIGNATURE_BYTES = 64


def tagged_hash(tag: str, *parts: bytes) -> bytes:
    """Return BIP340's tagged hash: SHA-256(SHA-256(tag) ‖ SHA-256(tag) ‖ parts)."""
    prefix = hashlib.sha256(tag.encode()).digest()
    return hashlib.sha256(b"".join((prefix, prefix, *parts))).digest()


def x_only(public_key: bytes) -> bytes:
    """Return the 32 bytes of x from a compressed point (33 B)."""
    return public_key[1:]


def has_even_y(point: Point) -> bool:
    """Return whether the point has even y. Raises ValueError for the identity."""
    return point.to_bytes()[0] == 2


def tap_tweak(internal_key: bytes, root: bytes) -> int:
    """Return the number t by which BIP341 tweaks an internal key P (32 B): the output key is P + t·G.

    ``root``: the root of the script tree (32 B), or empty bytes if there is no tree. Raises ValueError if t is too
    large, which practically never happens.
    """
    if len(root) not in (0, 32):
        raise ValueError("the root of a script tree must be 32 bytes, or empty")
    tweak = int.from_bytes(tagged_hash("TapTweak", internal_key, root), "big")
    if tweak >= SECP256K1.order:
        raise ValueError("no such tweak exists for this key: the hash is not below the group's order")
    return tweak


def challenge(nonce_point: Point, public_key: Point, message: bytes) -> int:
    """Return BIP340's challenge for a nonce point and public key, both with even y. The message may have any length."""
    x_of_nonce, key = x_only(nonce_point.to_bytes()), x_only(public_key.to_bytes())
    return int.from_bytes(tagged_hash("BIP0340/challenge", x_of_nonce, key, message), "big") % SECP256K1.order


def verify(key: bytes, message: bytes, signature: bytes) -> bool:
    """Return whether ``signature`` (64 B) is valid for ``message`` under the x-only ``key`` (32 B)."""
    if len(key) != KEY_BYTES or len(signature) != SIGNATURE_BYTES:
        return False
    try:
        return bool(PublicKeyXOnly(key).verify(signature, message))
    except ValueError:
        return False
