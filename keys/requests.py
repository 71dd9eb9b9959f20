"""The validated requests that serializers build for key generation and import.

They are not beside their services, because policies import the serializers, and may not import those services.
"""

from dataclasses import dataclass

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
