"""`python kit_reader.py KITS KEY…`: prints the private key of each kit, with the key files of enough custodians.

It follows docs/internals/kit-format.md, and imports nothing of Vertex.
"""

import base64
import getpass
import hashlib
import json
import math
import re
import sys
import unicodedata
from contextlib import suppress
from functools import reduce
from pathlib import Path

from coincurve import PublicKey
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import hpke
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec import msgpack
from nacl import bindings as sodium

SUITE = hpke.Suite(hpke.KEM.X25519, hpke.KDF.HKDF_SHA256, hpke.AEAD.AES_256_GCM)


class Group:
    """A scheme's group, whose points are bytes. The libraries raise ValueError or RuntimeError for a factor of 0."""

    def __init__(self, scheme: str) -> None:
        self.name = {"ecdsa": "secp256k1", "bip340": "secp256k1", "ed25519": "ed25519"}[scheme]
        self.q, self.endian = {
            "secp256k1": (2**256 - 0x14551231950B75FC4402DA1732FC9BEBF, "big"),
            "ed25519": (2**252 + 0x14DEF9DEA2F79CD65812631A5CF5D3ED, "little"),
        }[self.name]

    def encode(self, number: int) -> bytes:
        return (number % self.q).to_bytes(32, self.endian)

    def decode(self, scalar: bytes) -> int:
        if (number := int.from_bytes(scalar, self.endian)) >= self.q:
            raise ValueError("a scalar is not reduced")
        return number

    def times_g(self, number: int) -> bytes:
        if self.name == "ed25519":
            return sodium.crypto_scalarmult_ed25519_base_noclamp(self.encode(number))
        return PublicKey.from_secret(self.encode(number)).format()

    def times(self, number: int, point: bytes) -> bytes:
        if self.name == "ed25519":
            return sodium.crypto_scalarmult_ed25519_noclamp(self.encode(number), point)
        return PublicKey(point).multiply(self.encode(number)).format()

    def add(self, *points: bytes) -> bytes:
        if self.name == "ed25519":
            return reduce(sodium.crypto_core_ed25519_add, points)
        return PublicKey.combine_keys(list(map(PublicKey, points))).format()

    def at(self, points: list[bytes], x: int) -> bytes:
        return self.add(*(self.times(x**e, point) for e, point in enumerate(points)))


def TH(tag: str, *parts: bytes) -> bytes:
    named = (f"vertex-mpc/1/{tag}".encode(), *parts)
    return hashlib.sha256(b"".join(len(part).to_bytes(4, "big") + part for part in named)).digest()


def blocks(path: Path, kind: str) -> list[bytes]:
    bodies = re.findall(f"(?s)-----BEGIN VERTEX {kind}-----(.*?)-----END VERTEX {kind}-----", path.read_text("utf-8"))
    if not bodies:
        raise ValueError(f"{path} has no {kind.lower()}")
    return [base64.b64decode(re.sub("(?m)^.*:.*", "", body)) for body in bodies]


def read_key(path: Path) -> X25519PrivateKey:
    [data] = blocks(path, "SECRET KEY")
    if len(data) == 69:
        passphrase = unicodedata.normalize("NFKC", getpass.getpass(f"Passphrase of {path}: ")).strip().encode()
        key = hashlib.scrypt(passphrase, salt=data[1:17], n=2**17, r=8, p=1, dklen=32, maxmem=2**28)
        try:
            data = AESGCM(key).decrypt(bytes(12), data[17:65], None)
        except InvalidTag:
            raise ValueError(f"the passphrase is wrong, or {path} is damaged") from None
    return X25519PrivateKey.from_private_bytes(data[:32])


def decrypt(group: Group, key: X25519PrivateKey, label: bytes, encryption: bytes, point: bytes) -> int:
    """Return the discrete logarithm of `point` from the first good row."""
    for j in range(128):
        b, row = encryption[j // 8] >> j % 8 & 1, encryption[16 + 144 * j :][:144]
        with suppress(InvalidTag, ValueError, RuntimeError):
            hidden = SUITE.decrypt(row[64:], key, TH("box", b"kit row", label, bytes([j]), bytes([1 - b])))
            v = {b: group.decode(row[:32]), 1 - b: group.decode(hidden)}
            if group.times_g(v[1] - v[0]) == point:
                return v[1] - v[0]
    raise ValueError("the kit is damaged: no row of an encryption opens")


def recover(kit: bytes, keys: list[X25519PrivateKey]) -> dict[str, str]:
    """Return a kit's scheme, private key and chain code. This checks the result, and no signature or proof."""
    (header, _), parts, chain_code = msgpack.decode(kit)
    _, _, scheme, _, parties, feldman, chain_code_hash, m, custodians = header
    group, kit_id = Group(scheme), TH("kit/header", msgpack.encode(header))
    by_public = {key.public_key().public_bytes_raw(): key for key in keys}
    present = {c: by_public[public] for c, (public, _) in enumerate(custodians, 1) if public in by_public}
    if len(present) < m:
        raise ValueError(f"the kit needs the keys of {m} of its custodians, and got {len(present)}")
    d = 0
    for c, key in present.items():
        weight = math.prod(o * pow(o - c, -1, group.q) for o in present if o != c)
        for party, (points, encryptions, _) in zip(parties, parts, strict=True):
            label = TH("kit/label", kit_id, party, bytes([c]), *points)
            d += weight * decrypt(group, key, label, encryptions[c - 1], group.at(points, c))
    if group.times_g(d) != feldman[0] or TH("chain-code", chain_code) != chain_code_hash:
        raise ValueError("the kit is damaged: its key or chain code does not fit its header")
    return {"scheme": scheme, "private_key": group.encode(d).hex(), "chain_code": chain_code.hex()}


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    try:
        given = [read_key(Path(name)) for name in sys.argv[2:]]
        for each in blocks(Path(sys.argv[1]), "KIT"):
            print(json.dumps(recover(each, given)))
    except (OSError, ValueError) as error:
        sys.exit(str(error))
