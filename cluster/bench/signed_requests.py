"""The CPU time in which a signer checks a signed request. `cluster.bench.metrics` runs this in a vertex's shell."""

import time
from datetime import UTC, datetime

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from vertex_client import RequestKey, sign_request

from cluster.bench.payments import payment
from keys.models import KeyShare
from keys.policies import signed_by
from keys.policies.request import GuardedCall


def measure(loops: int) -> dict[str, float]:
    """Return the seconds of a request's checks on arrival and at the release, which can be in two processes.

    Two of three Ed25519 keys have signed it, the first and the last. Raise RuntimeError if the rule refuses it.
    """
    private = [Ed25519PrivateKey.generate() for _ in range(3)]
    pems = [key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode() for key in private]
    parameters = {"required": 2, "keys": [{"name": pem, "public_key": pem} for pem in pems]}
    body = payment(0) | {"key_id": "02" * 33}
    signatures = sign_request("ecdsa", body, [RequestKey("EdDSA", key.sign) for key in private[::2]])
    share = KeyShare(scheme="ecdsa", public_key=bytes.fromhex(body["key_id"]))
    call = GuardedCall.from_fields(share, "sign", body | {"request_signatures": signatures})
    begun, now = time.process_time(), datetime.now(UTC)
    for _ in range(2 * loops):
        signed_by._verified.cache_clear()
        signed_by.signers_of(call, parameters, now)
        if reason := signed_by.SignedBy().refusal(call, parameters, now):
            raise RuntimeError(reason)
    return {"signed request": (time.process_time() - begun) / loops}
