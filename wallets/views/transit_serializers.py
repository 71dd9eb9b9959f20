"""The requests and answers of /wallets/transit, with the names that Vault gives their fields."""

from base64 import b64decode
from typing import Any

from drf_spectacular.drainage import set_override
from rest_framework import serializers

from keys.serializers.calls import MAX_MESSAGE
from keys.validation.fields import StrictCharField, StrictChoiceField
from keys.validation.unknown_fields import OFF, RequestSerializer, UnsupportedField
from wallets.transit.keys import VERSION

# Ed25519 has its own hash, so Vault signs the same with each of these. Its `none` means `prehashed`.
HASHES = ("sha1", *(f"sha{family}-{bits}" for family in (2, 3) for bits in (224, 256, 384, 512)))


class InputField(serializers.Field[bytes, Any, str, Any]):
    """A message in base64."""

    default_error_messages = {
        "invalid": "It must be a string in base64, with padding.",
        "long": f"It may have at most {MAX_MESSAGE:,} bytes.",
    }

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        set_override(self, "field", {"type": "string", "format": "byte"})

    def to_internal_value(self, text: Any) -> bytes:
        try:
            message = b64decode(text, validate=True)
        except (TypeError, ValueError):
            self.fail("invalid")
        if len(message) > MAX_MESSAGE:
            self.fail("long")
        return message


class TransitSignSerializer(RequestSerializer):
    closed = True  # because a field of a later release of Vault may change what is signed
    harmless = ("signature_algorithm", "salt_length")  # Vault reads them only for RSA
    unsupported = {
        "prehashed": UnsupportedField("Ed25519ph is not supported. Send the whole message as `input`.", OFF),
        "context": UnsupportedField("Transit signs only with the key itself. /ed25519/sign takes a `derivation_path`."),
        "signature_context": UnsupportedField("Ed25519ctx is not supported. Leave this out."),
        "key_version": UnsupportedField(f"Each key has only the version {VERSION}.", (0, "0", VERSION, str(VERSION))),
        "batch_input": UnsupportedField("Send each `input` in a call of its own, or use /ed25519/batch-sign."),
        "marshaling_algorithm": UnsupportedField(
            "Signatures are always in standard base64. Leave this out.", ("asn1",)
        ),
    }

    input = InputField(help_text="The whole message: a Solana transaction's, or a text.")
    hash_algorithm = StrictChoiceField(
        HASHES, required=False, allow_null=True, help_text="It has no effect, as in Vault."
    )


class TransitLoginSerializer(RequestSerializer):
    role_id = StrictCharField(required=False, allow_null=True, allow_blank=True, help_text="Any text.")
    secret_id = StrictCharField(help_text="The API key of a user.")


class TransitSignature(serializers.Serializer[Any]):
    signature = serializers.CharField(help_text=f"`vault:v{VERSION}:` and 64 bytes in base64.")
    key_version = serializers.IntegerField()


class TransitKeyVersion(serializers.Serializer[Any]):
    name = serializers.CharField()
    public_key = serializers.CharField(help_text="32 bytes in base64.")
    creation_time = serializers.DateTimeField(help_text="Of this vertex's current share.")


class TransitKey(serializers.Serializer[Any]):
    name = serializers.CharField()
    type = serializers.CharField()
    supports_signing = serializers.BooleanField(help_text="Whether the state of the share allows it.")
    supports_encryption = serializers.BooleanField()
    supports_decryption = serializers.BooleanField()
    supports_derivation = serializers.BooleanField()
    derived = serializers.BooleanField()
    exportable = serializers.BooleanField()
    deletion_allowed = serializers.BooleanField()
    allow_plaintext_backup = serializers.BooleanField()
    min_decryption_version = serializers.IntegerField()
    min_encryption_version = serializers.IntegerField()
    latest_version = serializers.IntegerField()
    keys = serializers.DictField(child=TransitKeyVersion())


class TransitAuth(serializers.Serializer[Any]):
    client_token = serializers.CharField(help_text="The same API key.")
    lease_duration = serializers.IntegerField(help_text="0, because a login has no lifetime of its own.")
    renewable = serializers.BooleanField()
    policies = serializers.ListField(child=serializers.CharField())
    token_policies = serializers.ListField(child=serializers.CharField())
    accessor = serializers.CharField(help_text="Empty.")
    entity_id = serializers.UUIDField(help_text="The API user's id.")
    token_type = serializers.CharField()
    orphan = serializers.BooleanField()
    metadata = serializers.DictField(child=serializers.CharField())


class TransitAnswer(serializers.Serializer[Any]):
    request_id = serializers.CharField(help_text="As in the header X-Request-Id.")
    lease_id = serializers.CharField(help_text="Empty, because nothing is leased.")
    lease_duration = serializers.IntegerField()
    renewable = serializers.BooleanField()


class TransitSignAnswer(TransitAnswer):
    data = TransitSignature()  # type: ignore[assignment]


class TransitKeyAnswer(TransitAnswer):
    data = TransitKey()  # type: ignore[assignment]


class TransitLoginAnswer(TransitAnswer):
    auth = TransitAuth()
