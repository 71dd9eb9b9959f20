"""The field for a private key. Its refusals name the forms that wallets export, and never repeat a part of the key."""

import re
from typing import Any

from rest_framework import serializers

from keys.validation.fields import HexField

_BASE58 = "[1-9A-HJ-NP-Za-km-z]"
_KEY_PAIR = "a Solana key pair, whose first 32 bytes are the seed"
_FORMS = {
    r"(0[xX])?[0-9a-fA-F]{128}": _KEY_PAIR,
    r"(0[xX])?[0-9a-fA-F]*": "hex of another length",
    rf"([a-z0-9-]+:)?[5KL9c]{_BASE58}{{50,51}}": "a key in WIF",
    rf"[a-zA-Z]prv{_BASE58}{{100,112}}": "an extended key (xprv)",
    rf"{_BASE58}{{86,88}}|\[[\d\s,]*\]": _KEY_PAIR,
    r"([a-z]+\s+){11,23}[a-z]+": "a seed phrase, from which the wallet must first derive the key",
}
_WANTED = (
    "Send 32 bytes as 64 hex digits. `vertex-client import` converts WIF, xprv and Solana key pairs (see its --help)."
)


class PrivateKeyField(HexField):
    """A private key of 32 bytes, in hex."""

    def __init__(self) -> None:
        super().__init__(max_bytes=32)

    def to_internal_value(self, text: Any) -> bytes:
        try:
            if len(key := super().to_internal_value(text)) == 32:
                return key
        except serializers.ValidationError:
            pass  # its message names a character of the key
        form = _form(text)
        raise serializers.ValidationError(f"This looks like {form}. {_WANTED}" if form else _WANTED)


def _form(given: Any) -> str | None:
    if isinstance(given, list):
        return _KEY_PAIR if len(given) == 64 else None
    if not isinstance(given, str) or len(given) > 1000:
        return None
    return next((form for pattern, form in _FORMS.items() if re.fullmatch(pattern, given.strip())), None)
