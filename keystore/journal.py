"""The journal in a directory, one sealed file for each record, and the header with the keystore's id."""

from collections.abc import Callable, Iterator
from pathlib import Path

from keystore.base import JournalChanged, JournalExists, KeystoreClosed, KeystoreUnavailable
from keystore.directory import Directory, is_wiped
from keystore.sealing import (
    MasterKeys,
    Sealer,
    flat_name,
    header_id,
    journal_name,
    new_header,
    open_header,
    reseal_header,
)

HEADER = "keystore"


class Root:
    """The directory of a keystore: its header, and the subdirectories (`parts`) that were created with it.

    Raises KeystoreClosed if there is a header but a subdirectory is missing. The subdirectory is
    not created again, because all shares would seem erased if it were empty.

    `prepare` is called with the id of a new keystore before the header is written.
    """

    def __init__(
        self,
        path: Path,
        masters: MasterKeys,
        parts: tuple[str, ...],
        prepare: Callable[[str], None] = lambda identifier: None,
    ) -> None:
        self.directory = Directory(path)
        header = self.directory.read(HEADER)
        self.parts = {part: Directory(path / part, make=header is None) for part in parts}
        if header is None:
            if any(part.names() for part in self.parts.values()) and not self.directory.exists(HEADER):
                raise KeystoreClosed("the keystore has keys or records but no header; restore the header")
            new = new_header(masters)
            prepare(open_header(new, masters))
            self.directory.create(HEADER, new)
            header = self.directory.read(HEADER) or b""  # another worker may have created the header first
        self.masters = masters
        self._open(header)

    def _open(self, header: bytes) -> None:
        self.id = open_header(header, self.masters)

    def _header_keys(self) -> MasterKeys:
        return self.masters

    def check_present(self) -> None:
        """Raise KeystoreUnavailable unless a new process would find the header and all subdirectories."""
        for directory in (self.directory, *self.parts.values()):
            directory.check_path()
        if header_id(self.directory.read(HEADER) or b"") != self.id:
            raise KeystoreUnavailable("the keystore's header is missing or was replaced: restore it")

    def check_writable(self) -> None:
        for part in self.parts.values():
            part.check_writable()

    def stale(self) -> list[str]:
        """Return a list with the header's name if the header is still encrypted under an old master key."""
        return [HEADER] if reseal_header(self.directory.read(HEADER), self._header_keys()) is not None else []

    def reseal(self) -> Iterator[str]:
        if self.directory.update(HEADER, lambda header: reseal_header(header, self._header_keys())):
            yield HEADER


class FileJournal:
    """The journal in a directory, one file for each entry. File names have ``.`` instead of the entry names' ``/``."""

    def __init__(self, directory: Directory, sealer: Sealer) -> None:
        self._directory = directory
        self._sealer = sealer

    def create(self, name: str, data: bytes) -> None:
        if not self._directory.create(flat_name(name), self._sealer.seal(name, data)):
            raise JournalExists(name)

    def replace(self, name: str, data: bytes) -> None:
        self._directory.replace(flat_name(name), self._sealer.seal(name, data))

    def swap(self, name: str, expected: bytes | None, data: bytes) -> None:
        def changed(sealed: bytes | None) -> bytes:
            if self._unseal(name, sealed) != expected:
                raise JournalChanged(name)
            return self._sealer.seal(name, data)

        self._directory.update(flat_name(name), changed)

    def read(self, name: str) -> bytes | None:
        return self._unseal(name, self._directory.read(flat_name(name)))

    def list(self, prefix: str) -> list[str]:
        return sorted(map(journal_name, self._directory.names(prefix.replace("/", "."))))

    def destroy(self, name: str) -> None:
        self._directory.destroy(flat_name(name))

    def stale(self) -> Iterator[str]:
        for flat in self._directory.names():
            sealed = self._directory.read(flat)
            if sealed and not is_wiped(sealed) and not self._sealer.is_current(sealed):
                yield journal_name(flat)

    def reseal(self, name: str) -> bool:
        """Encrypt one entry again under the current master key.

        Return False if that is not necessary, because the entry is encrypted under this key already or was destroyed.
        """
        return self._directory.update(flat_name(name), lambda sealed: self._sealer.reseal_if_stale(name, sealed))

    def _unseal(self, name: str, sealed: bytes | None) -> bytes | None:
        if sealed is None or is_wiped(sealed):  # there is no such entry, or its destruction has begun
            return None
        return self._sealer.unseal(name, sealed)
