"""The CPU time in which a signer checks a signed request. `cluster.bench.metrics` runs this in a vertex's shell."""

import time
from collections.abc import Sequence
from datetime import UTC, datetime
from functools import partial

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from vertex_client import RequestKey, sign_request

from cluster.bench.payments import payment
from keys.models import KeyShare
from keys.policies import signed_by
from keys.policies.request import GuardedCall


def measure(loops: int) -> dict[str, float]:
    """Return the seconds of one check without a cache, for each type of key. The first and last of three keys sign."""
    edwards = [Ed25519PrivateKey.generate() for _ in range(3)]
    p256 = [ec.generate_private_key(ec.SECP256R1()) for _ in range(3)]
    es256 = [RequestKey("ES256", partial(key.sign, signature_algorithm=ec.ECDSA(SHA256()))) for key in p256]
    return {
        "Ed25519": _seconds(edwards, [RequestKey("EdDSA", key.sign) for key in edwards[::2]], loops),
        "P-256": _seconds(p256, es256[::2], loops),
    }


def _seconds(
    keys: Sequence[Ed25519PrivateKey | ec.EllipticCurvePrivateKey], signers: list[RequestKey], loops: int
) -> float:
    pems = [key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode() for key in keys]
    parameters = {"required": len(signers), "keys": [{"name": pem, "public_key": pem} for pem in pems]}
    body = payment(0) | {"key_id": "02" * 33}
    signatures = sign_request("ecdsa", body, signers)
    share = KeyShare(scheme="ecdsa", public_key=bytes.fromhex(body["key_id"]))
    call = GuardedCall.from_fields(share, "sign", body | {"request_signatures": signatures})
    begun, now = time.process_time(), datetime.now(UTC)
    for _ in range(loops):
        signed_by._verified.cache_clear()
        signed_by.with_signers(call, [parameters], now)
        if reason := signed_by.SignedBy().refusal(call, parameters, now):
            raise RuntimeError(reason)
    return (time.process_time() - begun) / loops
