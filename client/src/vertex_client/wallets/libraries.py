"""Curves, hashes and encodings from the libraries of the extra `import`. Each library is loaded when a key needs it."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any


@contextmanager
def _needs(package: str) -> Iterator[None]:
    try:
        yield
    except ImportError as error:
        raise ImportError(
            f"reading this private key needs {package}: install the client with its `import` extra, "
            "as in pip install './client[cli,import]'"
        ) from error


def secp256k1_public_key(secret: bytes) -> bytes:
    """Return the compressed public key. Raises ValueError if the secret is 0, or not below the group's order."""
    with _needs("coincurve"):
        from coincurve import PrivateKey
    return PrivateKey(secret).public_key.format()


def secp256k1_uncompressed(public_key: bytes) -> bytes:
    """Return the 65 bytes of a public key."""
    with _needs("coincurve"):
        from coincurve import PublicKey
    return PublicKey(public_key).format(compressed=False)


def secp256k1_tweaked(public_key: bytes, tweak: bytes) -> bytes:
    """Return the compressed sum of a public key and `tweak` times the generator."""
    with _needs("coincurve"):
        from coincurve import PublicKey
    return PublicKey(public_key).add(tweak).format()


def ed25519_of_seed(seed: bytes) -> bytes:
    """Return the public key of a seed (RFC 8032)."""
    with _needs("PyNaCl"):
        from nacl.signing import SigningKey
    return bytes(SigningKey(seed).verify_key)


def ed25519_of_scalar(scalar: bytes) -> bytes:
    """Return the public key of a little-endian scalar. Raises ValueError if it is 0 modulo the group's order."""
    with _needs("PyNaCl"):
        from nacl import bindings
    reduced = bindings.crypto_core_ed25519_scalar_reduce(scalar + bytes(32))
    if not any(reduced):
        raise ValueError("the scalar is 0")
    return bindings.crypto_scalarmult_ed25519_base_noclamp(reduced)


def keccak256(data: bytes) -> bytes:
    """Return Ethereum's hash, which differs from the SHA-3 of hashlib."""
    with _needs("pycryptodome"):
        from Crypto.Hash import keccak
    return keccak.new(data=data, digest_bits=256).digest()


def hash160(data: bytes) -> bytes:
    """Return the RIPEMD-160 of the SHA-256, which hashlib lacks with some versions of OpenSSL."""
    return bytes(_wally().hash160(data))


def to_base58(data: bytes) -> str:
    """Return bytes in Base58, without a checksum."""
    return str(_wally().base58_from_bytes(data, 0))


def to_base58check(payload: bytes) -> str:
    """Return a payload and its checksum in Base58."""
    return str(_wally().base58check_from_bytes(payload))


def from_base58(text: str) -> bytes:
    """Return the bytes of a Base58 text, including any checksum. Raises ValueError for an empty or another text."""
    return bytes(_wally().base58_to_bytes(text, 0))


def segwit_address(prefix: str, script: bytes) -> str:
    """Return the address of a witness script: Bech32 for version 0 (BIP173), otherwise Bech32m (BIP350)."""
    return str(_wally().addr_segwit_from_bytes(script, prefix, 0))


def _wally() -> Any:
    with _needs("wallycore"):
        import wallycore
    return wallycore
