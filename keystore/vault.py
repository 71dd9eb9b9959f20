"""The keystore in HashiCorp Vault, for workers on any number of hosts: keys in Transit, the journal in KV version 2.

The keys in Transit can't be exported or backed up. They only encrypt other keys (`Envelope`), so Vault never sees a
share. KV has one secret for each journal record, encrypted under the master key.

The header in KV and a marker key in Transit show that the mounts belong to this keystore. If one of them is missing,
the keystore raises an error. Otherwise keys and records in a lost or wrong mount would count as destroyed.

Keep Vault close to the workers, which call it to open each share and for each key generation or reshare message. A move
makes these calls sequentially, and has not been measured over a slow link. A share's record takes about 13 kB per other
holder. Vault's barrier key can be rotated at any time.
"""

import base64
import binascii
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass

from keystore.base import KeyGone, KeystoreClosed, KeystoreUnavailable, Tampered
from keystore.resealing import reseal
from keystore.sealing import (
    KEY,
    Envelope,
    MasterKeys,
    Sealer,
    checked_ref,
    is_ref,
    new_header,
    new_ref,
    open_header,
    reseal_header,
)
from keystore.vault_http import Forbidden, VaultClient
from keystore.vault_kv import NO_VERSION, Records, VaultJournal
from keystore.vault_migration import migrate

_HEADER, _WRITE_CHECK = "keystore", "write-check"
_PREFIX = re.compile(r"[a-z0-9-]{1,64}\Z")
_NOT_OURS = ("message authentication failed", "invalid ciphertext")


@dataclass(frozen=True)
class VaultPlaces:
    """The mounts of Transit and KV in Vault, and the prefix of this vertex's keys and records there."""

    transit: str = "transit"
    kv: str = "secret"
    prefix: str = "vertex"


class VaultKeystore:
    """The keystore in Vault, created if missing. Raises KeystoreClosed, KeystoreUnavailable."""

    kind = "vault"
    method = "Transit key deleted"

    def __init__(self, client: VaultClient, places: VaultPlaces, masters: MasterKeys) -> None:
        if not _PREFIX.match(places.prefix):
            raise KeystoreClosed("the prefix in Vault must be 1 to 64 lower-case letters, digits and hyphens")
        self._client, self._places = client, places
        _check_mounts(client, places)
        self._header = Header(Records(client, places.kv, places.prefix), masters)
        self.id = self._header.read_id() or self._create(client, places, masters)
        self.keys = VaultKeys(client, places, self.id)
        if not self.keys.has_marker():
            raise KeystoreClosed("this Transit mount doesn't contain this keystore's keys: check VERTEX_VAULT_TRANSIT")
        records = Records(client, places.kv, f"{places.prefix}/records", check=self._check_header)
        self._header.lock()
        migrate(Records(client, places.kv, f"{places.prefix}/journal", check=self._check_header), records)
        self.journal = VaultJournal(records, Sealer(masters, self.id, "journal"))

    def __repr__(self) -> str:
        return f"VaultKeystore({self.id})"

    def stale(self) -> list[str]:
        """Return the names of the records that are still encrypted under an old master key.

        Transit's keys are not included, because they are not encrypted under a master key.
        """
        return [*self.journal.stale(), *self._header.stale()]

    def reseal(self) -> Iterator[str]:
        """Encrypt all records again under the current master key.

        Yield the name of each record once it is stored.
        """
        return reseal((self.journal,), self._header)

    def check(self) -> None:
        """Raise KeystoreError if the mounts' settings have become unsafe, or if Vault refuses what signing needs."""
        _check_mounts(self._client, self._places)
        self._check_header()
        self.keys.use_marker()

    def uncached_keys(self) -> "VaultKeys":
        keys = ConfirmedVaultKeys(self._client, self._places, self.id)
        self._check_header()
        keys.check_marker()
        return keys

    def check_writable(self) -> None:
        records = Records(self._client, self._places.kv, self._places.prefix)
        records.write(_WRITE_CHECK, NO_VERSION, b"check")  # it may exist already, after a crash or for another worker
        records.destroy(_WRITE_CHECK)

    def is_at_standby(self) -> bool:
        """Return whether the address leads to a standby of Vault, which may answer with old data."""
        return self._client.is_standby()

    def _create(self, client: VaultClient, places: VaultPlaces, masters: MasterKeys) -> str:
        """Create a new keystore and return its id.

        The marker key is created before the header, because a header without a marker key means that the keys were
        lost.
        """
        header = new_header(masters)
        identifier = open_header(header, masters)
        keys = VaultKeys(client, places, identifier)
        if keys.refs_of_any_keystore() and self._header.read_id() is None:
            raise KeystoreClosed("the keystore has keys but no header; restore the header")
        keys.make_marker()
        if self._header.create(header):
            return identifier
        keys.destroy_marker()  # another worker has created the keystore meanwhile
        return self._header.read_id() or ""

    def _check_header(self) -> None:
        if self._header.read_id() != self.id:
            raise KeystoreUnavailable("the keystore's header is no longer in Vault's KV mount: restore it")


class Header:
    """The record in Vault's KV mount that contains the keystore's id."""

    def __init__(self, records: Records, masters: MasterKeys) -> None:
        self._records = records
        self._masters = masters

    def read_id(self) -> str | None:
        """Return the keystore's id, or None if there is no header. Raises KeystoreClosed if the master key is wrong."""
        record = self._records.read(_HEADER)
        return None if record is None else open_header(record.value, self._masters)

    def create(self, header: bytes) -> bool:
        return self._records.write(_HEADER, NO_VERSION, header, locked=True)

    def lock(self) -> None:
        """Keep code for layout 1 from opening the keystore, and from taking moved records for missing ones."""
        record = self._records.read(_HEADER)
        if record is not None and not record.locked:
            self._records.write(_HEADER, record.version, record.value, locked=True)
            record = self._records.read(_HEADER)
        if record is None or not record.locked:
            raise KeystoreUnavailable("a worker running an earlier release is changing the keystore's header; stop it")

    def stale(self) -> list[str]:
        record = self._records.read(_HEADER)
        return [_HEADER] if record is not None and reseal_header(record.value, self._masters) is not None else []

    def reseal(self) -> Iterator[str]:
        record = self._records.read(_HEADER)
        header = reseal_header(record.value, self._masters) if record is not None else None
        if record and header and self._records.write(_HEADER, record.version, header, locked=True):
            yield _HEADER


class VaultKeys:
    """The keys of one keystore in Vault's Transit engine."""

    def __init__(self, client: VaultClient, places: VaultPlaces, identifier: str) -> None:
        self._client = client
        self._mount = places.transit
        self._prefix = f"{places.prefix}-"
        self._marker = f"{self._prefix}keystore-{identifier}"

    def make(self) -> str:
        ref = new_ref()
        self._make(self._prefix + ref)
        return ref

    def wrap(self, ref: str, plaintext: bytes, aad: bytes) -> bytes:
        content_key = os.urandom(KEY)
        body = {"plaintext": base64.b64encode(content_key).decode()}
        box = self._crypt("encrypt", checked_ref(ref), body, "ciphertext").encode()
        return Envelope.seal(content_key, box, ref, plaintext, aad)

    def unwrap(self, ref: str, sealed: bytes, aad: bytes) -> bytes:
        checked_ref(ref)
        try:
            box, rest = Envelope.split(sealed)
            body = {"ciphertext": box.decode("ascii")}
        except (Tampered, UnicodeDecodeError):
            if not self.exists(ref):
                raise KeyGone(ref) from None
            raise Tampered("a sealed value has the wrong format") from None
        try:
            content_key = base64.b64decode(self._crypt("decrypt", ref, body, "plaintext"), validate=True)
        except binascii.Error:
            raise KeystoreUnavailable("Vault's response is not valid base64") from None
        return Envelope.open(content_key, rest, ref, aad)

    def destroy(self, ref: str) -> None:
        self._destroy(self._prefix + checked_ref(ref))
        if self.exists(ref):
            raise KeystoreUnavailable("Vault still has the key after its deletion: check Vault's policy")

    def exists(self, ref: str) -> bool:
        if not self._client.get(self._key(self._prefix + checked_ref(ref))).missing:
            return True
        self.check_marker()
        return False

    def list(self) -> list[str]:
        found = self.refs_of_any_keystore()
        self.check_marker()
        return sorted(found)

    def refs_of_any_keystore(self) -> set[str]:
        """Return the references of all keys with this vertex's prefix, even if they belong to another keystore."""
        return set(filter(is_ref, self._names()))

    def _names(self) -> set[str]:
        """Return the names of all keys with this vertex's prefix, without that prefix."""
        answer = self._client.list(f"{self._mount}/keys")
        names = [] if answer.missing else answer.value("keys")
        return {str(name).removeprefix(self._prefix) for name in names if str(name).startswith(self._prefix)}

    def make_marker(self) -> None:
        self._make(self._marker)

    def destroy_marker(self) -> None:
        self._destroy(self._marker)

    def has_marker(self) -> bool:
        """Return whether this Transit mount has the marker key, which shows that it holds this keystore's keys."""
        return not self._client.get(self._key(self._marker)).missing

    def use_marker(self) -> None:
        """Encrypt and decrypt a value with the marker key. Raises KeystoreUnavailable."""
        sealed = self._client.post(f"{self._mount}/encrypt/{self._marker}", {"plaintext": "AAAA"}).value("ciphertext")
        self._client.post(f"{self._mount}/decrypt/{self._marker}", {"ciphertext": sealed}).raise_for_status()

    def check_marker(self) -> None:
        """Raise KeystoreUnavailable if the marker key is missing.

        Other keys may then be missing although nobody has destroyed them.
        """
        if not self.has_marker():
            raise KeystoreUnavailable("this keystore's keys are no longer in Vault's Transit mount: restore them")

    def _make(self, name: str) -> None:
        options = {"type": "aes256-gcm96", "exportable": False, "allow_plaintext_backup": False}
        self._client.post(self._key(name), options).raise_for_status()

    def _destroy(self, name: str) -> None:
        """Delete a key. Vault allows this only if the key's option `deletion_allowed` is true, so set that first.

        Vault's refusals are ignored, because `destroy` verifies that the key is gone. The key is not looked up first,
        because a standby may not know a new key yet.
        """
        self._client.post(f"{self._key(name)}/config", {"deletion_allowed": True})
        self._client.delete(self._key(name))

    def _crypt(self, verb: str, ref: str, body: dict[str, str], field: str) -> str:
        try:
            answer = self._client.post(f"{self._mount}/{verb}/{self._prefix}{ref}", body)
        except Forbidden:  # to Vault's policies, encrypting under a missing key is the creation of a key
            if not self.exists(ref):
                raise KeyGone(ref) from None
            raise
        if answer.status == 400 or answer.missing:
            if not self.exists(ref):
                raise KeyGone(ref)
            if any(text in answer.errors for text in _NOT_OURS):
                raise Tampered("Vault can't decrypt a sealed value")
        return str(answer.value(field))

    def _key(self, name: str) -> str:
        return f"{self._mount}/keys/{name}"


class ConfirmedVaultKeys(VaultKeys):
    """The keys in Transit, of which none counts as missing on the word of a standby that lags behind.

    A client can't choose the server that answers a read. But only the active server can create a key, and standbys
    apply its writes in order. So a list that contains a newly created probe key contains every earlier key too.
    """

    def exists(self, ref: str) -> bool:
        return super().exists(ref) or ref in self.list()

    def list(self) -> list[str]:
        probe = f"probe-{new_ref()}"
        self._make(self._prefix + probe)
        try:
            names = self._names()
        finally:
            self._destroy(self._prefix + probe)
        if probe not in names:
            raise KeystoreUnavailable("Vault answered with outdated data: point VERTEX_VAULT_URL at the active server")
        self.check_marker()
        return sorted(filter(is_ref, names))


def _check_mounts(client: VaultClient, places: VaultPlaces) -> None:
    """Raise KeystoreClosed if the mounts' settings are unsafe for a keystore (docs/run/keystore.md)."""
    transit, kv = client.get(f"{places.transit}/config/keys"), client.get(f"{places.kv}/config")
    if kv.missing or not isinstance(kv.value("cas_required"), bool):  # version 1 takes `config` for a secret's name
        raise KeystoreClosed(f"Vault: {places.kv} is not a KV version 2 mount; check VERTEX_VAULT_KV")
    lacking = []
    if transit.missing or transit.value("disable_upsert") is not True:
        # Without this setting, encrypting under a deleted key would create a new key of that name.
        lacking.append(f"disable_upsert=true at {places.transit}/config/keys")
    if not kv.value("cas_required") or kv.value("max_versions") != 1:
        # Without these settings, KV would keep replaced records, and a writer could overwrite a newer record.
        lacking.append(f"cas_required=true and max_versions=1 at {places.kv}/config")
    if kv.body["data"].get("delete_version_after", "0s") != "0s":  # records would expire
        lacking.append(f"delete_version_after=0s at {places.kv}/config")
    if lacking:
        raise KeystoreClosed(f"Vault: set {'; set '.join(lacking)}")
