"""The claims of a signed request (docs/signed-requests.md). Clients write them, and vertices compare them."""

from base64 import b64decode
from collections.abc import Mapping
from hashlib import sha256
from typing import Any

from msgspec import Struct

PURPOSE = "vertex-sign"
MAX_LIFE = 7 * 86_400  # seconds from `iat` to `exp`
MAX_SIGNATURES = 10  # of one request
MAX_LENGTH = 5_000  # characters of one JWS, which is enough for the longest derivation path


class Binding(Struct, frozen=True, kw_only=True, omit_defaults=True, forbid_unknown_fields=True):
    """The claims that decide what is signed. Bytes are in lower-case hex.

    Unknown claims are refused, because a misspelt path would otherwise allow a signature with the key itself.
    """

    purpose: str
    scheme: str
    public_key: str
    derivation_path: tuple[int, ...] = ()
    tweak: str | None = None
    hash_algo: str | None = None
    msg_sha256: str | None = None
    psbt_sha256: str | None = None


def binding_of(scheme: str, public_key: str, body: Mapping[str, Any]) -> Binding:
    """Return the claims for the valid body of a call to sign. Its `derivation_path` must be a list of numbers."""
    common: dict[str, Any] = {"purpose": PURPOSE, "scheme": scheme, "public_key": public_key}
    if "psbt" in body:
        return Binding(**common, psbt_sha256=sha256(b64decode(body["psbt"])).hexdigest())
    return Binding(
        **common,
        derivation_path=tuple(body.get("derivation_path") or ()),
        tweak=body.get("tweak"),
        hash_algo=body.get("hash_algo") if scheme == "ecdsa" else None,
        msg_sha256=sha256(bytes.fromhex(body["msg"])).hexdigest(),
    )
