"""The secret of an endpoint, and the signatures of its messages (Standard Webhooks 1.0, symmetric).

The secret is sealed under a key derived from `VERTEX_SECRET_KEY`, so that processes without a keystore can use it. If
that setting changes, all endpoints must be created again.

Anyone with the database and `VERTEX_SECRET_KEY` can forge messages, so receivers should treat them as hints.
"""

import base64
import hashlib
import hmac
import secrets
from uuid import UUID

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from django.conf import settings

SECRET = 32  # length of an endpoint's secret, in bytes
PREFIX = "whsec_"
_NONCE = 12


class Unsealable(Exception):
    """The error for a secret that was sealed under another `VERTEX_SECRET_KEY`, or for another endpoint."""


def new_secret() -> bytes:
    """Return a new secret for an endpoint: 32 random bytes."""
    return secrets.token_bytes(SECRET)


def secret_text(secret: bytes) -> str:
    """Return a secret in the text form of the standard: ``whsec_`` and base64."""
    return PREFIX + base64.b64encode(secret).decode()


def seal(secret: bytes, *, endpoint: UUID) -> bytes:
    """Encrypt an endpoint's secret or a chat's URL for the database. Return nonce (12) ‖ ciphertext ‖ tag (16).

    The result can be decrypted only for the same endpoint.
    """
    nonce = secrets.token_bytes(_NONCE)
    return nonce + _key().encrypt(nonce, secret, endpoint.bytes)


def unseal(sealed: bytes, *, endpoint: UUID) -> bytes:
    """Decrypt an endpoint's secret.

    Raise Unsealable if the secret belongs to another endpoint or `VERTEX_SECRET_KEY` has changed.
    """
    try:
        return _key().decrypt(sealed[:_NONCE], sealed[_NONCE:], endpoint.bytes)
    except (InvalidTag, ValueError) as error:
        raise Unsealable from error


def _key() -> ChaCha20Poly1305:
    derived = HKDF(algorithm=SHA256(), length=32, salt=None, info=b"vertex/webhook-secret/1")
    return ChaCha20Poly1305(derived.derive(settings.SECRET_KEY.encode()))


def headers(secret: bytes, *, message_id: str, timestamp: int, payload: bytes) -> dict[str, str]:
    """Return the three headers of the Standard Webhooks: id, time (seconds), and signature.

    The signature is HMAC-SHA256 over ``id.timestamp.payload``.
    """
    signed = b".".join((message_id.encode(), str(timestamp).encode(), payload))
    mac = base64.b64encode(hmac.new(secret, signed, hashlib.sha256).digest()).decode()
    return {"webhook-id": message_id, "webhook-timestamp": str(timestamp), "webhook-signature": f"v1,{mac}"}
