"""Serializers of answers, for the OpenAPI document."""

from typing import Any

from drf_spectacular.utils import PolymorphicProxySerializer
from rest_framework import serializers

from keys.models import KeyShare, Operation, Scheme
from keys.serializers.answer_fields import Hex, KeygenId, PartyNames
from vertex.openapi import ErrorSerializer, PeerOutcomeSerializer

_STATES = KeyShare.State.choices


class NewUserAnswer(serializers.Serializer[Any]):
    api_key = serializers.CharField(required=False, help_text="Shown only once: a repeated call answers without it.")
    user_id = serializers.UUIDField()


class NewKeyAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField()
    keygen_id = KeygenId()


class KeyIdAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField()


class RoomAnswer(serializers.Serializer[Any]):
    room_uuid = serializers.UUIDField()


class ExportIdAnswer(serializers.Serializer[Any]):
    export_id = KeygenId()


class EcdsaPubkeyAnswer(serializers.Serializer[Any]):
    compressed = Hex(33)
    uncompressed = Hex(65)


class PubkeyAnswer(serializers.Serializer[Any]):
    pubkey = Hex(32)


class KeyAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField()
    name = serializers.CharField(help_text="The user's name for the key, or its scheme and date.")
    keygen_id = KeygenId()
    user_id = serializers.UUIDField()
    scheme = serializers.ChoiceField(choices=Scheme.choices)
    state = serializers.ChoiceField(choices=_STATES)
    generation = serializers.IntegerField()
    gid = Hex(32, allow_null=True)
    public_key = Hex(32, 33, allow_null=True)
    threshold = serializers.IntegerField(allow_null=True)
    num_parties = serializers.IntegerField(allow_null=True)
    parties = serializers.ListField(child=KeygenId())
    party_names = PartyNames()
    old_key_id = serializers.UUIDField(allow_null=True)
    new_key_ids = serializers.ListField(child=serializers.UUIDField())
    policy_id = serializers.UUIDField(allow_null=True)
    created_at = serializers.DateTimeField()
    activated_at = serializers.DateTimeField(allow_null=True)
    erased_at = serializers.DateTimeField(allow_null=True)


class BanAnswer(serializers.Serializer[Any]):
    keygen_id = serializers.CharField()
    banned_at = serializers.DateTimeField()
    lifted_by = serializers.CharField(allow_null=True)


class BansAnswer(serializers.Serializer[Any]):
    """The banned counterparties. Their messages failed a check. A call to lift the bans must name `statement_hash`."""

    parties = BanAnswer(many=True)
    statement_hash = serializers.CharField()
    proposed_by = serializers.CharField(allow_null=True)


class SuspensionAnswer(serializers.Serializer[Any]):
    """A share that was restored from a backup. It is suspended until operators allow its use. Their decision must name
    `statement_hash`. Bans after `bans_known_until`, the time of the backup, are unknown here."""

    bans_known_until = serializers.DateTimeField(allow_null=True)
    statement_hash = serializers.CharField()
    proposed_by = serializers.CharField(allow_null=True)


class KeyAddressesAnswer(serializers.Serializer[Any]):
    """The key's addresses, by chain. A new key has none until all parties have stored it."""

    ethereum = serializers.CharField(required=False, help_text="Of an ECDSA key.")
    bitcoin = serializers.CharField(required=False, help_text="At m/0/0: P2WPKH for ECDSA, and P2TR for BIP340.")
    solana = serializers.CharField(required=False, help_text="Of an Ed25519 key.")


class KeyDetailAnswer(KeyAnswer):
    addresses = KeyAddressesAnswer()
    xpub = serializers.CharField(allow_null=True, help_text="The extended public key (BIP32). Not for Ed25519.")
    zpub = serializers.CharField(allow_null=True, help_text="An ECDSA key's `xpub` in Electrum's form (SLIP-132).")
    descriptors = serializers.ListField(
        child=serializers.CharField(),
        allow_null=True,
        help_text="Bitcoin's output descriptors (BIP380): the first for receiving, the second for change.",
    )
    bans = BansAnswer()
    restored = SuspensionAnswer(allow_null=True)
    received_policies = serializers.ListField(
        child=serializers.DictField(),
        help_text="Policies of the old quorum. The share is suspended until a policy is attached.",
    )


class KeyListAnswer(serializers.Serializer[Any]):
    results = KeyAnswer(many=True)
    next = serializers.CharField(allow_null=True)


class KeyLineAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField()
    key_type = serializers.ChoiceField(choices=["NotInititalizedYet", "Ecdsa", "Ed25519", "BIP340"])
    state = serializers.ChoiceField(choices=_STATES)
    public_key = Hex(32, 33, allow_null=True)


class KeysByUserAnswer(serializers.Serializer[Any]):
    keys_by_user = serializers.DictField(child=KeyLineAnswer(many=True))


class UserKeysAnswer(serializers.Serializer[Any]):
    keys = KeyLineAnswer(many=True)


class SignatureAnswer(serializers.Serializer[Any]):
    r = Hex(32)
    s = Hex(32, help_text="At most half of the group's order.")
    v = serializers.IntegerField(min_value=0, max_value=3)
    der = Hex()


class SchnorrAnswer(serializers.Serializer[Any]):
    signature = Hex(64)


class EcdsaSigned(serializers.Serializer[Any]):
    Signature = SignatureAnswer()


class SchnorrSigned(serializers.Serializer[Any]):
    Signature = SchnorrAnswer()


class NotSigned(serializers.Serializer[Any]):
    Error = ErrorSerializer()


def batch_answers(signed: type[serializers.Serializer[Any]]) -> PolymorphicProxySerializer:
    """Return the schema of a batch's answer: a signature or an error for each request, in order."""
    return PolymorphicProxySerializer(
        component_name=f"{signed.__name__}OrNot",
        serializers=[signed, NotSigned],
        resource_type_field_name=None,
        many=True,
    )


class OperationAnswer(serializers.Serializer[Any]):
    operation_id = serializers.UUIDField()
    action = serializers.CharField()
    state = serializers.ChoiceField(choices=Operation.State.choices)
    status = serializers.IntegerField(allow_null=True, help_text="The HTTP status of the call's answer.")
    # `vertex.openapi.complete` adds the schemas of `result` and `error`.
    result = serializers.JSONField(allow_null=True)
    error = serializers.JSONField(allow_null=True)
    request_id = serializers.CharField(allow_null=True)
    created_at = serializers.DateTimeField()
    deadline = serializers.DateTimeField(help_text="The time at which a call that is still pending fails.")
    finished_at = serializers.DateTimeField(allow_null=True)
    decision_id = serializers.UUIDField(
        required=False, help_text="With `peers`: a decision of this vertex for which the call waits."
    )
    until = serializers.DateTimeField(
        required=False, help_text="If `decision_id` is about the old backups of a move: its deadline."
    )
    move_ids = serializers.ListField(
        child=serializers.UUIDField(), required=False, help_text="With `peers`: its moves."
    )
    peers = PeerOutcomeSerializer(
        many=True,
        required=False,
        help_text="Of a pending call without a room, and not in lists. `silent`: no reply yet.",
    )


class OperationListAnswer(serializers.Serializer[Any]):
    results = OperationAnswer(many=True)
    next = serializers.CharField(allow_null=True)


class IssuedKeyAnswer(serializers.Serializer[Any]):
    api_key = serializers.CharField(required=False, help_text="Shown only once: a repeated call answers without it.")
    user_id = serializers.UUIDField()
    expires_at = serializers.DateTimeField(required=False)


class ApiKeyAnswer(serializers.Serializer[Any]):
    api_key = serializers.CharField(help_text="Its public part.")
    user_id = serializers.UUIDField()
    created_at = serializers.DateTimeField()
    last_used_at = serializers.DateTimeField(allow_null=True, help_text="To the minute.")
    expires_at = serializers.DateTimeField(allow_null=True)
    revoked_at = serializers.DateTimeField(allow_null=True)


class ApiKeyListAnswer(serializers.Serializer[Any]):
    results = ApiKeyAnswer(many=True)
    next = serializers.CharField(allow_null=True)


class UserAnswer(serializers.Serializer[Any]):
    user_id = serializers.UUIDField()
    name = serializers.CharField()
    owner = serializers.CharField(allow_null=True, help_text="The operator who made it.")
    keys = serializers.IntegerField(help_text="How many key shares it has or had.")
    api_keys = serializers.IntegerField(help_text="How many API keys it can use now.")
    created_at = serializers.DateTimeField()


class UserListAnswer(serializers.Serializer[Any]):
    results = UserAnswer(many=True)
    next = serializers.CharField(allow_null=True)


class EventAnswer(serializers.Serializer[Any]):
    seq = serializers.IntegerField()
    time = serializers.DateTimeField()
    action = serializers.CharField()
    actor = serializers.CharField()
    subject = serializers.CharField()
    data = serializers.DictField()  # type: ignore[assignment]  # a field of that name, not the serializer's
    previous = Hex(32)
    hash = Hex(32)


class SegmentAnswer(serializers.Serializer[Any]):
    last = serializers.IntegerField(help_text="The last event that was moved. Later events are in the database.")
    hash = Hex(32, help_text="Hash of that event.")
    file = serializers.CharField(help_text="The file's name. The events `audit.sealed` name all files.")
    sha256 = Hex(32, help_text="Hash of the file.")


class EventListAnswer(serializers.Serializer[Any]):
    results = EventAnswer(many=True)
    next = serializers.CharField(allow_null=True)
    sealed = SegmentAnswer(allow_null=True, help_text="The newest file to which old events were moved, or null.")
    party_names = PartyNames()


class HeadAnswer(serializers.Serializer[Any]):
    seq = serializers.IntegerField()
    hash = Hex(32)
    time = serializers.DateTimeField()
    statement = serializers.CharField(help_text="The signed text, byte for byte.")
    signature = Hex(help_text="ECDSA P-256 with SHA-256, DER, hex.")


class ReceiptsAnswer(serializers.Serializer[Any]):
    receipts = serializers.ListField(child=Hex())
    preimage = Hex(allow_null=True)


class ReceivedAnswer(serializers.Serializer[Any]):
    new = serializers.IntegerField()
