"""Cards: the line of text by which a vertex introduces itself to the operators of another one.

A card is ``vertex-card:<name>:<keys>``, with a percent-encoded name. The keys are base64url: the identity key (P-256,
33 bytes), the letter key (X25519, 32 bytes), and the identity key's signature of all this (DER). So the digits of the
identity key vouch for the whole card.
"""

import base64
import re
from dataclasses import dataclass
from urllib.parse import quote, unquote

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from keys.services.party_lists import digits_of
from peers.models import OwnCard
from vertex.errors import ApiError

PREFIX = "vertex-card:"
MAX_CARD = 2_000  # characters
_CARD = re.compile(rf"{PREFIX}([A-Za-z0-9_.~%-]+):([A-Za-z0-9_-]+)")
_IDENTITY_BYTES, _KEYS_BYTES = 33, 33 + 32


@dataclass(frozen=True)
class Card:
    """A verified card. `name` is the name that the vertex gives itself, which proves nothing."""

    text: str
    name: str
    identity_key: str  # PEM
    letter_key: bytes

    @property
    def digits(self) -> str:
        """The 30 digits that operators compare over another channel."""
        return digits_of(self.identity_key)


def write_card(name: str, identity: ec.EllipticCurvePrivateKey, letter_key: bytes) -> str:
    """Return the card of a vertex with this name and these keys."""
    head = f"{PREFIX}{quote(name, safe='')}:"
    keys = identity.public_key().public_bytes(Encoding.X962, PublicFormat.CompressedPoint) + letter_key
    signature = identity.sign(head.encode() + keys, ec.ECDSA(SHA256(), deterministic_signing=True))
    return head + base64.urlsafe_b64encode(keys + signature).decode().rstrip("=")


def read_card(text: str) -> Card:
    """Verify a card. White space is ignored, because mail programs break long lines. Raise `bad_request_params`."""
    text = "".join(text.split())
    if len(text) > MAX_CARD or not (parts := _CARD.fullmatch(text)):
        raise ApiError("bad_request_params", f"card: this is not a card. Paste the whole line, which begins {PREFIX}")
    try:
        data = base64.urlsafe_b64decode(parts[2] + "==")
        keys, letter_key = data[:_KEYS_BYTES], data[_IDENTITY_BYTES:_KEYS_BYTES]
        identity = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), keys[:_IDENTITY_BYTES])
        identity.verify(data[_KEYS_BYTES:], f"{PREFIX}{parts[1]}:".encode() + keys, ec.ECDSA(SHA256()))
        X25519PrivateKey.generate().exchange(X25519PublicKey.from_public_bytes(letter_key))  # refuses weak keys
    except (ValueError, InvalidSignature) as error:
        raise ApiError("bad_request_params", "card: it was changed or cut off. Copy the whole line again") from error
    name = "".join(filter(str.isprintable, unquote(parts[1])))
    return Card(text, name, identity.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode(), letter_key)


def own_card() -> Card:
    """Return this vertex's card. This needs no keystore. Raise ApiError `not_ready` if no worker has made it yet."""
    text = OwnCard.objects.values_list("text", flat=True).first()
    if text is None:
        raise ApiError("not_ready", "this vertex has no card yet: start a worker, which makes it")
    return read_card(text)
