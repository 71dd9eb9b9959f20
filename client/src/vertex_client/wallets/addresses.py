"""The Ethereum and Bitcoin addresses of a secp256k1 public key."""

import hashlib
import hmac
from collections.abc import Sequence
from typing import Literal

from vertex_client.wallets import libraries
from vertex_client.wallets.libraries import hash160, segwit_address, to_base58check

Kind = Literal["Ethereum", "Bitcoin legacy", "Bitcoin nested SegWit", "Bitcoin SegWit", "Bitcoin taproot"]
Network = Literal["mainnet", "testnet"]

# For each network: the version bytes of P2PKH and of P2SH, and the prefix of SegWit addresses.
PREFIXES = {"mainnet": (b"\x00", b"\x05", "bc"), "testnet": (b"\x6f", b"\xc4", "tb")}
_P2WPKH, _P2TR = b"\x00\x14", b"\x51\x20"  # how a script begins: the witness version, and the program's length


def address(kind: Kind, public_key: bytes, network: Network) -> str:
    """Return an address of a public key. That is compressed, except for the legacy address of an uncompressed key."""
    key_hash, script_hash, segwit = PREFIXES[network]
    match kind:
        case "Ethereum":
            return _ethereum(public_key)
        case "Bitcoin legacy":
            return to_base58check(key_hash + hash160(public_key))
        case "Bitcoin nested SegWit":
            return to_base58check(script_hash + hash160(_P2WPKH + hash160(public_key)))
        case "Bitcoin SegWit":
            return segwit_address(segwit, _P2WPKH + hash160(public_key))
        case "Bitcoin taproot":  # without a script tree (BIP86)
            tag, x = hashlib.sha256(b"TapTweak").digest(), public_key[1:]
            output = libraries.secp256k1_tweaked(b"\x02" + x, hashlib.sha256(tag + tag + x).digest())
            return segwit_address(segwit, _P2TR + output[1:])


def child(public_key: bytes, chain_code: bytes, path: Sequence[int]) -> bytes:
    """Return the compressed public key at a non-hardened path (BIP32)."""
    for index in path:
        digest = hmac.digest(chain_code, public_key + index.to_bytes(4), "sha512")
        public_key, chain_code = libraries.secp256k1_tweaked(public_key, digest[:32]), digest[32:]
    return public_key


def _ethereum(public_key: bytes) -> str:
    """Return the address with its checksum in the case of its letters (EIP-55)."""
    digits = libraries.keccak256(libraries.secp256k1_uncompressed(public_key)[1:])[-20:].hex()
    marks = libraries.keccak256(digits.encode()).hex()
    return "0x" + "".join(digit.upper() if mark >= "8" else digit for digit, mark in zip(digits, marks, strict=False))
