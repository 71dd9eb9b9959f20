"""The Ethereum addresses of a key's accounts."""

from collections.abc import Sequence
from functools import lru_cache

from coincurve import PublicKey
from Crypto.Hash import keccak

from mpc.derive import child
from transactions.ethereum import checksum_address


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
