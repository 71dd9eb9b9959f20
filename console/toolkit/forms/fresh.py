"""Random numbers that a passkey signs with the operator's answer, so that each signature is valid only once."""

import secrets

from django.conf import settings
from django.core.signing import BadSignature, TimestampSigner

from vertex import liveness

LIFE = 900  # seconds for which a number is valid
_SIGNER = TimestampSigner(salt="vertex.passkey")


def fresh_number() -> str:
    """Return a new random number for a passkey to sign."""
    return _SIGNER.sign(secrets.token_hex(8))


def use_number(number: str) -> bool:
    """Mark a number as used. Return False if it was used before, has expired, or does not come from this vertex."""
    try:
        drawn = _SIGNER.unsign(number, max_age=LIFE)
    except BadSignature:
        return False
    return bool(liveness.connection().set(f"{settings.VERTEX_NAME}:used:{drawn}", 1, nx=True, ex=LIFE))
