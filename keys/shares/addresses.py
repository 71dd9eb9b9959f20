"""The addresses of a key's accounts on Ethereum, Bitcoin and Solana."""

from collections.abc import Sequence
from functools import lru_cache

from coincurve import PublicKey
from Crypto.Hash import keccak
from django.conf import settings

from keys.models import KeyShare
from mpc.derive import child
from mpc.schemes import scheme_of
from transactions import solana
from transactions.bitcoin import Wallet
from transactions.ethereum import checksum_address


def account_address(key: KeyShare, path: Sequence[int]) -> str:
    """Return the address that signs messages at a path: Ethereum's or Solana's. Empty if the key has none there."""
    address = {"ecdsa": ethereum_address, "ed25519": solana_address}.get(key.scheme)
    try:
        return address(key.public_key or b"", key.chain_code or b"", path) if address else ""
    except ValueError:
        return ""


def bitcoin_wallet(key: KeyShare) -> Wallet:
    """Return a key's Bitcoin wallet: P2WPKH for ECDSA, and P2TR for BIP340. Raise ValueError if it has none."""
    if key.scheme not in ("ecdsa", "bip340"):
        raise ValueError("only ecdsa and bip340 keys sign Bitcoin payments")
    public_key, chain_code = bytes(key.public_key or b""), bytes(key.chain_code or b"")
    child(public_key, chain_code, ())  # refuses a key that is not made yet, and a damaged row
    return Wallet(public_key, chain_code, key.scheme == "bip340", settings.VERTEX_BITCOIN_NETWORK)


def solana_address(public_key: bytes | memoryview, chain_code: bytes | memoryview, path: Sequence[int]) -> str:
    """Return the address at a derivation path below an Ed25519 key. Raise ValueError if there is none."""
    return solana.address_of(ed25519_child(public_key, chain_code, path))


def ed25519_child(public_key: bytes | memoryview, chain_code: bytes | memoryview, path: Sequence[int]) -> bytes:
    """Return the public key (32 bytes) at a derivation path below an Ed25519 key. Raise ValueError if there is none."""
    return _ed25519_child(bytes(public_key), bytes(chain_code), tuple(path))


@lru_cache(maxsize=4096)  # because each check of a message needs its signer
def _ed25519_child(public_key: bytes, chain_code: bytes, path: tuple[int, ...]) -> bytes:
    return child(public_key, chain_code if path else bytes(32), path, scheme_of("ed25519").group)[0]


def ethereum_address(public_key: bytes | memoryview, chain_code: bytes | memoryview, path: Sequence[int]) -> str:
    """Return the checksummed address of the account at a derivation path below a key on secp256k1.

    `public_key` is compressed (33 bytes). An empty path needs no chain code. Raise ValueError if there is no such key.
    """
    return _address(bytes(public_key), bytes(chain_code), tuple(path))


@lru_cache(maxsize=4096)  # because each check of a payment needs its sender
def _address(public_key: bytes, chain_code: bytes, path: tuple[int, ...]) -> str:
    derived, _ = child(public_key, chain_code if path else bytes(32), path)
    point = PublicKey(derived).format(compressed=False)
    return checksum_address(keccak.new(digest_bits=256, data=point[1:]).digest()[-20:])
