"""The CPU time in which a signer checks a signed request. `cluster.bench.metrics` runs this in a vertex's shell."""

import time
from collections.abc import Sequence
from datetime import UTC, datetime

import jwt
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from keys.models import KeyShare, Rule
from keys.policies import signed_by
from keys.policies.request import GuardedCall
from vertex_input.signed_requests import bound_claims


def measure(loops: int) -> dict[str, float]:
    """Return the seconds of one check without a cache, for each type of key. The first and last of three keys sign."""
    edwards = [Ed25519PrivateKey.generate() for _ in range(3)]
    p256 = [ec.generate_private_key(ec.SECP256R1()) for _ in range(3)]
    return {"Ed25519": _seconds(edwards, "EdDSA", loops), "P-256": _seconds(p256, "ES256", loops)}


def _seconds(keys: Sequence[Ed25519PrivateKey | ec.EllipticCurvePrivateKey], algorithm: str, loops: int) -> float:
    pems = [key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode() for key in keys]
    parameters = {"required": 2, "keys": [{"name": pem, "public_key": pem} for pem in pems]}
    body = {"key_id": "02" * 33, "msg": "02" * 120, "hash_algo": "keccak256"}
    claims = bound_claims("ecdsa", body["key_id"], body) | {"iat": time.time(), "exp": time.time() + 600}
    signatures = [jwt.encode(claims, key, algorithm) for key in keys[::2]]
    share = KeyShare(scheme="ecdsa", public_key=bytes.fromhex(body["key_id"]))
    call = GuardedCall.from_fields(share, "sign", body | {"request_signatures": signatures})
    rules = [Rule(parameters=parameters)]
    begun, now = time.process_time(), datetime.now(UTC)
    for _ in range(loops):
        signed_by._verified.cache_clear()
        signed_by.with_signers(call, rules, now)
        if reason := signed_by.SignedBy().refusal(call, parameters, now):
            raise RuntimeError(reason)
    return (time.process_time() - begun) / loops
