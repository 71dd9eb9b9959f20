"""The files in the backup directory. Every function can raise OSError.

A marker file identifies the directory. An unmounted volume looks like an empty directory, and must neither receive
backups nor count as evidence that a file is gone.
"""

import errno
import hashlib
import os
import re
import secrets
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

MARKER = ".vertex-backups"
_MAX_BYTES = 1 << 24  # far more than any backup
_PIECE = 1 << 16  # a read allocates all that it asks for, and workers overwrite every allocation


@dataclass(frozen=True)
class BackupDirectory:
    """The directory at `path`, as long as its marker has this `id`."""

    path: Path
    id: str

    @classmethod
    def claim(cls, path: Path) -> "BackupDirectory":
        """Return the directory that is at this path now. Give it a marker if it has none, but never create it."""
        if (found := _marker_in(path)) is None:
            found = secrets.token_hex(16)
            _write(path / MARKER, f"{found}\n".encode())
        return cls(path, found)

    def check(self) -> None:
        """Raise OSError unless the directory is still at its path."""
        if _marker_in(self.path) != self.id:
            text = "the approved directory is not there. Mount it again, or approve the new one"
            raise OSError(errno.ENOENT, text)

    def names(self) -> set[str]:
        """Return the names of all files."""
        found = set(os.listdir(self.path))
        self.check()
        return found

    def digest_of(self, name: str) -> bytes | None:
        """Return the SHA-256 of a file, or None if this directory has no such file."""
        data = _read(self.path / name)
        self.check()
        return None if data is None else hashlib.sha256(data).digest()

    def write(self, name: str, data: bytes) -> None:
        """Store a file durably. A file of that name is replaced only after the new one has been read back."""
        self.check()
        _write(self.path / name, data)

    def delete(self, name: str) -> None:
        """Delete a file durably, with what an interrupted write has left. Ignore a missing file."""
        self.check()
        _unfinished(self.path / name).unlink(missing_ok=True)
        (self.path / name).unlink(missing_ok=True)
        _sync(self.path)
        if self.digest_of(name) is not None:
            raise OSError(errno.EIO, f"{name} is still there after its deletion")


def _marker_in(path: Path) -> str | None:
    found = re.fullmatch(rb"([0-9a-f]{32})\s*", _read(path / MARKER) or b"")
    return found[1].decode() if found else None


def _unfinished(path: Path) -> Path:
    return path.with_name(f".{path.name}.part")


def _read(path: Path) -> bytes | None:
    """Return a file's content, or None if it is missing. Follow no link, and don't wait for a pipe's writer."""
    try:
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NOFOLLOW | os.O_NONBLOCK)) as file:
            pieces = iter(lambda: file.read(_PIECE) or b"", b"")
            return b"".join(islice(pieces, _MAX_BYTES // _PIECE))
    except FileNotFoundError:
        return None


def _write(path: Path, data: bytes) -> None:
    unfinished = _unfinished(path)
    unfinished.unlink(missing_ok=True)
    try:
        with open(unfinished, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
            if hasattr(os, "posix_fadvise"):  # so that the next read comes from the disk, and not from the cache
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        if _read(unfinished) != data:
            raise OSError(errno.EIO, f"{path.name} differs from what was written")
        os.replace(unfinished, path)
    except OSError:
        with suppress(OSError):
            unfinished.unlink()
        raise
    _sync(path.parent)


def _sync(directory: Path) -> None:
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
