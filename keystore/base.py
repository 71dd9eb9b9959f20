"""The interface of a keystore: keys that can be destroyed, and a journal that a database restore doesn't change.

Only workers open a keystore. Its keys are never in the database or in a backup, so a restore can't bring back a
destroyed key. A keystore that can't answer raises KeystoreUnavailable, and must not report a key as destroyed. All
calls are thread-safe.

There is no cloud KMS backend, because deletion there is delayed and reversible by default. One could use imported key
material on AWS or Google, which can be deleted immediately, or purging on Azure without purge protection.

HSMs and Vault wrap only content keys, because encrypting directly would show shares to Vault, and HSMs are slow and
limit their input. An emptied or swapped keystore also reports "no such key", so that counts as an erasure only if a
marker is present.
"""

from collections.abc import Iterator
from typing import Protocol

from prometheus_client import Counter

failures = Counter("vertex_keystore_errors", "Errors of a keystore that was closed or unavailable", registry=None)


class KeystoreError(Exception):
    """The base class of the keystore's errors."""


class _Failure(KeystoreError):
    """An error of the keystore itself, and not of one record. Counting here covers all keystores and all callers."""

    def __init__(self, *args: object) -> None:
        super().__init__(*args)
        failures.inc()


class KeystoreClosed(_Failure):
    """The keystore can't be used by this process: the master key is missing or wrong, or the settings are unsafe."""


class KeystoreUnavailable(_Failure):
    """The keystore is full, unreachable or busy, or refuses the call.

    After this error, a write may have happened or not, and can be repeated.
    """


class LoginRefused(KeystoreClosed, KeystoreUnavailable):
    """The token or Vault has refused the login, or could lock this vertex out at another attempt.

    A worker doesn't start with this error. A running one keeps its work, because an operator can mend the login.
    """


class RootKeyError(KeystoreClosed, KeystoreUnavailable):
    """The root key can't be read from the TPM, or can't be rotated safely. This never means that a key was erased."""


class RootKeyLost(RootKeyError):
    """The root key is certainly gone, so only processes that have already loaded it can still open the keystore."""


class KeyGone(KeystoreError):
    """The data key doesn't exist or was destroyed, so the data that it encrypted can't be read any more."""


class Tampered(KeystoreError):
    """The encrypted data were changed, or don't belong to this key, name and associated data."""


class JournalExists(KeystoreError):
    """The error of `Journal.create` if the journal already has an entry of that name."""


class JournalChanged(KeystoreError):
    """The error of `Journal.swap` if the present entry is not the expected one."""


class InvalidName(KeystoreError):
    """The key reference or journal name has the wrong format."""


class Keys(Protocol):
    """Keys of 256 bits. Each encrypts the secrets of one object, such as a share. Destroying the key erases them."""

    def make(self) -> str:
        """Create a key and return its reference (32 hex digits). The key is stored durably before this returns."""

    def wrap(self, ref: str, plaintext: bytes, aad: bytes) -> bytes:
        """Encrypt a plaintext under the key with this reference. The result is at most 256 bytes longer.

        Raises KeyGone if the key was destroyed, Tampered if the stored key was changed.
        """

    def unwrap(self, ref: str, sealed: bytes, aad: bytes) -> bytes:
        """Decrypt a value that `wrap` returned for the same reference and associated data.

        Raises KeyGone if the key was destroyed, Tampered if the value doesn't authenticate.
        """

    def destroy(self, ref: str) -> None:
        """Destroy the key permanently, and verify that it is gone. Do nothing if there is no such key."""

    def exists(self, ref: str) -> bool:
        """Return whether the key exists. Raises KeystoreUnavailable if the keystore can't answer."""

    def list(self) -> list[str]: ...


class Journal(Protocol):
    """Small named records that are stored durably.

    Reading a record fails if it was changed or renamed outside the journal. Names are lower-case words, digits and
    hyphens joined by ``/``, such as ``acceptor/<gid hex>/<identity hex>``.
    """

    def create(self, name: str, data: bytes) -> None:
        """Write a new entry, atomically for all workers.

        Raises JournalExists if the journal already has an entry of that name.
        """

    def replace(self, name: str, data: bytes) -> None:
        """Write an entry, and replace the old one if there is one. A crash leaves either the old or the new entry."""

    def swap(self, name: str, expected: bytes | None, data: bytes) -> None:
        """Replace an entry atomically if its present data are `expected`. Otherwise raise JournalChanged.

        If `expected` is None, there must be no entry yet.
        """

    def read(self, name: str) -> bytes | None:
        """Return an entry, or None if there is none of that name. Raises Tampered if the stored entry was changed."""

    def list(self, prefix: str) -> list[str]:
        """Return the names of all entries that start with `prefix`, sorted."""

    def destroy(self, name: str) -> None:
        """Destroy all versions of an entry permanently, and verify that they are gone. Ignore a missing entry."""


class Keystore(Protocol):
    @property
    def id(self) -> str:
        """The keystore's random id (32 hex digits). The database stores it, so that a wrong keystore is detected."""

    @property
    def kind(self) -> str:
        """The kind of keystore, as named in deletion receipts: ``files``, ``pkcs11`` or ``vault``."""

    @property
    def method(self) -> str:
        """The way a key is destroyed, as named in deletion receipts."""

    @property
    def keys(self) -> Keys: ...

    @property
    def journal(self) -> Journal: ...

    def uncached_keys(self) -> Keys:
        """Return the keys as a restarted process would find them, without relying on a cache or a replica.

        Use them to vouch for a share, or to record it as missing. They are too slow for signing. Raises RootKeyLost
        or KeystoreUnavailable if a new process couldn't open the keystore.
        """

    def check_writable(self) -> None:
        """Write a test record and remove it. Raises KeystoreUnavailable if the storage is full or read-only.

        The journal never lists that record. No key is made, because that would wear out an HSM.
        """

    def stale(self) -> list[str]:
        """Return the names of the records that are still encrypted under an old master key."""

    def reseal(self) -> Iterator[str]:
        """Encrypt all records again under the current master key, except those that are under this key already.

        Yields the name of each record once it is stored. Workers can use the keystore meanwhile. An interrupted run can
        be repeated.
        """
