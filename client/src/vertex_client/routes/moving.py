"""Routes that export, import and back up private keys and shares. The `repr` of calls and answers hides secrets."""

from collections.abc import Sequence
from typing import Literal

from vertex_client import arguments
from vertex_client.answers import Agreed, Backup, PrivateKey, Restored, Scheme
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read, read_nothing


class MovingRoutes:
    """Exports, imports and backups. They weaken a key, because copies of its secrets exist outside the quorum."""

    @Route
    def export_full(
        self,
        scheme: Scheme,
        key_id: str,
        *,
        export_to: str,
        room_uuid: str,
        room_size: int | None = None,
        relay_address: str | None = None,
    ) -> Call[PrivateKey]:
        """Export the private key to the party `export_to` (a keygen id). The other parties don't get it."""
        body = without_none(
            key_id=key_id,
            export_to=export_to,
            room_uuid=room_uuid,
            room_size=room_size,
            relay_address=relay_address,
        )
        return Call("POST", path(scheme, "export", "full"), read(PrivateKey), body)

    @Route
    def import_key(
        self,
        scheme: Scheme,
        key_id: str,
        *,
        private_key: str,
        num_parties: int,
        threshold: int,
        keygen_ids: Sequence[str],
        room_uuid: str,
        room_size: int | None = None,
        key_format: Literal["seed", "scalar"] | None = None,
        chain_code: str | None = None,
        expected_pubkey: str | None = None,
        relay_address: str | None = None,
    ) -> Call[None]:
        """Split a private key (32 bytes in hex, or as exported) into shares for all parties.

        `key_format` is for 32 bytes of Ed25519, by default `seed`. `chain_code` (32 bytes, hex) is random by default.
        The call fails if the public key is not `expected_pubkey`."""
        body = without_none(
            key_id=key_id,
            private_key=private_key,
            num_parties=num_parties,
            threshold=threshold,
            keygen_ids=arguments.listed("keygen_ids", keygen_ids),
            room_uuid=room_uuid,
            room_size=room_size,
            key_format=key_format,
            chain_code=chain_code,
            expected_pubkey=expected_pubkey,
            relay_address=relay_address,
        )
        return Call("POST", path(scheme, "import", "key-importer"), read_nothing, body, creates=True)

    @Route
    def import_share(
        self,
        scheme: Scheme,
        key_id: str,
        *,
        num_parties: int,
        threshold: int,
        keygen_ids: Sequence[str],
        room_uuid: str,
        room_size: int | None = None,
        importer_keygen_id: str | None = None,
        expected_pubkey: str | None = None,
        relay_address: str | None = None,
    ) -> Call[None]:
        """Receive a share of an imported key. Fails if the importer or the public key is not the expected one."""
        body = without_none(
            key_id=key_id,
            num_parties=num_parties,
            threshold=threshold,
            keygen_ids=arguments.listed("keygen_ids", keygen_ids),
            room_uuid=room_uuid,
            room_size=room_size,
            importer_keygen_id=importer_keygen_id,
            expected_pubkey=expected_pubkey,
            relay_address=relay_address,
        )
        return Call("POST", path(scheme, "import", "import-key-share-recipient"), read_nothing, body, creates=True)

    @Route
    def backup_share(self, scheme: Scheme, key_id: str) -> Call[Backup]:
        """Return a backup of a share, if the vertex's settings allow it."""
        return Call("GET", path(scheme, "backup", "export-key-share", key_id), read(Backup))

    @Route
    def backup_share_as_operator(
        self, key_id: str, *, reason: str | None = None, statement_hash: str | None = None
    ) -> Call[Backup]:
        """Propose an encrypted backup of any user's share. Repeat the call after the approval to get it (admin)."""
        body = without_none(reason=reason, statement_hash=statement_hash)
        return Call("POST", path("keys", key_id, "backup"), read(Backup), body, as_admin=True)

    @Route
    def restore_share(
        self, scheme: Scheme, *, key_share: str, export_type: Literal["plaintext", "encrypted"] | None = None
    ) -> Call[Restored]:
        """Restore a share from a backup. It is suspended until an operator calls `agree_to_share`."""
        body = without_none(key_share=key_share, export_type=export_type)
        return Call("POST", path(scheme, "backup", "import-key-share"), read(Restored), body)

    @Route
    def agree_to_share(
        self, key_id: str, *, reason: str | None = None, statement_hash: str | None = None
    ) -> Call[Agreed]:
        """Allow a restored share to be used again, and wait until it is usable (admin)."""
        body = without_none(reason=reason, statement_hash=statement_hash)
        return Call("POST", path("keys", key_id, "agree"), read(Agreed), body, as_admin=True)
