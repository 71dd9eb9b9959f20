"""Serializers of answers, for the OpenAPI document."""

from typing import Any

from drf_spectacular.utils import PolymorphicProxySerializer
from rest_framework import serializers

from keys.models import KeyShare, Operation, Scheme
from keys.serializers import help_texts
from keys.serializers.answer_fields import Hex, KeygenId, PartyNames
from keys.serializers.progress import RequestProgressAnswer
from vertex.openapi import ErrorSerializer, PeerOutcomeSerializer, with_values

_STATES = KeyShare.State.choices


class NewUserAnswer(serializers.Serializer[Any]):
    api_key = serializers.CharField(required=False, help_text=f"The user's first API key. {help_texts.ONCE}")
    user_id = serializers.UUIDField(help_text="ID of the new API user.")


class NewKeyAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField(help_text=help_texts.KEY_ID)
    keygen_id = KeygenId(help_text=help_texts.KEYGEN_ID)


class KeyIdAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField(help_text=help_texts.KEY_ID)


class RoomAnswer(serializers.Serializer[Any]):
    room_uuid = serializers.UUIDField(help_text="ID of the room. All parties send it with their protocol request.")


class ExportIdAnswer(serializers.Serializer[Any]):
    export_id = KeygenId(help_text="The value for `export_to` that makes this party the recipient.")


class EcdsaPubkeyAnswer(serializers.Serializer[Any]):
    compressed = Hex(33, help_text="The derived public key in compressed SEC 1 form, in hex.")
    uncompressed = Hex(65, help_text="The derived public key in uncompressed SEC 1 form, in hex.")


class PubkeyAnswer(serializers.Serializer[Any]):
    pubkey = Hex(32, help_text="The derived public key in hex. For BIP340 it is x-only.")


class KeyAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField(help_text=help_texts.KEY_ID)
    name = serializers.CharField(help_text="The user's name for the key, or its scheme and date.")
    keygen_id = KeygenId(help_text=help_texts.KEYGEN_ID)
    user_id = serializers.UUIDField(help_text=help_texts.OWNER)
    scheme = serializers.ChoiceField(choices=Scheme.choices, help_text=help_texts.SCHEME)
    state = serializers.ChoiceField(choices=_STATES, help_text=help_texts.KEY_STATE)
    generation = serializers.IntegerField(
        help_text="Generation number at this vertex: 1 for its first share, plus one for each reshare."
    )
    gid = Hex(32, allow_null=True, help_text=help_texts.GID)
    public_key = Hex(32, 33, allow_null=True, help_text=f"{help_texts.PUBLIC_KEY} Null until the key is generated.")
    threshold = serializers.IntegerField(
        allow_null=True, help_text=f"{help_texts.THRESHOLD} Null until the key is generated."
    )
    num_parties = serializers.IntegerField(
        allow_null=True, help_text="Number of parties that hold a share. Null until the key is generated."
    )
    parties = serializers.ListField(child=KeygenId(), help_text="Keygen IDs of all parties of this generation.")
    party_names = PartyNames()
    old_key_id = serializers.UUIDField(
        allow_null=True, help_text="ID of the share that this one replaces at this vertex, if any."
    )
    new_key_ids = serializers.ListField(
        child=serializers.UUIDField(), help_text="IDs of the shares that reshares of this share created at this vertex."
    )
    policy_id = serializers.UUIDField(allow_null=True, help_text="ID of the attached policy, if any.")
    created_at = serializers.DateTimeField(help_text="When the share's ID was created.")
    activated_at = serializers.DateTimeField(allow_null=True, help_text="When the share became active, if it has.")
    erased_at = serializers.DateTimeField(allow_null=True, help_text="When the share was erased, if it has been.")


class BanAnswer(serializers.Serializer[Any]):
    keygen_id = serializers.CharField(help_text=help_texts.KEYGEN_ID)
    banned_at = serializers.DateTimeField(help_text="When the party was banned.")
    lifted_by = serializers.CharField(allow_null=True, help_text="Who lifted the ban, or null if nobody has.")


class BansAnswer(serializers.Serializer[Any]):
    """Parties that this vertex has banned because their protocol messages failed a check."""

    parties = BanAnswer(many=True, help_text="One entry for each banned party.")
    statement_hash = serializers.CharField(help_text=help_texts.STATEMENT_HASH)
    proposed_by = serializers.CharField(allow_null=True, help_text=help_texts.PROPOSED_BY)


class SuspensionAnswer(serializers.Serializer[Any]):
    """A share that was restored from a backup, and is suspended until operators allow its use."""

    bans_known_until = serializers.DateTimeField(
        allow_null=True, help_text="When the backup was made. This vertex doesn't know of later bans."
    )
    statement_hash = serializers.CharField(help_text=help_texts.STATEMENT_HASH)
    proposed_by = serializers.CharField(allow_null=True, help_text=help_texts.PROPOSED_BY)


class KeyAddressesAnswer(serializers.Serializer[Any]):
    """The key's addresses, by chain. A new key has none until all parties have stored it."""

    ethereum = serializers.CharField(required=False, help_text="Ethereum address. Only for ECDSA keys.")
    bitcoin = serializers.CharField(
        required=False, help_text="Bitcoin address at m/0/0: P2WPKH for ECDSA, and P2TR for BIP340."
    )
    solana = serializers.CharField(required=False, help_text="Solana address. Only for Ed25519 keys.")


class KeyDetailAnswer(KeyAnswer):
    addresses = KeyAddressesAnswer(help_text="The key's addresses, by chain.")
    xpub = serializers.CharField(allow_null=True, help_text="The extended public key (BIP32). Not for Ed25519.")
    zpub = serializers.CharField(allow_null=True, help_text="An ECDSA key's `xpub` in Electrum's form (SLIP-132).")
    descriptors = serializers.ListField(
        child=serializers.CharField(),
        allow_null=True,
        help_text="Bitcoin's output descriptors (BIP380): the first for receiving, the second for change.",
    )
    bans = BansAnswer(help_text="Parties banned for sending invalid protocol messages.")
    missing = serializers.BooleanField(help_text="Whether the keystore has lost this share, so that it can't sign.")
    restored = SuspensionAnswer(
        allow_null=True, help_text="Set while a restored share waits for `POST /keys/{key_id}/agree`."
    )
    received_policies = serializers.ListField(
        child=serializers.DictField(),
        help_text="Policies of the old quorum, or a note that a database restore has lost the key's own. The share is "
        "suspended until a policy is attached.",
    )


class KeyListAnswer(serializers.Serializer[Any]):
    results = KeyAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)


class KeyLineAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField(help_text=help_texts.KEY_ID)
    key_type = serializers.ChoiceField(
        choices=["NotInititalizedYet", "Ecdsa", "Ed25519", "BIP340"],
        help_text="The signature scheme, or `NotInititalizedYet` (sic) before key generation.",
    )
    state = serializers.ChoiceField(choices=_STATES, help_text=help_texts.KEY_STATE)
    public_key = Hex(32, 33, allow_null=True, help_text=help_texts.PUBLIC_KEY)


class KeysByUserAnswer(serializers.Serializer[Any]):
    keys_by_user = serializers.DictField(
        child=KeyLineAnswer(many=True), help_text="Each API user's shares, by user ID."
    )


class UserKeysAnswer(serializers.Serializer[Any]):
    keys = KeyLineAnswer(many=True, help_text="The user's shares.")


class SignatureAnswer(serializers.Serializer[Any]):
    r = Hex(32, help_text="The signature's r value, in big-endian hex.")
    s = Hex(
        32, help_text="The signature's s value, in big-endian hex. It is always at most half the group order (low s)."
    )
    v = serializers.IntegerField(
        min_value=0, max_value=3, help_text="Recovery ID, without Ethereum's offset of 27. It is almost always 0 or 1."
    )
    der = Hex(help_text="The DER-encoded signature, in hex.")


class SchnorrAnswer(serializers.Serializer[Any]):
    signature = Hex(64, help_text="The 64-byte Ed25519 or BIP340 signature, in hex.")


class EcdsaSigned(serializers.Serializer[Any]):
    Signature = SignatureAnswer(help_text="The signature for this request.")


class SchnorrSigned(serializers.Serializer[Any]):
    Signature = SchnorrAnswer(help_text="The signature for this request.")


class NotSigned(serializers.Serializer[Any]):
    Error = ErrorSerializer(help_text="Why this request failed. With `may_be_signed`, a signature may still exist.")


def batch_answers(signed: type[serializers.Serializer[Any]]) -> PolymorphicProxySerializer:
    """Return the schema of a batch's answer: a signature or an error for each request, in order."""
    return PolymorphicProxySerializer(
        component_name=f"{signed.__name__}OrNot",
        serializers=[signed, NotSigned],
        resource_type_field_name=None,
        many=True,
    )


class OperationAnswer(serializers.Serializer[Any]):
    operation_id = serializers.UUIDField(help_text="ID of the operation.")
    action = serializers.CharField(help_text="What was requested, such as `ecdsa.sign`.")
    state = serializers.ChoiceField(
        choices=Operation.State.choices,
        help_text=with_values(
            "State of the operation.",
            pending="Still in progress.",
            done="Finished with a `result`. Items of a batch, move or kit request may still have failed.",
            failed="Finished with an `error`.",
        ),
    )
    status = serializers.IntegerField(
        allow_null=True, help_text="HTTP status of the result or error, or null while pending."
    )
    # `vertex.openapi_document.complete` adds the schemas of `result` and `error`.
    result = serializers.JSONField(
        allow_null=True,
        help_text="The route's response body, without secrets. Null unless the operation is `done` and you made the "
        "request.",
    )
    error = serializers.JSONField(allow_null=True, help_text="The error, if the operation has `failed`.")
    request_id = serializers.CharField(allow_null=True, help_text="The `X-Request-Id` of the original request.")
    created_at = serializers.DateTimeField(help_text="When the request was received.")
    deadline = serializers.DateTimeField(help_text="When the operation fails if it is still pending.")
    finished_at = serializers.DateTimeField(
        allow_null=True, help_text="When the operation ended, or null while pending."
    )
    decision_id = serializers.UUIDField(
        required=False,
        help_text="ID of the decision at this vertex that the operation is waiting for. Only present with `peers`.",
    )
    until = serializers.DateTimeField(
        required=False, help_text="Deadline of `decision_id`, if that decision is about a move's old backups."
    )
    move_ids = serializers.ListField(
        child=serializers.UUIDField(),
        required=False,
        help_text="IDs of the operation's moves. Only present with `peers`.",
    )
    peers = PeerOutcomeSerializer(
        many=True,
        required=False,
        help_text="Each peer's progress, while a request without a room is pending. Omitted in lists.",
    )
    progress = RequestProgressAnswer(
        required=False, help_text="How many keys have moved. Only with `move_ids`; afterwards see `result`."
    )


class OperationListAnswer(serializers.Serializer[Any]):
    results = OperationAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)


class IssuedKeyAnswer(serializers.Serializer[Any]):
    api_key = serializers.CharField(required=False, help_text=f"The new API key. {help_texts.ONCE}")
    user_id = serializers.UUIDField(help_text=help_texts.OWNER)
    expires_at = serializers.DateTimeField(
        required=False, help_text="When the API key expires. Omitted if it never does."
    )


class ApiKeyAnswer(serializers.Serializer[Any]):
    api_key = serializers.CharField(help_text="The public part of the API key, before the `_`.")
    user_id = serializers.UUIDField(help_text=help_texts.OWNER)
    created_at = serializers.DateTimeField(help_text="When the API key was created.")
    last_used_at = serializers.DateTimeField(
        allow_null=True, help_text="When it was last used, to the minute. Null if never."
    )
    expires_at = serializers.DateTimeField(allow_null=True, help_text="When it expires, or null if it never does.")
    revoked_at = serializers.DateTimeField(allow_null=True, help_text="When it was revoked, if it has been.")


class RevocationAnswer(serializers.Serializer[Any]):
    ended_operations = serializers.ListField(
        child=serializers.UUIDField(),
        required=False,
        help_text="IDs of the pending operations that now fail, unless they have already taken effect.",
    )
    kept_operations = serializers.ListField(
        child=serializers.UUIDField(),
        required=False,
        help_text="IDs of the pending operations that go on after a rotation. Cancel any that you don't recognise.",
    )


class ApiKeyListAnswer(serializers.Serializer[Any]):
    results = ApiKeyAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)


class UserAnswer(serializers.Serializer[Any]):
    user_id = serializers.UUIDField(help_text="ID of the API user.")
    name = serializers.CharField(help_text="The user's unique name.")
    owner = serializers.CharField(allow_null=True, help_text="The operator who created the user, if any.")
    keys = serializers.IntegerField(help_text="Number of shares that the user has or had.")
    api_keys = serializers.IntegerField(help_text="Number of API keys that are currently valid.")
    created_at = serializers.DateTimeField(help_text="When the user was created.")
    retired_at = serializers.DateTimeField(allow_null=True, help_text="When the user was retired, if it has been.")


class UserListAnswer(serializers.Serializer[Any]):
    results = UserAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)


class EventAnswer(serializers.Serializer[Any]):
    seq = serializers.IntegerField(help_text="Position of the event in the log.")
    time = serializers.DateTimeField(help_text="When the event was recorded.")
    action = serializers.CharField(help_text="Event type, such as `decision.taken`.")
    actor = serializers.CharField(
        help_text="Who caused the event, such as `user:ID`, `operator:NAME`, `peer:NAME` or `system`."
    )
    subject = serializers.CharField(help_text="ID or name of the object that the event is about.")
    data = serializers.DictField(help_text="Details, which depend on `action`.")  # type: ignore[assignment]  # a field of that name, not the serializer's
    previous = Hex(32, help_text="The `hash` of the preceding event.")
    hash = Hex(32, help_text="Hash over this event and `previous`. See docs/internals/audit-formats.md.")


class SegmentAnswer(serializers.Serializer[Any]):
    last = serializers.IntegerField(help_text="The `seq` of the last archived event. Later events are in the database.")
    hash = Hex(32, help_text="Hash of that event.")
    file = serializers.CharField(help_text="Name of the archive file. The `audit.sealed` events list all such files.")
    sha256 = Hex(32, help_text="Hash of the file.")


class EventListAnswer(serializers.Serializer[Any]):
    results = EventAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)
    sealed = SegmentAnswer(allow_null=True, help_text="The newest archive file of old events, if any.")
    party_names = PartyNames()


class HeadAnswer(serializers.Serializer[Any]):
    seq = serializers.IntegerField(help_text="Position of the last event that the signature covers.")
    hash = Hex(32, help_text="Hash of that event.")
    time = serializers.DateTimeField(help_text="The timestamp in the signed statement.")
    statement = serializers.CharField(help_text="The signed text, byte for byte.")
    signature = Hex(
        help_text="Signature of `statement` (ECDSA P-256 with SHA-256), DER-encoded in hex. Verify it with `GET "
        "/identity-pubkey`."
    )


class ReceiptsAnswer(serializers.Serializer[Any]):
    receipts = serializers.ListField(child=Hex(), help_text="The parties' signed receipts, each in hex.")
    preimage = Hex(
        allow_null=True,
        help_text="Encoded description of the key generation or reshare, in hex, if this vertex has it.",
    )


class ReceivedAnswer(serializers.Serializer[Any]):
    new = serializers.IntegerField(help_text="Number of submitted items that this vertex didn't have yet.")
