"""Non-hardened derivation of child keys by an additive offset (cryptography.md, section 12).

On secp256k1 this is BIP32, on Ed25519 a method of this project's own. Never export the private key of a child: together
with the chain code it gives the parent's private key.
"""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Sequence

from mpc.errors import Malformed
from mpc.group import SECP256K1, Group, Point
from mpc.wire import MAX_PATH

HARDENED = 2**31


def parse_path(path: str | Sequence[int | str]) -> tuple[int, ...]:
    """Return the indices in a derivation path, given as "m/0/1", [0, 1] or ["0", "1"].

    Raises ValueError for a hardened or malformed index and for more than 32 levels.
    """
    if isinstance(path, str):
        head, *steps = path.split("/")
        if head not in ("m", "M"):
            raise ValueError("a derivation path must start with m")
        items: Sequence[int | str] = steps
    else:
        items = path
    if len(items) > MAX_PATH:
        raise ValueError(f"a derivation path can have at most {MAX_PATH} levels")
    return tuple(_index(item) for item in items)


def _index(item: int | str) -> int:
    if isinstance(item, str):
        if not (item.isascii() and item.isdigit() and len(item) <= 10):
            raise ValueError("an index of a derivation path must be a decimal number, and can't be hardened")
        item = int(item)
    if isinstance(item, bool) or not isinstance(item, int) or not 0 <= item < HARDENED:
        raise ValueError("an index of a derivation path must be 0 … 2^31 − 1: hardened children can't be derived")
    return item


def offset(public_key: bytes, chain_code: bytes, path: Sequence[int], group: Group = SECP256K1) -> tuple[int, bytes]:
    """Return the offset δ of the child key at ``path``, and the child's public key: public_key + δ·G.

    Raises ValueError for an index that has no child key.
    """
    delta, point, _ = _walk(group, public_key, chain_code, path)
    return delta, point.to_bytes()


def child(public_key: bytes, chain_code: bytes, path: Sequence[int], group: Group = SECP256K1) -> tuple[bytes, bytes]:
    """Return the public key and the chain code (32 B) of the child at ``path``."""
    _, point, code = _walk(group, public_key, chain_code, path)
    return point.to_bytes(), code


def _walk(group: Group, public_key: bytes, chain_code: bytes, path: Sequence[int]) -> tuple[int, Point, bytes]:
    if len(chain_code) != 32:
        raise ValueError("a chain code must be 32 bytes")
    try:
        point = group.decode(public_key)
    except Malformed as error:
        raise ValueError("not a public key") from error
    delta = 0
    for index in path:
        step, chain_code = _step(group, chain_code, point, _index(index))
        point = group.add(point, group.base_mul(step))
        if point.is_identity:
            raise ValueError(f"index {index} has no child key")
        delta = (delta + step) % group.order
    return delta, point, chain_code


def _step(group: Group, chain_code: bytes, point: Point, index: int) -> tuple[int, bytes]:
    """Return the offset from a key to its child at ``index``, and the child's chain code.

    On secp256k1 this is BIP32, which has no child key if the offset is not below the group's order. On Ed25519, 15 of
    16 offsets are not below the order, so every offset is reduced modulo the order.
    """
    data = point.to_bytes() + index.to_bytes(4, "big")
    if group is SECP256K1:
        image = hmac.digest(chain_code, data, hashlib.sha512)
        step = int.from_bytes(image[:32], "big")
        if step >= group.order:
            raise ValueError(f"index {index} has no child key")
        return step, image[32:]
    image = hmac.digest(chain_code, f"vertex/derive/{group.name}".encode() + data, hashlib.sha512)
    return int.from_bytes(image[:32], "big") % group.order, image[32:]
