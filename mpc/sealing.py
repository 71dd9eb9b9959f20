"""Encryption of a secret to a public key with HPKE (RFC 9180)."""

import hmac

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite
from nacl.bindings import crypto_core_ed25519_is_valid_point

from mpc.hashing import TH

KEY_BYTES = 32
_SUITE = Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.AES_256_GCM)
_KEM_ID, _SUITE_ID = b"HPKE-v1KEM\x00\x20", b"HPKE-v1HPKE\x00\x20\x00\x01\x00\x02"
_BASE_MODE = b"\x00" + hmac.digest(b"", _SUITE_ID + b"psk_id_hash", "sha256")
_PRIME = 2**255 - 19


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


def seal_with(ephemeral: bytes, public: bytes, plaintext: bytes, purpose: str, *context: bytes) -> bytes:
    """Do what `seal` does, with a chosen ephemeral secret (32 B), so that a verifier can repeat the encryption.

    That secret decrypts the ciphertext. Use it only once. `public` must have passed `is_public_key`. The steps are
    those of RFC 9180, sections 4.1 and 5.1, because libraries don't let their callers choose the secret.
    """
    own = X25519PrivateKey.from_private_bytes(ephemeral)
    sent, agreed = own.public_key().public_bytes_raw(), own.exchange(X25519PublicKey.from_public_bytes(public))
    shared = _expand(_extract(b"", _KEM_ID + b"eae_prk" + agreed), _KEM_ID + b"shared_secret" + sent + public, 32)
    schedule = _BASE_MODE + _extract(b"", _SUITE_ID + b"info_hash" + _info(purpose, context))
    secret = _extract(shared, _SUITE_ID + b"secret")
    key = _expand(secret, _SUITE_ID + b"key" + schedule, 32)
    nonce = _expand(secret, _SUITE_ID + b"base_nonce" + schedule, 12)
    return sent + AESGCM(key).encrypt(nonce, plaintext, None)


def is_public_key(public: bytes) -> bool:
    """Return whether these bytes are the only encoding of a point of prime order, as an honest public key is.

    X25519 also accepts other forms of the same key. HPKE hashes the form, so the key's holder could not decrypt.
    """
    u = int.from_bytes(public, "little")
    if len(public) != KEY_BYTES or u >= _PRIME - 1:
        return False
    edwards = (u - 1) * pow(u + 1, -1, _PRIME) % _PRIME
    return crypto_core_ed25519_is_valid_point(edwards.to_bytes(KEY_BYTES, "little"))


def unseal(private: X25519PrivateKey, sealed: bytes, purpose: str, *context: bytes) -> bytes:
    """Decrypt a secret that `seal` returned. Raises SealError if key, purpose or context differ."""
    try:
        return _SUITE.decrypt(sealed, private, _info(purpose, context))
    except (InvalidTag, ValueError) as error:
        raise SealError("the secret can't be decrypted: wrong key, purpose or context, or changed bytes") from error


def _info(purpose: str, context: tuple[bytes, ...]) -> bytes:
    return TH("box", purpose.encode(), *context)


def _extract(salt: bytes, labelled: bytes) -> bytes:
    return hmac.digest(salt, labelled, "sha256")


def _expand(key: bytes, labelled: bytes, length: int) -> bytes:
    """Return `length` bytes of HKDF's first block, which has 32."""
    return hmac.digest(key, length.to_bytes(2, "big") + labelled + b"\x01", "sha256")[:length]
