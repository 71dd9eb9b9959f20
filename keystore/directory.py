"""A directory of small files, which are written atomically and durably.

Only the owner can read the files. Symbolic links are not followed.
"""

import os
import re
import secrets
import stat
import time
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from pathlib import Path

from keystore.base import InvalidName, KeystoreClosed, KeystoreUnavailable
from keystore.locks import hold_shared, is_locked, lock_if_free, locked

_NAME = re.compile(r"[a-z0-9.-]{1,230}\Z")
# Subdirectories for the files that are being written, and for those that are being destroyed. Their names there are
# <final name>~<16 random hex digits>. Both are nearly always empty, so that no call needs to list the whole directory.
_NEW, _OLD = "new~", "old~"
# A file in `new~` that is older than this was left by a process that has died.
_STALE_SECONDS = 600
# The first bytes of an overwritten file. Valid files never begin with them.
_WIPED = bytes(8)
_unflushed: ContextVar["set[Directory] | None"] = ContextVar("unflushed", default=None)


@contextmanager
def one_flush() -> Iterator[None]:
    """Flush each directory once for all calls of `update` in the `with` block. They are durable only at its end."""
    directories: set[Directory] = set()
    token = _unflushed.set(directories)
    try:
        yield
    finally:
        _unflushed.reset(token)
        for directory in directories:
            directory.flush()


class Directory:
    """A directory whose files are read, written and destroyed by name.

    The directory is opened once and then used by its descriptor. An error of the operating system (a full disk, a
    limit, an I/O error) raises KeystoreUnavailable and leaves no partial file.
    """

    def __init__(self, path: Path, *, make: bool = True) -> None:
        try:
            if make:
                path.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
        except OSError as error:
            raise KeystoreClosed(f"the keystore's directory can't be opened: {error.strerror}") from None
        self._path, info = path.absolute(), os.fstat(self._fd)
        if info.st_uid != os.geteuid() or stat.S_IMODE(info.st_mode) & 0o077:
            os.close(self._fd)
            raise KeystoreClosed("the keystore's directories must belong to the vertex's user and have mode 0700")
        self._new, self._old = self._open_part(_NEW), self._open_part(_OLD)
        for fd in (self._fd, self._new, self._old):
            weakref.finalize(self, os.close, fd).atexit = False
        self._remove_stale()
        self.flush()  # a process may have died between a write and its flush

    def flush(self) -> None:
        """Make the names of all files durable. If that fails, nothing can be read until it has succeeded."""
        try:
            with _translate_os_errors:
                os.fsync(self._fd)
        except KeystoreUnavailable:
            self._flush_failed = True
            raise
        self._flush_failed = False

    def read(self, name: str) -> bytes | None:
        if self._flush_failed:
            self.flush()
        with _translate_os_errors:
            try:
                fd = self._open(name, os.O_RDONLY)
            except FileNotFoundError:
                self._check_present()
                return None
            try:
                return b"".join(iter(partial(os.read, fd, 65_536), b""))
            finally:
                os.close(fd)

    def drop_cached(self, name: str) -> None:
        """Ask the kernel to forget its copy of a file, so that the next read comes from the disk."""
        with _translate_os_errors, suppress(FileNotFoundError):
            fd = self._open(name, os.O_RDONLY)
            try:
                os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            finally:
                os.close(fd)

    def check_path(self) -> None:
        """Raise KeystoreUnavailable unless the path still leads to this directory, as a new process needs it to."""
        with _translate_os_errors, suppress(FileNotFoundError):
            if os.path.samestat(os.stat(self._path), os.fstat(self._fd)):
                return
        raise KeystoreUnavailable("the keystore's directory was removed, moved or replaced")

    def create(self, name: str, data: bytes) -> bool:
        """Write a new file. Return False if a file of that name exists. Readers never see a partial file."""
        with _translate_os_errors:
            try:
                with self._temporary_file(name, data) as temporary:
                    os.link(temporary, _checked(name), src_dir_fd=self._new, dst_dir_fd=self._fd, follow_symlinks=False)
                    os.unlink(temporary, dir_fd=self._new)
            except FileExistsError:
                return False
            os.fsync(self._fd)
        return True

    def replace(self, name: str, data: bytes) -> None:
        with _translate_os_errors, locked(self._fd, _checked(name)):
            self._rename_over(name, data)
            os.fsync(self._fd)

    def update(self, name: str, change: Callable[[bytes | None], bytes | None], *, wipe: bool = False) -> bool:
        """Replace a file's data by `change(data)`, atomically.

        If `change` returns None, keep the file and return False. `wipe` also overwrites the old data on the disk.
        """
        with _translate_os_errors, locked(self._fd, _checked(name)):
            new = change(self.read(name))
            if new is None:
                return False
            displaced = self._open(name, os.O_WRONLY) if wipe else None
            try:
                self._rename_over(name, new)
                if wipe or (unflushed := _unflushed.get()) is None:
                    self.flush()
                else:
                    unflushed.add(self)
                if displaced is not None:
                    _overwrite(displaced)
            finally:
                if displaced is not None:
                    os.close(displaced)
        return True

    def destroy(self, name: str) -> None:
        """Overwrite the file in place, unlink it, and verify that it is gone.

        Overwriting also destroys the data under any other hard link to the file. Temporary files of this name that a
        crash has left are destroyed too.
        """
        with _translate_os_errors, locked(self._fd, _checked(name)):
            with suppress(FileNotFoundError):
                os.rename(name, _temporary_name(name), src_dir_fd=self._fd, dst_dir_fd=self._old)
            os.fsync(self._fd)  # the name must be gone before the data are, so that a crash leaves no invalid file
            for part in (self._old, self._new):
                for each in _files_of(name, part):
                    _overwrite_and_unlink(each, part)
            if self.exists(name) or _files_of(name, self._new):
                raise KeystoreUnavailable("a keystore file still exists after being destroyed")

    def exists(self, name: str) -> bool:
        """Return whether there is a file of this name, or one whose destruction has begun and not ended."""
        with _translate_os_errors:
            try:
                os.stat(_checked(name), dir_fd=self._fd, follow_symlinks=False)
            except FileNotFoundError:
                self._check_present()
                return bool(_files_of(name, self._old))
        return True

    def names(self, prefix: str = "") -> list[str]:
        """Return the names of all files that start with `prefix`, sorted."""
        with _translate_os_errors:
            self._check_present()
            return sorted(name for name in _list(self._fd) if name.startswith(prefix) and _NAME.match(name))

    def check_writable(self) -> None:
        """Write a temporary file and remove it. Raise KeystoreUnavailable if a new file could not be stored."""
        with _translate_os_errors, self._temporary_file("write-check", _WIPED) as temporary:
            os.unlink(temporary, dir_fd=self._new)
        if not os.access(".", os.W_OK, dir_fd=self._fd):
            raise KeystoreUnavailable("the keystore's directory is read-only")

    @contextmanager
    def locked(self, name: str, wait: float | None = None, *, shared: bool = False) -> Iterator[int]:
        """Hold a lock across processes, and yield its descriptor. No file may have its name. `wait` is in seconds."""
        with _translate_os_errors, locked(self._fd, name, wait, shared=shared) as fd:
            yield fd

    @contextmanager
    def lock_if_free(self, name: str, wait: float) -> Iterator[bool]:
        """Hold an exclusive lock unless it stays busy for `wait` seconds. Yield whether it is held."""
        with _translate_os_errors, lock_if_free(self._fd, name, wait) as fd:
            yield fd is not None

    def is_in_place(self) -> bool:
        """Return whether the path still leads to the directory that this process has opened."""
        with _translate_os_errors, suppress(FileNotFoundError):
            return os.path.samestat(self._path.stat(), os.fstat(self._fd))
        return False

    def inode(self) -> int:
        return os.fstat(self._fd).st_ino

    def hold_shared_lock(self, byte: int) -> None:
        """Lock a byte of the directory itself until this process ends."""
        with _translate_os_errors:
            hold_shared(self._fd, byte)

    def is_locked(self, start: int, length: int) -> bool:
        """Return whether a process has called `hold_shared_lock` for one of these bytes. A length of 0 has no end."""
        with _translate_os_errors:
            self._check_present()
            return is_locked(self._fd, start, length)

    def _check_present(self) -> None:
        """Raise KeystoreUnavailable if the directory was removed, because its files would seem to be destroyed."""
        if os.fstat(self._fd).st_nlink == 0:
            raise KeystoreUnavailable("the keystore's directory was removed")

    def _open_part(self, name: str) -> int:
        """Open a subdirectory, and create it if it is missing."""
        with _translate_os_errors:
            with suppress(FileExistsError):
                os.mkdir(name, 0o700, dir_fd=self._fd)
            return os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=self._fd)

    def _open(self, name: str, flags: int) -> int:
        return os.open(_checked(name), flags | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=self._fd)

    def _rename_over(self, name: str, data: bytes) -> None:
        with self._temporary_file(name, data) as temporary:
            os.rename(temporary, _checked(name), src_dir_fd=self._new, dst_dir_fd=self._fd)

    @contextmanager
    def _temporary_file(self, name: str, data: bytes) -> Iterator[str]:
        """Write `data` to a temporary file in `new~`, and yield the file's name.

        The caller renames or links the file in the block, and then flushes the directory. If the block fails, the file
        is destroyed.
        """
        temporary = _temporary_name(_checked(name))
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
        try:
            fd = os.open(temporary, flags, 0o600, dir_fd=self._new)
            try:
                while data:
                    data = data[os.write(fd, data) :]
                os.fsync(fd)
            finally:
                os.close(fd)
            yield temporary
        except BaseException:
            with suppress(FileNotFoundError):
                self._discard(temporary)
            raise

    def _remove_stale(self) -> None:
        """Remove what a crash has left: partial files, and files whose destruction had begun."""
        with _translate_os_errors:
            for name in _list(self._old):
                _overwrite_and_unlink(name, self._old)
            for name in _list(self._new):
                self._remove_if_old(name)

    def _remove_if_old(self, name: str) -> None:
        with suppress(FileNotFoundError):  # the file is gone if its writer has just renamed it
            if time.time() - os.stat(name, dir_fd=self._new, follow_symlinks=False).st_mtime > _STALE_SECONDS:
                # The writer may only be suspended. Rename the file first, so that the writer can't use it any more.
                renamed = _temporary_name(name.rpartition("~")[0])
                os.rename(name, renamed, src_dir_fd=self._new, dst_dir_fd=self._new)
                self._discard(renamed)

    def _discard(self, temporary: str) -> None:
        """Overwrite and unlink a temporary file. If it also has its final name already, only unlink it."""
        fd = os.open(temporary, os.O_WRONLY | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=self._new)
        try:
            if os.fstat(fd).st_nlink == 1:
                _overwrite(fd)
        finally:
            os.close(fd)
            os.unlink(temporary, dir_fd=self._new)


def _temporary_name(name: str) -> str:
    return f"{name}~{secrets.token_hex(8)}"


def _files_of(name: str, part: int) -> list[str]:
    """Return the files in the subdirectory `part` that have or had this final name."""
    return [each for each in _list(part) if each.rpartition("~")[0] == name]


def _list(directory: int) -> list[str]:
    """Return all names in a directory. Open it again, because threads that list one descriptor miss entries."""
    fd = os.open(".", os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC, dir_fd=directory)
    try:
        return os.listdir(fd)
    finally:
        os.close(fd)


class _OsErrors:
    """A context that turns an OSError into KeystoreUnavailable. A generator would take as long as most calls."""

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, OSError):
            raise KeystoreUnavailable(f"the keystore's directory: {error.strerror or error}") from error


_translate_os_errors = _OsErrors()


def is_wiped(data: bytes) -> bool:
    """Return whether `data` were read from a file while it was overwritten. Such data are invalid."""
    return data[: len(_WIPED)] == _WIPED


def _overwrite_and_unlink(name: str, directory: int) -> None:
    """Destroy a file. Another process may do the same at the same time."""
    with suppress(FileNotFoundError):
        fd = os.open(name, os.O_WRONLY | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=directory)
        try:
            _overwrite(fd)
        finally:
            os.close(fd)
        os.unlink(name, dir_fd=directory)


def _overwrite(fd: int) -> None:
    """Overwrite a file with zeros."""
    size = os.fstat(fd).st_size
    if os.pwrite(fd, bytes(size), 0) != size:
        raise KeystoreUnavailable("a keystore file was only partly overwritten")
    os.fsync(fd)


def _checked(name: str) -> str:
    if not _NAME.match(name) or name.startswith("."):
        raise InvalidName("a keystore file name has the wrong format")
    return name
