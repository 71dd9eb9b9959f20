"""The envelope of a letter: a JWS by the sender's identity key, sealed with HPKE to the recipient's letter key.

Nothing here uses the database, the relay or a clock.
"""

import hashlib
from dataclasses import dataclass, field
from functools import lru_cache
from typing import cast
from uuid import UUID, uuid4

import jwt
import msgspec
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_public_key

from mpc.hashing import TH
from mpc.params import RESHARE_PROTOCOL, RESHARE_PROTOCOLS
from mpc.sealing import SealError, seal, unseal
from peers.letters.fields import Time
from peers.letters.kinds import Content
from peers.own_keys import OwnKeys

TYPE = "vertex-letter"
MAX_LETTER = 1 << 20  # bytes of a sealed letter
_PURPOSE = "letter"


class BadLetter(Exception):
    """The error for a letter that is refused. `reason` is `too_large`, `malformed`, `forged`, `repeated` or `clock`."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class Claims(msgspec.Struct, frozen=True):
    """The signed part of a letter. `aud` is the recipient's fingerprint, and `jti` is new for each letter.

    `corrected` states that the sender has the corrected multiplication. This vertex ignores it, but always sends it,
    because a peer on 0.7.0 raises an alarm if it is missing.
    """

    aud: str
    iat: Time
    jti: UUID
    content: Content
    corrected: bool = False
    reshare_protocol: str = RESHARE_PROTOCOLS[0]  # lets a plan fail before operators are asked


_CLAIMS = msgspec.json.Decoder(Claims)


@dataclass(frozen=True, eq=False)
class Channel:
    """The keys and letterboxes between this vertex and one peer.

    `inbound` and `outbound` are the common addresses, which every relay sees. No relay sees the two secrets, from which
    `address_at` derives a letterbox's address at one relay.
    """

    own: OwnKeys
    own_fingerprint: str
    identity: ec.EllipticCurvePublicKey
    fingerprint: str
    letter_key: bytes
    inbound: str
    outbound: str
    inbound_secret: str = field(repr=False)
    outbound_secret: str = field(repr=False)

    def write(self, content: Content, *, now: int) -> bytes:
        """Return a letter to the peer. `now` is in Unix seconds."""
        claims = Claims(self.fingerprint, now, uuid4(), content, corrected=True, reshare_protocol=RESHARE_PROTOCOL)
        key = jwt.Key.load(self.own.identity, "ES256")
        return self.seal(jwt.api_jws.encode(msgspec.json.encode(claims), key, headers={"typ": TYPE}).encode())

    def seal(self, signed: bytes) -> bytes:
        """Encrypt a JWS for the peer."""
        return seal(self.letter_key, signed, _PURPOSE, self.outbound.encode())

    def read(self, letter: bytes) -> Claims:
        """Open and verify a letter of the peer. Raise BadLetter. The caller must check `iat` and `jti`."""
        if len(letter) > MAX_LETTER:
            raise BadLetter("too_large")
        try:
            signed = unseal(self.own.letter, letter, _PURPOSE, self.inbound.encode())
            verified = jwt.api_jws.decode_complete(signed, jwt.Key.load(self.identity, "ES256"), algorithms=["ES256"])
            if verified["header"].get("typ") != TYPE:
                raise BadLetter("forged")
            claims = _CLAIMS.decode(verified["payload"])
        except (jwt.InvalidSignatureError, jwt.InvalidAlgorithmError) as error:
            raise BadLetter("forged") from error
        except (SealError, jwt.PyJWTError, msgspec.MsgspecError, ValueError, TypeError, RecursionError) as error:
            raise BadLetter("malformed") from error
        if claims.aud != self.own_fingerprint:
            raise BadLetter("forged")
        return claims


@lru_cache(maxsize=1024)
def channel(own: OwnKeys, identity_key: str, letter_key: bytes) -> Channel:
    """Return the channel to the vertex with this identity key (PEM) and this letter key (32 bytes)."""
    identity = cast("ec.EllipticCurvePublicKey", load_pem_public_key(identity_key.encode()))
    shared = own.letter.exchange(X25519PublicKey.from_public_bytes(letter_key))
    mine = own.letter.public_key().public_bytes_raw()
    ways = (letter_key, mine), (mine, letter_key)
    addresses = [TH("letterbox", shared, *way).hex() for way in ways]
    secrets = [TH("letterbox secret", shared, *way).hex() for way in ways]
    own_fingerprint = fingerprint_of(own.identity.public_key())
    return Channel(own, own_fingerprint, identity, fingerprint_of(identity), letter_key, *addresses, *secrets)


def fingerprint_of(identity: ec.EllipticCurvePublicKey) -> str:
    """Return the hash (hex) by which letters name the vertex with this identity key."""
    return hashlib.sha256(identity.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).hexdigest()
