"""The keystore in a directory: data keys, encrypted under the master key, and the journal.

``<root>/keystore`` is the header, with the keystore's id. Each file in ``<root>/keys`` contains one data key, and each
file in ``<root>/journal`` one record.

A file that was renamed, or copied from another keystore, can't be decrypted. But if somebody puts back an old version
of a file, this is not detected (THREAT_MODEL.md).
"""

import os
from collections.abc import Iterator
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from keystore.base import KeyGone
from keystore.directory import Directory, is_wiped
from keystore.journal import FileJournal, Root
from keystore.resealing import reseal
from keystore.sealing import KEY, MasterKeys, Sealer, checked_ref, is_ref, new_ref, seal, unseal


class FileKeystore:
    """The keystore in a directory, created if missing. Raises KeystoreClosed, KeystoreUnavailable."""

    kind = "files"
    method = "data key overwritten and unlinked"

    def __init__(self, root: Path, masters: MasterKeys) -> None:
        self._root = Root(root, masters, ("keys", "journal"))
        self.id = self._root.id
        self.keys = FileKeys(self._root.parts["keys"], Sealer(masters, self.id, "data keys"))
        self.journal = FileJournal(self._root.parts["journal"], Sealer(masters, self.id, "journal"))

    def __repr__(self) -> str:
        return f"FileKeystore({self.id})"

    def check_writable(self) -> None:
        self._root.check_writable()

    def stale(self) -> list[str]:
        """Return the names of the keys and records that are still encrypted under an old master key."""
        return [*self.keys.stale(), *self.journal.stale(), *self._root.stale()]

    def reseal(self) -> Iterator[str]:
        """Encrypt all keys and records again under the current master key.

        Yield the name of each key or record once it is stored.
        """
        return reseal((self.keys, self.journal), self._root)


class FileKeys:
    """The data keys in a directory, one file for each.

    No key is cached, so that a key destroyed by one process can't be used by another.
    """

    def __init__(self, directory: Directory, sealer: Sealer) -> None:
        self._directory = directory
        self._sealer = sealer

    def make(self) -> str:
        ref = new_ref()
        self._directory.create(ref, self._sealer.seal(ref, os.urandom(KEY)))
        return ref

    def wrap(self, ref: str, plaintext: bytes, aad: bytes) -> bytes:
        return seal(self._data_key(ref), plaintext, "wrapped", ref, aad)

    def unwrap(self, ref: str, sealed: bytes, aad: bytes) -> bytes:
        return unseal(self._data_key(ref), sealed, "wrapped", ref, aad)

    def destroy(self, ref: str) -> None:
        self._directory.destroy(checked_ref(ref))

    def exists(self, ref: str) -> bool:
        return self._directory.exists(checked_ref(ref))

    def list(self) -> list[str]:
        return [name for name in self._directory.names() if is_ref(name)]

    def stale(self) -> Iterator[str]:
        for ref in self.list():
            wrapped = self._directory.read(ref)
            if wrapped and not is_wiped(wrapped) and not self._sealer.is_current(wrapped):
                yield ref

    def reseal(self, ref: str) -> bool:
        """Encrypt one data key again under the current master key, and overwrite the old file.

        Return False if that is not necessary, because the key is encrypted under this master key already or was
        destroyed.
        """
        return self._directory.update(ref, lambda wrapped: self._sealer.reseal_if_stale(ref, wrapped), wipe=True)

    def _data_key(self, ref: str) -> AESGCM:
        wrapped = self._directory.read(checked_ref(ref))
        if wrapped and is_wiped(wrapped):  # read the file again, because it may have just been replaced
            wrapped = self._directory.read(ref)
        if not wrapped or is_wiped(wrapped):
            raise KeyGone(ref)
        return AESGCM(self._sealer.unseal(ref, wrapped))
