"""The claims of a signed request (docs/reference/rules.md). Clients write them, and vertices compare them."""

from base64 import b64decode
from collections.abc import Mapping
from hashlib import sha256
from typing import Any

PURPOSE = "vertex-sign"
MAX_LIFE = 7 * 86_400  # seconds from `iat` to `exp`
MAX_SIGNATURES = 10  # of one request
MAX_LENGTH = 5_000  # characters of one JWS, which is enough for the longest derivation path


def bound_claims(scheme: str, public_key: str, body: Mapping[str, Any]) -> dict[str, Any]:
    """Return the claims that decide what a valid body signs. Its `derivation_path` must be a list of numbers."""
    claims: dict[str, Any] = {"purpose": PURPOSE, "scheme": scheme, "public_key": public_key}
    if "psbt" in body:
        return claims | {"psbt_sha256": sha256(b64decode(body["psbt"])).hexdigest()}
    claims |= {
        "derivation_path": body.get("derivation_path") or None,
        "tweak": body.get("tweak"),
        "hash_algo": body.get("hash_algo") if scheme == "ecdsa" else None,
        "msg_sha256": sha256(bytes.fromhex(body["msg"])).hexdigest(),
    }
    return {name: value for name, value in claims.items() if value is not None}
