"""Requests of users: keygen, sign, derive, rooms, receipts."""

from typing import Any, cast

from django.conf import settings
from rest_framework import serializers
from vertex_input.signed_requests import MAX_LENGTH, MAX_SIGNATURES

from keys.chains.message_digest import HASH_ALGOS
from keys.receipts.receipts import MAX_RECEIPTS
from keys.requests import KeygenRequest, SignRequest
from keys.serializers import help_texts
from keys.serializers.ethereum import EthereumFields, RecipientPathField
from keys.serializers.rooms import NO_POLICY, NOT_COMPARED, IdListMixin, QuorumField, RoomSerializer, RoomSizeField
from keys.validation.fields import (
    MAX_NAME,
    HashAlgoField,
    HexField,
    KeyIdField,
    NameField,
    PathField,
    StrictCharField,
    StrictListField,
    StrictUUIDField,
    TweakField,
)
from keys.validation.unknown_fields import OFF, RequestSerializer, UnsupportedField
from vertex.errors import ApiError
from vertex.openapi import constrained

MAX_MESSAGE = 65_536  # maximum length of a message for Ed25519 and BIP340, in bytes; ECDSA signs a hash
NO_TWEAK = UnsupportedField(
    "Only BIP340 keys support a tweak. Omit it, or use a BIP340 key with the /bip340 endpoints.", ("0x",)
)
NO_HASH = UnsupportedField(
    "Ed25519 and BIP340 sign `msg` directly. Omit this field, and hash the message first if needed.", ("none",)
)
IMPORTER_ONLY = UnsupportedField("Only the party that has the private key sends this, to import/key-importer.")


class RenameSerializer(RequestSerializer):
    name = NameField(max_length=MAX_NAME, help_text="The key's new name.")


class NewKeySerializer(RequestSerializer):
    unsupported = {"policy_id": NO_POLICY}

    name = NameField(
        required=False, max_length=MAX_NAME, help_text="Name of the key. Defaults to the scheme and the date."
    )


class KeygenSerializer(IdListMixin, RoomSerializer):
    unsupported = {
        "policy_id": NO_POLICY,
        "private_key": IMPORTER_ONLY,
        "chain_code": IMPORTER_ONLY,
        "importer_keygen_id": UnsupportedField(
            "This endpoint generates a new key. To import one, use import/import-key-share-recipient."
        ),
    }

    num_parties = QuorumField(help_text="Number of parties that get a share, including this one.")
    threshold = QuorumField(help_text=help_texts.THRESHOLD)

    @staticmethod
    def to_request(fields: dict[str, Any]) -> KeygenRequest:
        return KeygenRequest(fields["num_parties"], fields["threshold"], fields["keygen_ids"])


class RequestSignaturesField(StrictListField):
    """The callers' signatures of a request. Only the rule `signed_by` reads them."""

    def __init__(self) -> None:
        long = {"max_length": "A request signature may have at most {max_length} characters."}
        super().__init__(
            child=StrictCharField(max_length=MAX_LENGTH, error_messages=long),
            max_length=MAX_SIGNATURES,
            required=False,
            allow_null=True,
            help_text="For keys with a `signed_by` rule: a compact JWS of this request from each caller.",
        )


class SignersField(StrictListField):
    """The names of the peers that may sign, if the call names no room."""

    def __init__(self, **kwargs: Any) -> None:
        child, text = NameField(max_length=MAX_NAME), "Names of the peers that may be invited. Only without a room."
        most = settings.VERTEX_MAX_PARTIES
        super().__init__(child=child, min_length=1, max_length=most, required=False, allow_null=True, help_text=text)


def check_way(fields: dict[str, Any]) -> None:
    """Raise ValidationError if a request mixes the fields of a call with a room and of one through the peers."""
    if "room_uuid" in fields:
        if fields.get("signers") is not None:
            raise serializers.ValidationError(
                {"signers": "Omit either this or `room_uuid`, because any signer can join a room."}
            )
    elif named := [name for name in ("room_size", "relay_address") if fields.get(name) is not None]:
        raise serializers.ValidationError({"room_uuid": f"It is required when `{named[0]}` is set."})


class SignSerializer(RoomSerializer):
    """A message to sign."""

    unsupported = {"tweak": NO_TWEAK, "hash_algo": NO_HASH}

    room_uuid = StrictUUIDField(
        required=False,
        help_text="ID of the room in which all signers meet. Omit it to have this vertex invite its peers.",
    )
    signers = SignersField()
    msg = HexField(help_text="The message in hex.")
    derivation_path = PathField(
        required=False,
        allow_null=True,
        help_text=f"{help_texts.PATH} Omit it to sign with the key itself. All signers must send the same path.",
    )
    # Data for rule servers, deleted when the call ends.
    extra_data = HexField(required=False, allow_null=True, help_text=help_texts.EXTRA_DATA)
    request_signatures = RequestSignaturesField()

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if not isinstance(self, InBatch):  # a batch checks its requests together with the fields beside them
            check_way(attrs)
        return attrs

    @staticmethod
    def to_request(fields: dict[str, Any]) -> SignRequest:
        return cast("SignRequest", fields)


class EcdsaSignSerializer(EthereumFields, SignSerializer):
    unsupported = {
        "prehashed": UnsupportedField(
            "If `msg` is already a hash, set `hash_algo` to `none`.", OFF, ("hash_algo", "none")
        )
    }

    hash_algo = HashAlgoField(
        choices=sorted(HASH_ALGOS),
        help_text="How the vertex hashes `msg`: `keccak256` (Ethereum), `sha256`, `sha256d` (SHA-256 twice, for "
        "Bitcoin), or `none` if `msg` already is a 32-byte hash.",
    )


class Ed25519SignSerializer(SignSerializer):
    msg = HexField(max_bytes=MAX_MESSAGE, help_text="The whole message in hex. Don't hash it first.")
    recipient_path = RecipientPathField(
        required=False,
        allow_null=True,
        help_text="Derivation path that shows the rules that a Solana recipient is a child of this key. At most 5 "
        "indices, each below 100,000.",
    )


class Bip340SignSerializer(SignSerializer):
    msg = HexField(
        max_bytes=MAX_MESSAGE,
        help_text="The message in hex, which is signed as is. For Bitcoin, send the signature hash.",
    )
    tweak = TweakField(
        required=False,
        allow_null=True,
        help_text=help_texts.TWEAK,
    )


SIGNED: dict[str, type[SignSerializer]] = {  # by scheme
    "ecdsa": EcdsaSignSerializer,
    "ed25519": Ed25519SignSerializer,
    "bip340": Bip340SignSerializer,
}


@constrained(properties={"sign_requests": {"minItems": 1}})
class BatchSerializer(RequestSerializer):
    """A batch of signing requests. Fields that all of them share can be given once, at the top level."""

    key_id = KeyIdField(required=False)
    room_uuid = StrictUUIDField(required=False, help_text="ID of one room for the whole batch.")
    room_size = RoomSizeField(required=False, allow_null=True, help_text=help_texts.ROOM_SIZE)
    relay_address = StrictCharField(required=False, allow_null=True, max_length=MAX_NAME, help_text=help_texts.RELAY)
    signers = SignersField()

    def to_internal_value(self, data: Any) -> dict[str, Any]:
        listed = data.get("sign_requests") if isinstance(data, dict) else None
        if isinstance(listed, list) and len(listed) > settings.VERTEX_MAX_BATCH:
            raise ApiError("batch_too_large", f"send at most {settings.VERTEX_MAX_BATCH} requests in one batch")
        return dict(super().to_internal_value(data))

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        common = {name: value for name, value in attrs.items() if name != "sign_requests"}
        requests = [common | request for request in attrs["sign_requests"]]
        for request in requests:
            if common.get("signers") and request["signers"] != common["signers"]:
                raise serializers.ValidationError({"signers": "A request specifies different signers from its batch."})
        names_room = any("room_uuid" in request for request in requests)
        for name in ("key_id", "room_uuid") if names_room else ("key_id",):
            if not all(name in request for request in requests):
                raise serializers.ValidationError(
                    {name: "It is required in each request, or once for the whole batch."}
                )
        if "room_uuid" in common and any(request["room_uuid"] != common["room_uuid"] for request in requests):
            raise serializers.ValidationError({"room_uuid": "A request specifies a different room from its batch."})
        for request in requests:
            check_way(request)
        return {"requests": requests}


class InBatch(RequestSerializer):
    """A request in a batch. `key_id` is required unless the batch has one."""

    wide_if_omitted = ("key_id",)

    key_id = KeyIdField(required=False)


class EcdsaBatchItem(InBatch, EcdsaSignSerializer):
    pass


class Ed25519BatchItem(InBatch, Ed25519SignSerializer):
    pass


class Bip340BatchItem(InBatch, Bip340SignSerializer):
    pass


class EcdsaBatchSerializer(BatchSerializer):
    sign_requests = EcdsaBatchItem(
        many=True, allow_empty=False, help_text="The messages to sign, at most `VERTEX_MAX_BATCH`."
    )


class Ed25519BatchSerializer(BatchSerializer):
    sign_requests = Ed25519BatchItem(
        many=True, allow_empty=False, help_text="The messages to sign, at most `VERTEX_MAX_BATCH`."
    )


class Bip340BatchSerializer(BatchSerializer):
    sign_requests = Bip340BatchItem(
        many=True, allow_empty=False, help_text="The messages to sign, at most `VERTEX_MAX_BATCH`."
    )


class DeriveSerializer(RequestSerializer):
    unsupported = {"tweak": NO_TWEAK, "expected_pubkey": NOT_COMPARED}

    key_id = KeyIdField()
    derivation_path = PathField(help_text=help_texts.PATH)


class Bip340DeriveSerializer(DeriveSerializer):
    tweak = TweakField(required=False, allow_null=True, help_text=help_texts.TWEAK)


class CreateRoomSerializer(RequestSerializer):
    room_size = RoomSizeField(help_text="Exact number of parties that will join the room.")


class ReceiptsSerializer(RequestSerializer):
    """Receipts from another vertex, as returned by GET on the same route."""

    receipts = StrictListField(
        child=HexField(), max_length=MAX_RECEIPTS, allow_empty=True, help_text="The signed receipts, each in hex."
    )
    preimage = HexField(
        required=False,
        allow_null=True,
        help_text="Encoded description of the key generation or reshare, in hex. The `STORED` receipts sign its hash.",
    )
