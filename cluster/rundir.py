"""Private directories in which embedded servers run. Directories that an ended process has left behind are removed."""

from __future__ import annotations  # for `cluster.bootstrap` in Python 3.9

import fcntl
import os
import pwd
import shutil
import stat
import tempfile
from pathlib import Path

from cluster.process import StartError

PREFIX = "vertex-run-"
NEEDED = 1 << 30
TMPFS = Path("/dev/shm")  # noqa: S108  a private directory is made in it
DISKS = (Path("/var/tmp"), Path("/tmp"))  # noqa: S108


def server_user() -> int | None:
    """Return the id of the user who runs the servers, or None for the current user. PostgreSQL can't run as root."""
    if os.geteuid() != 0:
        return None
    try:
        return pwd.getpwnam("nobody").pw_uid
    except KeyError:
        return 65534


def reachable_by_all(folder: Path) -> bool:
    """Return whether all users can enter a folder, or those of its parents that exist."""
    folder = folder.resolve()
    return all(part.stat().st_mode & stat.S_IXOTH for part in (folder, *folder.parents) if part.exists())


def _usable(base: Path) -> bool:
    """Return whether all users can reach the directory, and 1 GiB is free."""
    if not (base.is_dir() and os.access(base, os.W_OK | os.X_OK) and reachable_by_all(base)):
        return False
    space = os.statvfs(base)
    return space.f_bavail * space.f_frsize >= NEEDED


def _lock(directory: Path) -> int | None:
    """Lock a directory. Return the descriptor of the lock, or None if another process has it."""
    descriptor = os.open(directory / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        os.close(descriptor)
        return None
    return descriptor


def clean_stale(base: Path) -> None:
    """Remove this user's run directories whose process has ended without removing them."""
    for directory in base.glob(f"{PREFIX}*"):
        try:
            if directory.is_symlink() or directory.stat().st_uid != os.geteuid():
                continue
            descriptor = _lock(directory)
        except OSError:
            continue
        if descriptor is not None:
            shutil.rmtree(directory, ignore_errors=True)
            os.close(descriptor)


class ServerDir:
    """An existing directory in which servers keep their files."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def make(self, name: str, *, user: int | None, mode: int = 0o700) -> Path:
        """Create a directory in this one, owned by `user`."""
        path = self.path / name
        path.mkdir(mode=mode, exist_ok=True)
        if user is not None:
            os.chown(path, user, user)
        return path


class RunDir(ServerDir):
    """A temporary directory for servers. Other users can open files in it, but can't list it.

    Its path is short enough for a Unix socket. It has no capital letters, because it is the host in a database URL, and
    URL parsers convert hosts to lower case.
    """

    def __init__(self, *, tmpfs: bool) -> None:
        bases = [base for base in ((TMPFS, *DISKS) if tmpfs else DISKS) if _usable(base)]
        if not bases:
            raise StartError("no temporary directory has 1 GiB free: set DATABASE_URL and REDIS_URL")
        for base in bases:
            clean_stale(base)
        # It gets its name only once it is locked, because another process would otherwise take it for a stale one.
        hidden = Path(tempfile.mkdtemp(prefix=f".{PREFIX}", dir=bases[0]))
        hidden.chmod(0o711)
        self._descriptor = _lock(hidden)
        super().__init__(hidden.rename(hidden.with_name(hidden.name.removeprefix("."))))

    def remove(self) -> None:
        shutil.rmtree(self.path, ignore_errors=True)
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None
