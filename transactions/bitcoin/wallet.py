"""A key as a Bitcoin wallet: its children (BIP32), their scripts and addresses, and what watch-only wallets import."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache

from transactions.bitcoin.addresses import NETWORKS, address_of
from transactions.effects import Unreadable
from transactions.libraries import wally

HARDENED = 2**31
RECEIVE, CHANGE = 0, 1  # the first step of a path


@dataclass(frozen=True)
class Wallet:
    """A secp256k1 key as the root of a wallet. Its scripts are P2WPKH, or with `taproot` P2TR without a tree (BIP86).

    `public_key` has 33 bytes and `chain_code` 32. `network` only chooses the form of addresses and extended keys.
    """

    public_key: bytes
    chain_code: bytes
    taproot: bool
    network: str

    def __post_init__(self) -> None:
        if self.network not in NETWORKS:
            raise Unreadable(f"the Bitcoin network must be one of {', '.join(NETWORKS)}")
        if len(self.chain_code) != 32:
            raise Unreadable("the chain code must have 32 bytes")
        if len(self.public_key) != 33 or not _is_point(self.public_key):
            raise Unreadable("the public key is not a 33-byte secp256k1 point")

    @property
    def fingerprint(self) -> bytes:
        """Return the four bytes by which descriptors and PSBTs name the key."""
        return bytes(wally.hash160(self.public_key)[:4])

    @property
    def xpub(self) -> str:
        """Return the extended public key of depth 0: an xpub, or a tpub on test networks."""
        return self._extended(NETWORKS[self.network].xpub, self.public_key)

    @property
    def zpub(self) -> str | None:
        """Return the zpub or vpub (SLIP-132), from which Electrum makes P2WPKH addresses. Taproot has no such form."""
        return None if self.taproot else self._extended(NETWORKS[self.network].zpub, self.public_key)

    @property
    def descriptors(self) -> tuple[str, str]:
        """Return the descriptors (BIP380) of the receiving addresses and of the change, with origin and checksum."""
        return self.descriptors_with(self.xpub)

    def descriptors_with(self, extended: str) -> tuple[str, str]:
        """Return the descriptors with this extended key, which is the wallet's `xpub` or `xprv`."""
        return self._descriptor(extended, RECEIVE), self._descriptor(extended, CHANGE)

    def xprv(self, private_key: bytes) -> str:
        """Return the extended form of the wallet's private key (32 bytes): an xprv, or a tprv on test networks."""
        return self._extended(NETWORKS[self.network].xprv, b"\0" + private_key)

    def zprv(self, private_key: bytes) -> str:
        """Return the private counterpart of `zpub`. From an xprv, Electrum would make other addresses."""
        return self._extended(NETWORKS[self.network].zprv, b"\0" + private_key)

    def child(self, path: Sequence[int]) -> bytes:
        """Return the public key (33 bytes) at a path, before any taproot tweak. The empty path is the key itself."""
        if not all(0 <= index < HARDENED for index in path):
            raise Unreadable("the path has a hardened step, which a shared key can't derive: use indices below 2^31")
        public_key, chain_code = self.public_key, self.chain_code
        for index in path:
            public_key, chain_code = _child(public_key, chain_code, index)
        return public_key

    def script(self, path: Sequence[int]) -> bytes:
        """Return the script of an output that pays to the child at a path."""
        public_key = self.child(path)
        if self.taproot:
            return b"\x51\x20" + wally.ec_public_key_bip341_tweak(public_key, None, 0)[1:]
        return b"\x00\x14" + wally.hash160(public_key)

    def address(self, path: Sequence[int]) -> str:
        """Return the address of the child at a path."""
        return address_of(self.script(path), self.network)

    def _extended(self, version: bytes, key: bytes) -> str:
        depth_parent_and_index = bytes(9)
        return wally.base58check_from_bytes(version + depth_parent_and_index + self.chain_code + key)

    def _descriptor(self, extended: str, branch: int) -> str:
        text = f"{'tr' if self.taproot else 'wpkh'}([{self.fingerprint.hex()}]{extended}/{branch}/*)"
        parsed = wally.descriptor_parse(text, None, wally.WALLY_NETWORK_NONE, 0)
        return f"{text}#{wally.descriptor_get_checksum(parsed, 0)}"


def path_text(path: Sequence[int]) -> str:
    """Return a path as wallets write it, such as "m/1/7"."""
    return "m" + "".join(f"/{index % HARDENED}{'h' if index >= HARDENED else ''}" for index in path)


def _is_point(public_key: bytes) -> bool:
    try:
        wally.ec_public_key_verify(public_key)
    except ValueError:
        return False
    return True


@lru_cache(maxsize=1024)  # because paths share their first step. It holds bytes, so threads share no object of libwally
def _child(public_key: bytes, chain_code: bytes, index: int) -> tuple[bytes, bytes]:
    parent = wally.bip32_key_init(wally.BIP32_VER_MAIN_PUBLIC, 0, 0, chain_code, public_key, None, None, None)
    child = wally.bip32_key_from_parent(parent, index, wally.BIP32_FLAG_KEY_PUBLIC | wally.BIP32_FLAG_SKIP_HASH)
    return bytes(wally.bip32_key_get_pub_key(child)), bytes(wally.bip32_key_get_chain_code(child))
