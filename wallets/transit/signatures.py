"""A signature as Transit returns it."""

from base64 import b64encode
from typing import Any

from wallets.transit.keys import VERSION


def described(result: dict[str, Any]) -> dict[str, Any]:
    """Return the member `data` of Vault's response for a result of the route `sign`."""
    signature = b64encode(bytes.fromhex(result["signature"])).decode()
    return {"signature": f"vault:v{VERSION}:{signature}", "key_version": VERSION}
