"""Epochs, which show whether a process that opened the keystore before an erasure is still alive.

The keystore's directory has a counter. Before a process reads any secret, it takes a shared lock on the byte at the
counter's offset, and keeps it until it ends. So once the counter was raised and no lower byte is locked, all earlier
processes have ended. The kernel holds these locks, so they also cover suspended processes and other containers.

The locks are on the directory itself, because a lock file could be deleted, or be impossible to create on a full disk.
"""

from functools import cache
from pathlib import Path

from keystore.base import KeystoreUnavailable
from keystore.directory import Directory

_COUNTER = "epoch"


class Epochs:
    """The epochs of a keystore's directory. `own` is the epoch whose lock this process holds."""

    def __init__(self, path: Path) -> None:
        self._directory = Directory(path)
        self.own = self.current()
        self._directory.hold_shared_lock(self.own)

    def current(self) -> int:
        """Return the epoch that a new process gets. A missing or damaged counter is 0, which only delays a claim."""
        stored = self._directory.read(_COUNTER) or b""
        return int(stored) if stored.isdigit() and len(stored) <= 18 else 0

    def begin(self, epoch: int) -> None:
        """Raise the counter to `epoch`."""
        self._directory.replace(_COUNTER, str(epoch).encode())

    def is_held_from(self, epoch: int) -> bool:
        """Return whether a living process has this epoch or a later one."""
        return self._directory.is_locked(epoch, 0)

    def is_held_before(self, epoch: int) -> bool:
        """Return whether a living process has an earlier epoch. Raise KeystoreUnavailable if that can't be checked."""
        if not self._directory.is_locked(self.own, 1):
            raise KeystoreUnavailable("the keystore's file system doesn't report locks: use a local file system")
        return epoch > 0 and self._directory.is_locked(0, epoch)

    def is_visible(self) -> bool:
        """Return whether new processes see this one's lock. They don't if the directory was replaced."""
        return self._directory.is_in_place()


@cache
def epochs_of(path: Path) -> Epochs:
    """Return the epochs of a directory, and take this process's lock at the first call.

    A forked process inherits the lock together with its parent's memory.
    """
    return Epochs(path)
