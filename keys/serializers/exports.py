"""Requests and answers of export, import and backup."""

import re
from typing import Any

from rest_framework import serializers

from keys.requests import ImportRequest
from keys.serializers import help_texts
from keys.serializers.calls import KeygenSerializer
from keys.serializers.rooms import ExpectedKeyMixin, RoomSerializer
from keys.validation.fields import MAX_NAME, HexField, StrictCharField, StrictChoiceField
from keys.validation.unknown_fields import RequestSerializer, UnsupportedField
from mpc.secret import Secret

_BASE58 = "[1-9A-HJ-NP-Za-km-z]"
_KEY_PAIR = "a Solana key pair"
_FORMS = {
    r"(0[xX])?[0-9a-fA-F]*": "hex of the wrong length",
    rf"([a-z0-9-]+:)?[5KL9c]{_BASE58}{{50,51}}": "a key in WIF",
    rf"[a-zA-Z]prv{_BASE58}{{100,112}}": "an extended key (xprv)",
    rf"{_BASE58}{{86,88}}|\[[\d\s,]*\]": _KEY_PAIR,
    r"([a-z]+\s+){11,23}[a-z]+": "a seed phrase, from which the wallet must first derive the key",
}
_WANTED = (
    "Send an export's `private_key` unchanged, or 32 bytes as 64 hex digits. `vertex-client import` converts WIF, xprv "
    "and Solana key pairs (see its --help)."
)


class PrivateKeyField(HexField):
    """A private key or key pair in hex. Refusals name the forms that wallets export, and repeat no part of it."""

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(max_bytes=64, **kwargs)

    def to_internal_value(self, text: Any) -> bytes:
        try:
            if len(key := super().to_internal_value(text)) in (32, 64):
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


class ExportSerializer(ExpectedKeyMixin, RoomSerializer):
    """One party's request to export the whole private key."""

    unsupported = {
        "derivation_path": UnsupportedField(
            "An export always returns the root key, never a child key. Omit the path.", ("m",)
        ),
        "tweak": UnsupportedField("An export always returns the untweaked key. Omit the tweak."),
    }

    export_to = StrictCharField(max_length=MAX_NAME, help_text="The recipient's export id.")


class ImportSerializer(ExpectedKeyMixin, KeygenSerializer):
    """One party's request to import a private key."""

    importer_keygen_id = StrictCharField(
        max_length=MAX_NAME,
        required=False,
        allow_null=True,
        help_text="Keygen ID of the party that has the private key. If given, the import fails with any other "
        "importer.",
    )

    @classmethod
    def to_import_request(cls, fields: dict[str, Any]) -> ImportRequest:
        return ImportRequest(
            quorum=cls.to_request(fields),
            importer_keygen_id=fields.get("importer_keygen_id"),
            expected_pubkey=fields.get("expected_pubkey"),
            private_key=Secret(fields["private_key"]) if "private_key" in fields else None,
            key_format=fields.get("key_format", "seed"),
            chain_code=Secret(fields["chain_code"]) if fields.get("chain_code") else None,
        )


class ImporterSerializer(ImportSerializer):
    unsupported = {
        "derivation_path": UnsupportedField(
            "The key is imported as is. To import a child key, derive it in your wallet first.", ("m",)
        )
    }

    private_key = PrivateKeyField(
        help_text="The private key: 32 bytes in hex. An Ed25519 key may be followed by its public key, as in an export."
    )
    key_format = StrictChoiceField(
        choices=["seed", "scalar"],
        required=False,
        default="seed",
        help_text="Whether an Ed25519 `private_key` of 32 bytes is a `seed`, as in most wallets, or a little-endian "
        "`scalar`.",
    )
    chain_code = HexField(
        max_bytes=32,
        required=False,
        allow_null=True,
        help_text="BIP32 chain code: 32 bytes in hex. Send it to keep the key's derived addresses.",
    )

    def validate_chain_code(self, given: bytes | None) -> bytes | None:
        if given is not None and len(given) != 32:
            raise serializers.ValidationError("A chain code must have 32 bytes.")
        return given


class RecipientSerializer(ImportSerializer):
    pass


class ExportAnswer(serializers.Serializer[Any]):
    """The exported key. Only the recipient gets these fields."""

    private_key = serializers.CharField(
        required=False,
        help_text="The private key: 32 bytes in hex. For Ed25519, 64 bytes: a little-endian scalar (not a seed), "
        "followed by the public key.",
    )
    chain_code = serializers.CharField(
        required=False, help_text="The chain code for deriving child keys: 32 bytes in hex."
    )
    scheme = serializers.CharField(required=False, help_text=help_texts.SCHEME)
    public_key = serializers.CharField(required=False, help_text="The public key in hex, for checking the private key.")


class BackupAnswer(serializers.Serializer[Any]):
    key_share = serializers.CharField(required=False, help_text=f"The backup in base64. {help_texts.ONCE}")
    export_type = serializers.ChoiceField(
        choices=["plaintext", "encrypted"],
        help_text="Whether the backup is `plaintext` or `encrypted`, as set by `VERTEX_BACKUP`.",
    )


class BackupImportSerializer(RequestSerializer):
    key_share = StrictCharField(max_length=65_536, help_text="The backup in base64. Decrypt an encrypted backup first.")
    export_type = StrictChoiceField(
        choices=["plaintext", "encrypted"],
        required=False,
        allow_null=True,
        help_text="If given, it must match `key_share`. A decrypted backup is `plaintext`.",
    )


class RestoredAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField(help_text=help_texts.KEY_ID)
    bans_known_until = serializers.DateTimeField(help_text="When the backup was made.")


class AgreedAnswer(serializers.Serializer[Any]):
    agreed = serializers.BooleanField(help_text="False if another operator must still approve.")
