"""The validated requests that serializers build for key generation, import and signing.

They are not beside their services, because policies import the serializers, and may not import those services.
"""

from dataclasses import dataclass
from typing import Required, TypedDict
from uuid import UUID

from keys.validation.key_ids import KeyId
from mpc.importing import KeyFormat
from mpc.secret import Secret


@dataclass(frozen=True)
class KeygenRequest:
    """The quorum of a new key. `keygen_ids` may omit the caller's own."""

    num_parties: int
    threshold: int
    keygen_ids: list[str]


@dataclass(frozen=True, kw_only=True)
class ImportRequest:
    """One party's request to import a key. Only the importer has the `private_key` and `chain_code` (32 bytes each)."""

    quorum: KeygenRequest
    importer_keygen_id: str | None = None
    expected_pubkey: bytes | None = None
    private_key: Secret | None = None
    key_format: KeyFormat = "seed"
    chain_code: Secret | None = None


class SignRequest(TypedDict, total=False):
    """One message to sign. It stays a dictionary, because policies, rule servers and peers get the fields as sent."""

    key_id: Required[KeyId]
    msg: Required[bytes]
    derivation_path: tuple[int, ...] | None
    hash_algo: str  # only ECDSA
    tweak: bytes | None  # only BIP340
    # Either a room, or the peers to invite:
    room_uuid: UUID
    room_size: int | None
    relay_address: str | None
    signers: list[str] | None
    # For policies:
    document: str | None
    recipient_path: tuple[int, ...] | None
    payment: dict[str, object] | None
    extra_data: bytes | None
    request_signatures: list[str] | None
