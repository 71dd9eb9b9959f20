"""The keystore in a directory: data keys, encrypted under the master key, and the journal.

``<root>/keystore`` is the header, with the keystore's id. Each file in ``<root>/keys`` contains one data key, and each
file in ``<root>/journal`` one record. ``<root>/root-keys`` exists only with a TPM (`keystore.root_keys`).

A file that was renamed, or copied from another keystore, can't be decrypted. But if somebody puts back an old version
of a file, this is not detected (THREAT_MODEL.md).
"""

import os
from collections.abc import Iterator
from contextlib import nullcontext, suppress
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from keystore.base import KeyGone, RootKeyError, Tampered
from keystore.directory import Directory, is_wiped
from keystore.journal import FileJournal
from keystore.resealing import reseal
from keystore.root_keys import ROTATION_LOCK, FileRoot, State
from keystore.sealing import KEY, MasterKeys, Sealer, checked_ref, is_ref, new_ref, seal, unseal

_REREADS = 3


class FileKeystore:
    """The keystore in a directory, created if missing. Raises KeystoreClosed, KeystoreUnavailable."""

    kind = "files"
    method = "data key overwritten and unlinked"

    def __init__(self, root: Path, masters: MasterKeys, tpm_address: str = "") -> None:
        self.root = FileRoot(root, masters, tpm_address)
        self.id = self.root.id
        self.keys = FileKeys(self.root.parts["keys"], self.root.sealer, self.root)
        self.journal = FileJournal(self.root.parts["journal"], Sealer(masters, self.id, "journal"))

    def __repr__(self) -> str:
        return f"FileKeystore({self.id})"

    def uncached_keys(self) -> "FileKeys":
        root = self.root.reopened()
        return UncachedFileKeys(root.parts["keys"], root.sealer, root)

    def check_writable(self) -> None:
        self.root.check_writable()

    def stale(self) -> list[str]:
        """Return the names of the keys and records that are still encrypted under an old master key."""
        return [*self.keys.stale(), *self.journal.stale(), *self.root.stale()]

    def reseal(self) -> Iterator[str]:
        """Encrypt all keys and records again under the current master key.

        Yield the name of each key or record once it is stored.
        """
        with self.root.directory.locked(ROTATION_LOCK, shared=True):
            yield from reseal((self.keys, self.journal), self.root)


class FileKeys:
    """The data keys in a directory, one file for each.

    No key is cached, so that a key destroyed by one process can't be used by another. With `root`, the sealer
    follows the rotations of the root key.
    """

    def __init__(self, directory: Directory, sealer: Sealer, root: FileRoot | None = None) -> None:
        self._directory = directory
        self._sealer = sealer
        self._root = root

    def make(self) -> str:
        with self._root.sealing() if self._root else nullcontext((State(), self._sealer)) as (state, sealer):
            ref = state.prefix + new_ref()[len(state.prefix) :]
            self._directory.create(ref, sealer.seal(ref, os.urandom(KEY)))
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
        sealer = self._reload()
        for ref in self.list():
            wrapped = self._directory.read(ref)
            if wrapped and not is_wiped(wrapped) and not sealer.is_current(wrapped):
                yield ref

    def reseal(self, ref: str) -> bool:
        """Encrypt one data key again under the current master key, and overwrite the old file.

        Return False if that is not necessary, because the key is encrypted under this master key already or was
        destroyed.
        """
        sealer = self._reload()
        return self._directory.update(ref, lambda wrapped: sealer.reseal_if_stale(ref, wrapped), wipe=True)

    def _reload(self) -> Sealer:
        if self._root is not None:
            _, self._sealer = self._root.reload()
        return self._sealer

    def _data_key(self, ref: str) -> AESGCM:
        # A rotation may overwrite the file while it is read, or seal it under a root key that isn't loaded yet.
        sealer = self._sealer
        for _ in range(_REREADS):
            wrapped = self._directory.read(checked_ref(ref))
            if wrapped is None:
                raise KeyGone(ref)
            if sealer.has_key_for(wrapped):
                with suppress(Tampered):
                    return AESGCM(sealer.unseal(ref, wrapped))
            sealer = self._reload()
        wrapped = self._directory.read(ref)
        if not wrapped or is_wiped(wrapped):
            raise KeyGone(ref)
        if not sealer.has_key_for(wrapped) and self._root is not None and self._root.state().indices:
            raise RootKeyError(
                "a data key was encrypted with a different root key or master key: check the TPM and VERTEX_MASTER_KEY"
            )
        return AESGCM(sealer.unseal(ref, wrapped))


class UncachedFileKeys(FileKeys):
    """The data keys as they are on the disk, rather than in the kernel's page cache."""

    def _data_key(self, ref: str) -> AESGCM:
        self._directory.drop_cached(checked_ref(ref))
        return super()._data_key(ref)
