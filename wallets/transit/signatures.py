"""A signature as Transit returns it."""

from base64 import b64encode
from typing import Any

from keys.models import KeyShare
from wallets import signing
from wallets.steps import run_together
from wallets.transit.keys import VERSION


def sign(asker: signing.Asker, share: KeyShare, message: bytes) -> dict[str, Any]:
    """Return the member `data` of Vault's answer with the signature of a message. Raise ApiError."""
    [result] = run_together([signing.sign(asker, share, {"msg": message.hex()})])
    if isinstance(result, Exception):
        raise result
    signature = b64encode(bytes.fromhex(result["signature"])).decode()
    return {"signature": f"vault:v{VERSION}:{signature}", "key_version": VERSION}
