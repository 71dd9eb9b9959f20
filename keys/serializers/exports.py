"""Requests and answers of export, import and backup."""

from typing import Any

from rest_framework import serializers

from keys.serializers.calls import KeygenSerializer
from keys.serializers.private_keys import PrivateKeyField
from keys.serializers.rooms import ExpectedKeyMixin, RoomSerializer
from keys.validation.fields import MAX_NAME, HexField, StrictCharField, StrictChoiceField
from keys.validation.unknown_fields import RequestSerializer, Unsupported


class ExportSerializer(ExpectedKeyMixin, RoomSerializer):
    unsupported = {
        "derivation_path": Unsupported("An export gives the root key, never a child key. Leave the path out.", ("m",)),
        "tweak": Unsupported("An export gives the key without a tweak. Leave it out."),
    }

    export_to = StrictCharField(max_length=MAX_NAME, help_text="The recipient's export id.")


class ImportSerializer(ExpectedKeyMixin, KeygenSerializer):
    """The fields of all parties of an import."""

    importer_keygen_id = StrictCharField(max_length=MAX_NAME, required=False, allow_null=True)


class ImporterSerializer(ImportSerializer):
    unsupported = {
        "derivation_path": Unsupported("The key is imported as it is. Derive the child in the wallet first.", ("m",))
    }

    private_key = PrivateKeyField()
    key_format = StrictChoiceField(
        choices=["seed", "scalar"], required=False, default="seed", help_text="The form of an Ed25519 `private_key`."
    )
    chain_code = HexField(
        max_bytes=32,
        required=False,
        allow_null=True,
        help_text="BIP32's chain code, which keeps the derived addresses.",
    )

    def validate_chain_code(self, given: bytes | None) -> bytes | None:
        if given is not None and len(given) != 32:
            raise serializers.ValidationError("A chain code must have 32 bytes.")
        return given


class RecipientSerializer(ImportSerializer):
    pass


class ExportAnswer(serializers.Serializer[Any]):
    private_key = serializers.CharField(
        required=False,
        help_text="Only at the recipient: 32 bytes in hex. For Ed25519 a little-endian scalar, not a seed.",
    )
    chain_code = serializers.CharField(
        required=False, help_text="Only at the recipient: 32 bytes in hex. Derived addresses need it."
    )
    scheme = serializers.CharField(required=False, help_text="Only at the recipient, like `public_key`.")
    public_key = serializers.CharField(required=False, help_text="With it, a reader can check the private key.")


class BackupAnswer(serializers.Serializer[Any]):
    key_share = serializers.CharField(required=False, help_text="Base64. A repeated call answers without it.")
    export_type = serializers.ChoiceField(choices=["plaintext", "encrypted"])


class BackupImportSerializer(RequestSerializer):
    key_share = StrictCharField(max_length=65_536)
    export_type = StrictChoiceField(choices=["plaintext", "encrypted"], required=False, allow_null=True)


class RestoredAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField()
    bans_known_until = serializers.DateTimeField(help_text="When the backup was made.")


class AgreedAnswer(serializers.Serializer[Any]):
    agreed = serializers.BooleanField(help_text="False if another operator must still approve.")
