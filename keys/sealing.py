"""Encryption of a secret to a public key with HPKE (RFC 9180). This needs no Django."""

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite

from mpc.hashing import TH

KEY_BYTES = 32
_SUITE = Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.AES_256_GCM)


class SealError(Exception):
    """The error for a secret that can't be sealed or opened.

    The key, the purpose or the context is wrong, or the ciphertext was changed.
    """


def seal(public: bytes, plaintext: bytes, purpose: str, *context: bytes) -> bytes:
    """Encrypt a secret for the holder of the public key ``public`` (32 bytes). The ciphertext is 48 bytes longer.

    `unseal` needs the same purpose and context. Raises SealError if ``public`` is invalid.
    """
    try:
        return _SUITE.encrypt(plaintext, X25519PublicKey.from_public_bytes(public), _info(purpose, context))
    except ValueError as error:
        raise SealError("the public key is invalid") from error


def unseal(private: X25519PrivateKey, sealed: bytes, purpose: str, *context: bytes) -> bytes:
    """Decrypt a secret that `seal` returned. Raises SealError if key, purpose or context differ."""
    try:
        return _SUITE.decrypt(sealed, private, _info(purpose, context))
    except (InvalidTag, ValueError) as error:
        raise SealError("the secret can't be decrypted: wrong key, purpose or context, or changed bytes") from error


def _info(purpose: str, context: tuple[bytes, ...]) -> bytes:
    return TH("box", purpose.encode(), *context)
