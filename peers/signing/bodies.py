"""The body of a request as it travels in a letter, and its way back to validated fields."""

from typing import Any

import msgspec

from keys.models import KeyShare
from keys.serializers.bitcoin import PsbtSerializer
from keys.serializers.calls import SIGNED
from keys.sessions.params import SigningItem
from keys.validation.requests import valid
from vertex.errors import ApiError, as_api_error

SIGNATURES = "request_signatures"
FIELDS = frozenset(
    {"msg", "hash_algo", "derivation_path", "tweak", "extra_data", "document", "recipient_path", "payment", "psbt"}
    | {SIGNATURES}
)
MAX_BODIES = 700_000  # bytes of all bodies in one letter, which its encoding makes a third longer
_BESIDE_BODY = 180  # bytes of a request's other fields


def body_of(item: SigningItem) -> dict[str, Any]:
    """Return the body of the request that has these parameters of a session."""
    call = item["permit"]["asked"]
    fields = call["request"] | {"extra_data": call["extra_data"], SIGNATURES: item["permit"].get(SIGNATURES)}
    return {name: value for name, value in fields.items() if name in FIELDS and value is not None}


def size_of(body: dict[str, Any]) -> int:
    """Return the number of bytes that a body takes in a letter."""
    return len(msgspec.json.encode(body)) + _BESIDE_BODY


def fields_of(share: KeyShare, body: dict[str, Any]) -> dict[str, Any]:
    """Validate a body as the API's route for this key does. Raise ApiError."""
    if not body.keys() <= FIELDS:  # a field of a later release may change what is signed
        raise ApiError("bad_request_params", "the request contains a field that this vertex doesn't support")
    try:
        return valid(PsbtSerializer if "psbt" in body else SIGNED[share.scheme], body | {"key_id": str(share.id)})
    except Exception as error:
        raise as_api_error(error) from error
