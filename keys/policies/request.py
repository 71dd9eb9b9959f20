"""The data of a call that the rules of policies check."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Literal, get_args
from uuid import UUID

import msgspec

from keys.chains.bitcoin import spend_of
from keys.chains.family import Family
from keys.chains.message_digest import HASH_ALGOS, digest_of
from keys.chains.table import family_for
from keys.models import KeyShare
from mpc.hashing import TH
from mpc.schemes import scheme_of
from transactions.effects import Reading, Unreadable
from transactions.ethereum import Unsigned, keccak256

Action = Literal["sign", "reshare", "refresh", "export", "backup", "delete"]
ACTIONS: tuple[Action, ...] = get_args(Action)
# Fields that say where the parties meet, not what the call does.
_PLACE = frozenset({"room_uuid", "relay_address"})
_QUORUM_CHANGE = ("key_id", "role", "keygen_ids", "new_threshold")  # the fields of a reshare that operators approve


def plain(value: Any) -> Any:
    """Return validated fields as JSON: bytes as hex, ids as text, without fields that are None."""
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, UUID):
        return str(value)
    if isinstance(value, Mapping):
        return {name: plain(item) for name, item in value.items() if item is not None}
    return [plain(item) for item in value] if isinstance(value, list | tuple) else value


@dataclass(frozen=True)
class GuardedCall:
    """A call about one key, with the data that policies check.

    ``request``: the call's fields as JSON, without secrets. ``extra_data`` (hex) is for rule servers. ``api_key``: the
    public part of the only API key that may repeat the approved call, or empty for any key of the user. ``peer``: the
    name of the peer that asks for a signature, or empty. ``not_after``: the time until which the call stays open
    for approvals, in Unix seconds by the database's clock. ``asker``: the actor that has asked all vertices for a
    refresh or a move, or empty if that is the key's user. It needs no grant, and has counts and approvals of its own.
    For a backup, it is the operator who downloads it. ``request_signatures`` are not part of ``request``, which logs
    and decisions keep, because their reader could send them again. ``signed_by``: the listed keys that have made them.
    """

    share: KeyShare
    action: Action
    request: dict[str, Any]
    extra_data: str | None = None
    api_key: str = ""
    peer: str = ""
    not_after: int | None = None
    asker: str = ""
    request_signatures: Sequence[str] = ()
    signed_by: Sequence[str] = ()

    @classmethod
    def from_fields(
        cls,
        share: KeyShare,
        action: Action,
        fields: Mapping[str, Any],
        api_key: str = "",
        *,
        peer: str = "",
        not_after: int | None = None,
        asker: str = "",
    ) -> "GuardedCall":
        """Return the call that has these validated fields."""
        request = plain({name: value for name, value in fields.items() if name != "room_size"})
        asker = "" if asker == f"user:{share.user_id}" else asker
        extra_data, signatures = request.pop("extra_data", None), request.pop("request_signatures", ())
        return cls(share, action, request, extra_data, api_key, peer, not_after, asker, signatures)

    @property
    def actor(self) -> str:
        """The caller's name in the event log, such as `peer:<name>` or `user:<id>`."""
        return self.asker or (f"peer:{self.peer}" if self.peer else f"user:{self.share.user_id}")

    @property
    def is_operators_backup(self) -> bool:
        """True for a backup whose decision replaces the grant `allows`. It shares the counts of the user's calls."""
        return self.action == "backup" and bool(self.asker)

    @property
    def counts_apart(self) -> bool:
        """True for a refresh or a move that has counts of its own."""
        return bool(self.asker) and not self.is_operators_backup

    @property
    def origin(self) -> dict[str, str]:
        """The fields that name the caller to operators and rule servers. Empty if the key's user asks."""
        role, _, name = self.actor.partition(":")
        return ({"peer": name} if role == "peer" else {}) | ({"asked_by": self.asker} if self.asker else {})

    @property
    def subject(self) -> str:
        """The name under which this call is counted for limits.

        It is the public key in hex, which a reshare doesn't change, or the key's id if there is no public key yet.
        """
        return bytes(self.share.public_key).hex() if self.share.public_key is not None else str(self.share.id)

    @property
    def without_room(self) -> dict[str, Any]:
        """The request without its room and relay, which have no meaning for the operators who decide about it."""
        return {name: value for name, value in self.request.items() if name not in _PLACE}

    @property
    def room(self) -> dict[str, Any]:
        """The fields of the request that name its room and relay."""
        return {name: value for name, value in self.request.items() if name in _PLACE}

    @property
    def for_two_operators(self) -> "GuardedCall":
        """The part of the call that two operators approve.

        For a reshare, that is only the share and the new quorum, so that they can approve it before anybody calls.
        """
        if self.action != "reshare":
            return self
        return replace(self, request={name: self.request[name] for name in _QUORUM_CHANGE}, api_key="")

    @cached_property
    def digest(self) -> bytes:
        """The hash (32 bytes) by which a repeated call is recognised, even if it names another room.

        A signature is about the key, whichever share makes it. Any other call is about one share.
        """
        return self.digest_about(self.share.identity_id if self.action == "sign" else self.share.id)

    def digest_about(self, key_or_share: UUID) -> bytes:
        """Return the hash (32 bytes) of this call about a `Key` or a share."""
        return TH("call", key_or_share.bytes, self.action.encode(), self._canonical)

    @cached_property
    def _canonical(self) -> bytes:
        """The call's content. For a signature that is only the signed data, the derivation path and the tweak.

        If the call names a payment, that payment's terms stand in place of the signed data.
        """
        content = self.without_room
        if self._payment_terms is not None:
            content = {"payment": self._payment_terms, "path": content.get("derivation_path") or []}
        elif self.is_psbt:
            content = {"inputs": self.signature_id.hex()}
        elif self.message is not None:
            algorithm = self.request.get("hash_algo")
            signed = digest_of(self.message, algorithm) if algorithm else self.message
            path, tweak = content.get("derivation_path") or [], content.get("tweak")
            content = {"signed": signed.hex(), "path": path, "tweak": tweak}
        return msgspec.json.encode(content, order="deterministic")

    @cached_property
    def signature_id(self) -> bytes:
        """The hash (32 bytes) of the signing key and the signed data. Equal hashes mean interchangeable signatures.

        It covers the chain code if there is a path, because two imports of one private key can have different children.
        """
        if self.is_psbt:
            return TH("inputs", self._signer[0], bytes(self.share.chain_code or b""), self._signed_inputs)
        signed = self.message or b""
        if scheme_of(self.share.scheme).pairwise:
            signed = HASH_ALGOS[self.request.get("hash_algo", "none")](signed)
        return TH("signature", *self._signer, signed)

    @property
    def _signed_inputs(self) -> bytes:
        """The paths and signature hashes of a PSBT's inputs. A wallet may change the PSBT's other fields."""
        try:
            return msgspec.json.encode(
                [(tx_input.path, tx_input.sighash) for tx_input in spend_of(self.share, self.request).inputs]
            )
        except Unreadable:  # in a dry run
            return str(self.request["psbt"]).encode()

    @cached_property
    def approval_id(self) -> bytes:
        """The hash (32 bytes) of all that one approval passes: a signature, or a payment with one account nonce."""
        if self._payment_terms is None or self.reading is None:
            return self.signature_id
        return TH("payment", *self._signer, msgspec.json.encode([self._payment_terms, str(self.reading.nonce)]))

    @property
    def _signer(self) -> tuple[bytes, bytes]:
        path = self.request.get("derivation_path") or []
        derived = msgspec.json.encode([self.share.scheme, self.subject, path, self.request.get("tweak")])
        return derived, bytes(self.share.chain_code or b"") if path else b""

    @cached_property
    def _payment_terms(self) -> list[str | None] | None:
        """The facts that a payment's approval binds. None unless the call signs a transaction within its `payment`."""
        payment = self.request.get("payment")
        if payment is None or self.reading is None or self.reading.form != "transaction":
            return None
        sent = Unsigned.decode(self.message or b"")
        if sent.max_fee > int(payment["max_fee"]):
            return None
        terms = payment["id"], payment["max_fee"], str(sent.chain_id), plain(sent.to), str(sent.value)
        return [*terms, keccak256(sent.data).hex()]

    @property
    def is_psbt(self) -> bool:
        """True if the call signs the inputs of a Bitcoin payment, and so has no `msg`."""
        return self.action == "sign" and "psbt" in self.request

    @property
    def message(self) -> bytes | None:
        """The message to sign, before it is hashed. None for other actions. Empty for a PSBT, which has no prefix."""
        if self.action != "sign":
            return None
        return b"" if self.is_psbt else bytes.fromhex(self.request["msg"])

    @property
    def hash_algo(self) -> str | None:
        """The hash algorithm of an ECDSA signature. None for other calls."""
        return "sha256d" if self.is_psbt and self.share.scheme == "ecdsa" else self.request.get("hash_algo")

    @cached_property
    def family(self) -> Family:
        """The only family of chains as whose message the call can be read. It raises Unreadable if there is none."""
        return family_for(self.share.scheme, self.request)

    def read(self) -> Reading:
        """Return what the call's signatures can cause. Raise Unreadable with the reason if that is unknown."""
        if self.action != "sign":
            raise Unreadable("the request doesn't sign anything")
        return self.family.read(self.share, self.request)

    @cached_property
    def reading(self) -> Reading | None:
        """The reading of the call's message, or None if it can't be read."""
        try:
            return self.read()
        except Unreadable:
            return None

    @cached_property
    def sender(self) -> str:
        """The address of the account that signs. Empty for a PSBT, and if there is no account."""
        return self.address_at(self.request.get("derivation_path") or ())

    def address_at(self, path: Sequence[int]) -> str:
        """Return the family's account at a derivation path below the key, or empty text if it has none."""
        try:
            return self.family.account(self.share, path)
        except Unreadable:
            return ""
