"""Hashes of messages for ECDSA, which signs 32 bytes."""

import hashlib
from collections.abc import Callable

# Ethereum hashes with Keccak-256, which hashlib lacks. SHA3-256 gives other hashes.
from Crypto.Hash import keccak

from vertex.errors import ApiError


def _keccak256(message: bytes) -> bytes:
    return keccak.new(digest_bits=256, data=message).digest()


def _sha256(message: bytes) -> bytes:
    return hashlib.sha256(message).digest()


HASH_ALGOS: dict[str, Callable[[bytes], bytes]] = {
    "sha256": _sha256,
    "keccak256": _keccak256,
    "sha256d": lambda message: _sha256(_sha256(message)),
    "none": lambda message: message,
}


def digest_of(message: bytes, hash_algo: str) -> bytes:
    """Return the hash (32 bytes) that ECDSA signs for a message.

    If `hash_algo` is `none`, the message must already be a hash of 32 bytes. Raise ApiError `bad_request_params` if its
    length differs.
    """
    digest = HASH_ALGOS[hash_algo](message)
    if len(digest) != 32:
        raise ApiError("bad_request_params", 'msg must be exactly 32 bytes when hash_algo is "none"')
    return digest
