"""Cards: the line of text by which a vertex introduces itself to the operators of another one.

A card is ``vertex-card:<name>:<keys>``, with a percent-encoded name. The keys are base64url: the identity key (P-256,
33 bytes), the letter key (X25519, 32 bytes), and the identity key's signature of all this (DER). So the digits of the
identity key vouch for the whole card. Of the two valid signatures (r, s) and (r, -s), a card has that with the lower s.
"""

import base64
import hashlib
import re
from dataclasses import dataclass
from functools import lru_cache
from urllib.parse import quote, unquote

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature, encode_dss_signature
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_public_key

from keys.cards import pasting

PREFIX = "vertex-card:"
MAX_CARD = 2_000  # characters
_HEAD = re.compile(rf"{PREFIX}[^:]*:")
_CARD = re.compile(r"([A-Za-z0-9_.~%-]*)(?::([A-Za-z0-9_-]*))?")  # after the prefix; it also matches a card's beginning
_IDENTITY_BYTES, _KEYS_BYTES = 33, 33 + 32
_UNTIL_LENGTH = 92  # characters of the keys that include the signature's second byte, which is its length
_DIGITS = 30


class BadCard(ValueError):
    """The error for a text that is not exactly one valid card."""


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
    return _canonical(head, keys, signature)


def _canonical(head: str, keys: bytes, signature: bytes) -> str:
    r, s = decode_dss_signature(signature)
    signature = encode_dss_signature(r, min(s, ec.SECP256R1().group_order - s))
    return head + base64.urlsafe_b64encode(keys + signature).decode().rstrip("=")


def parse_card(text: str) -> Card:
    """Verify a card that may have come by mail. `Card.text` is the same for all copies. Raise BadCard."""
    text = pasting.without_mail_marks(text)
    if len(_HEAD.findall("".join(text.split()))) > 1:
        raise BadCard("this text contains several cards. Paste only one")
    line, beside = pasting.card_and_digits(text)
    card = _verify(*_parts(line))
    if any(digits != pasting.bare_digits(card.digits) for digits in beside):
        raise BadCard("the fingerprint pasted with the card doesn't match it. Ask for the card again")
    return card


def card_at_start(text: str) -> Card:
    """Verify the card with which a text begins. It may be wrapped, and any words may follow. Raise BadCard."""
    line = pasting.without_mail_marks(text).replace(" ", "")
    if (found := _CARD.match(line, len(PREFIX))) and len(keys := found[2] or "") >= _UNTIL_LENGTH:
        size = _KEYS_BYTES + 2 + base64.urlsafe_b64decode(keys[:_UNTIL_LENGTH])[_KEYS_BYTES + 1]
        return _verify(found[1], keys[: (4 * size + 2) // 3])
    return parse_card(text.split(maxsplit=1)[0])


def _parts(line: str) -> tuple[str, str]:
    """Return the encoded name and the encoded keys of a card."""
    fits = max(n for n in range(len(PREFIX) + 1) if line.startswith(PREFIX[:n]))  # the length of the valid beginning
    parts = _CARD.match(line, fits) if fits == len(PREFIX) else None
    fits = parts.end() if parts else fits
    if fits < len(line) and ("card:" in line or line.startswith("vertex")):
        text = (
            f"the character {pasting.named(line[fits])} is not valid in a card. Paste only the line containing the card"
        )
        raise BadCard(text)
    if len(line) > MAX_CARD or not (parts and parts[1] and parts[2]):
        raise BadCard(f"this is not a card. Paste the whole line, starting with {PREFIX}")
    return parts[1], parts[2]


def _verify(encoded_name: str, encoded_keys: str) -> Card:
    head = f"{PREFIX}{encoded_name}:"
    try:
        data = base64.urlsafe_b64decode(encoded_keys + "==")
        keys, letter_key, signature = data[:_KEYS_BYTES], data[_IDENTITY_BYTES:_KEYS_BYTES], data[_KEYS_BYTES:]
        identity = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), keys[:_IDENTITY_BYTES])
        identity.verify(signature, head.encode() + keys, ec.ECDSA(SHA256()))
        X25519PrivateKey.generate().exchange(X25519PublicKey.from_public_bytes(letter_key))  # refuses weak keys
    except (ValueError, InvalidSignature) as error:
        text = "it was changed or cut off. Copy the whole line again, with nothing after it"
        raise BadCard(text) from error
    name = "".join(filter(str.isprintable, unquote(encoded_name)))
    pem = identity.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
    return Card(_canonical(head, keys, signature), name, pem, letter_key)


@lru_cache(maxsize=1024)
def digits_of(pem: str) -> str:
    """Return 30 digits that identify a vertex's identity key. Operators compare them, for example by phone."""
    return grouped_digits(der_of(pem))


def grouped_digits(identity: bytes) -> str:
    """Return 30 digits, in groups of five, that identify a public key."""
    number = int.from_bytes(hashlib.sha256(identity).digest(), "big") % 10**_DIGITS
    digits = f"{number:0{_DIGITS}}"
    return " ".join(digits[start : start + 5] for start in range(0, _DIGITS, 5))


def der_of(pem: str) -> bytes:
    """Return a public key in DER."""
    return load_pem_public_key(pem.encode()).public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
