"""Signatures of requests, for keys with the rule `signed_by`."""

import re
import time
from base64 import urlsafe_b64encode
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Literal, Self

import msgspec
from vertex_input.errors import InputError
from vertex_input.files import decode, read_bytes
from vertex_input.signed_requests import MAX_LIFE, bound_claims

# A function that takes a request's claims as JSON, and returns their compact JWS. A `RequestKey` is one.
RequestSigner = Callable[[bytes], str]
VALID_FOR = 3_600  # seconds
_COMPACT = re.compile(r"[\w-]+\.[\w-]+\.[\w-]+", re.ASCII)


class NeedsPassword(InputError):
    """The error for an encrypted key file without its password."""


@dataclass(frozen=True)
class RequestKey:
    """A caller's key. `sign` takes unhashed bytes, and returns their signature.

    For ES256, `sign` or its KMS must hash the bytes once with SHA-256. The signature may be DER, or r and s.
    """

    algorithm: Literal["EdDSA", "ES256"]
    sign: Callable[[bytes], bytes] = field(repr=False)

    @classmethod
    def from_file(cls, file: Path | str, password: str | None = None) -> Self:
        """Read a private key in PEM: Ed25519 or P-256. Raises ValueError."""
        _require_cryptography()
        from cryptography.exceptions import UnsupportedAlgorithm
        from cryptography.hazmat.primitives import hashes, serialization
        from cryptography.hazmat.primitives.asymmetric import ec, ed25519

        if (saved := read_bytes(Path(file))).startswith(b"0") and b"-----" not in saved:
            raise InputError(f"{file} is not a PEM file: convert it with `openssl pkey -inform DER`")
        pem = decode(saved, str(file)).encode()
        if b"PUBLIC KEY" in pem and b"PRIVATE KEY" not in pem:
            raise InputError(f"{file} is a public key: use the private key file instead")
        if (is_encrypted := b"ENCRYPTED" in pem) and not password:
            raise NeedsPassword(f"{file} is encrypted: give its password")
        try:
            key = serialization.load_pem_private_key(pem, password.encode() if password and is_encrypted else None)
        except (ValueError, TypeError, UnsupportedAlgorithm) as error:
            fault = _decryption_fault(error) if is_encrypted else "it is not a private key from `openssl genpkey`"
            raise InputError(f"{file} can't sign requests, because {fault}") from None
        if isinstance(key, ed25519.Ed25519PrivateKey):
            return cls("EdDSA", key.sign)
        if isinstance(key, ec.EllipticCurvePrivateKey) and isinstance(key.curve, ec.SECP256R1):
            return cls("ES256", lambda data: key.sign(data, ec.ECDSA(hashes.SHA256())))
        raise InputError(f"{file} has the wrong type of key: use Ed25519 or P-256")

    def __call__(self, claims: bytes) -> str:
        signed = f"{_base64(msgspec.json.encode({'alg': self.algorithm}))}.{_base64(claims)}"
        signature = self.sign(signed.encode())
        if self.algorithm == "ES256" and len(signature) != 64:
            _require_cryptography()
            from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature

            signature = b"".join(number.to_bytes(32) for number in decode_dss_signature(signature))
        return f"{signed}.{_base64(signature)}"


def sign_request(
    scheme: str, body: Mapping[str, Any], keys: Sequence[RequestSigner], *, valid_for: float = VALID_FOR
) -> list[str]:
    """Return the `request_signatures` for the body of a call to sign a message or a PSBT. Raises ValueError.

    Its `key_id` must be the whole public key, because a vertex could resolve an id to another key.
    `valid_for` is in seconds, and must cover any wait for operators.
    """
    if not keys:
        return []
    if not all(map(callable, keys)):
        raise InputError("each caller must be a RequestKey, such as RequestKey.from_file(name), or a function")
    public_key, digits = body["key_id"].strip().lower().removeprefix("0x"), 66 if scheme == "ecdsa" else 64
    if not re.fullmatch(f"[0-9a-f]{{{digits}}}", public_key):
        raise InputError(f"a signed request needs the full public key, with all {digits} hex digits")
    if not 1 <= valid_for <= MAX_LIFE:
        raise InputError(f"valid_for must be from 1 to {MAX_LIFE:,} seconds (seven days)")
    bound = bound_claims(scheme, public_key, {**body, "derivation_path": _indices(body.get("derivation_path") or ())})
    now = int(time.time())
    claims = msgspec.json.encode(bound | {"iat": now, "exp": now + int(valid_for)})
    signatures = [key(claims) for key in keys]
    if not all(isinstance(signature, str) and _COMPACT.fullmatch(signature) for signature in signatures):
        raise InputError(
            "a signer did not return a compact JWS: expected header, claims and signature, separated by dots"
        )
    return signatures


def _decryption_fault(error: Exception) -> str:
    """Return why an encrypted key was not loaded. `cryptography` distinguishes the causes only in its messages."""
    if re.search("cipher|encryption algorithm", str(error), re.IGNORECASE) and "password" not in str(error):
        return "its cipher is not supported: convert it with `openssl pkey -aes256 -in OLD -out NEW`"
    if not isinstance(error, ValueError):
        return "it has the wrong type of key: use Ed25519 or P-256"
    return "the password is incorrect"


def _indices(path: Sequence[int] | str) -> list[int]:
    if not isinstance(path, str):
        return list(map(int, path))
    if not re.fullmatch(r"[mM](/[0-9]{1,10})*", path):
        raise InputError("write the derivation path as m/0/1, without hardened steps")
    return list(map(int, path.split("/")[1:]))


def _base64(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def _require_cryptography() -> None:
    if find_spec("cryptography") is None:
        raise ImportError("this key needs the client's `request-keys` extra: pip install './client[cli,request-keys]'")
