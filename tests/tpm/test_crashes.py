"""Tests that no kill, power cut or full disk during a rotation loses a live share."""

import errno
import itertools
import os
import shutil
import signal
import stat
from contextlib import ExitStack, suppress
from dataclasses import replace

import pytest

from keystore import KeystoreClosed, KeystoreUnavailable
from keystore.tpm import Tpm
from tests.keystore.providers import MASTER
from tests.tpm.swtpm import rotate

DISK_WRITES = ("write", "pwrite", "fsync", "link", "rename", "unlink")
each_direction = pytest.mark.parametrize(
    ("was_on", "use_tpm"), [(False, True), (True, True), (True, False)], ids=["on", "rotate", "off"]
)


def at_each_write(patch, hook, calls=DISK_WRITES):
    """Call `hook` before each of these system calls, and before and after each write to the TPM."""

    def hooked(call):
        def run(*args, **kwargs):
            is_pipe = isinstance(args[0], int) and stat.S_ISFIFO(os.fstat(args[0]).st_mode)
            if not is_pipe:
                hook()
            return call(*args, **kwargs)

        return run

    def run_tool(self, tool, *args, real=Tpm._run, **kwargs):
        if tool in ("getcap", "nvread"):
            return real(self, tool, *args, **kwargs)
        hook()
        output = real(self, tool, *args, **kwargs)
        hook()
        return output

    for name in calls:
        patch.setattr(os, name, hooked(getattr(os, name)))
    patch.setattr(Tpm, "_run", run_tool)


def killed(work, step):
    """Do `work` in a process that is killed at a write. Return whether it has reached that write."""
    if (child := os.fork()) == 0:
        try:
            seen = itertools.count()
            at_each_write(pytest.MonkeyPatch(), lambda: next(seen) == step and os.kill(os.getpid(), signal.SIGKILL))
            work()
            os._exit(0)
        finally:
            os._exit(1)
    code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    assert code in (0, -signal.SIGKILL)
    return code != 0


def disk_fills(work, step, calls=("write", "pwrite", "fsync", "rename")):
    """Do `work` while all writes fail from this one on. Return whether it has failed."""
    seen = itertools.count()

    def fail():
        if next(seen) >= step:
            raise OSError(errno.ENOSPC, "No space left on device")

    with pytest.MonkeyPatch.context() as patch, suppress(KeystoreUnavailable):
        at_each_write(patch, fail, calls)
        work()
        return False
    return True


@each_direction
@pytest.mark.parametrize("interrupted", [killed, disk_fills])
def test_interruption_at_any_write_loses_no_share(bare, was_on, use_tpm, interrupted):
    store = bare.open()
    for step in itertools.count():
        if store.root.state().is_on != was_on:
            rotate(store, use_tpm=was_on)
        snapshot = bare.copy(f"snapshot-{step}")
        if not interrupted(lambda: rotate(store, use_tpm=use_tpm), step):
            break
        ref = bare.add_share(store)
        bare.check()
        rotate(store, use_tpm=use_tpm)
        bare.check()
        assert (store.stale(), len(store.root.tpm.defined())) == ([], 2 if use_tpm else 0)
        if was_on:
            with pytest.raises(KeystoreClosed):
                snapshot.open()
        store.keys.destroy(ref)
        del bare.shares[ref]
    assert step > 20


def test_kill_during_a_master_key_rotation_keeps_the_tpm_reachable(disk):
    old = MASTER
    for step in itertools.count():
        new = os.urandom(32)
        store = disk.open(new, old)
        if not killed(lambda store=store: list(store.reseal()), step):
            break
        list(disk.open(new, old).reseal())
        disk.check(disk.open(new))
        old = new
    assert step > 10


class PowerCuts:
    """A record of what `fsync` has made durable in a keystore, from which `check` builds the disk after a power cut."""

    def __init__(self, disk, stack):
        self._disk, self._stack = disk, stack
        self._folders = [disk.path, disk.path / "keys"]
        self._files, self._is_checking, self.checked = {}, False, set()
        self._names = {folder: self._list(folder) for folder in self._folders}
        self._contents = {inode: self._read(inode) for inode in self._files}

    def _remember(self, path):
        """Keep a file open, so that its inode isn't reused. Return the inode."""
        if (inode := os.stat(path).st_ino) not in self._files:
            self._files[inode] = os.open(path, os.O_RDONLY)
            self._stack.callback(os.close, self._files[inode])
        return inode

    def _read(self, inode):
        return os.pread(self._files[inode], 4096, 0)

    def _list(self, folder):
        return {path.relative_to(self._disk.path): self._remember(path) for path in folder.iterdir() if path.is_file()}

    def fsync(self, fd):
        if stat.S_ISREG(os.fstat(fd).st_mode):
            inode = self._remember(f"/proc/self/fd/{fd}")
            self._contents[inode] = self._read(inode)
        for folder in self._folders:
            if os.path.samestat(folder.stat(), os.fstat(fd)):
                self._names[folder] = self._list(folder)

    def check(self, tpm_writes):
        """Open all shares without unflushed data, and with or without each folder's unflushed names."""
        self._is_checking = True
        for top, keys in itertools.product(*((self._names[each], self._list(each)) for each in self._folders)):
            files = frozenset((name, self._contents.get(inode, b"")) for name, inode in (top | keys).items())
            if (files, tpm_writes) not in self.checked:
                self.checked.add((files, tpm_writes))
                image = self._disk.path.with_name("image")
                for folder in (image, image / "keys", image / "journal"):
                    folder.mkdir(0o700)
                for name, data in files:
                    (image / name).write_bytes(data)
                replace(self._disk, path=image).check()
                shutil.rmtree(image)
        self._is_checking = False

    def watch(self, patch):
        """Check before and after each flush, and after each write to the TPM."""
        writes = []

        def fsync(fd):
            if not self._is_checking:
                self.check(len(writes))
                self.fsync(fd)
                self.check(len(writes))

        def write(tpm, *args, real=Tpm.write):
            real(tpm, *args)
            writes.append(args)
            self.check(len(writes))

        patch.setattr(os, "fsync", fsync)
        patch.setattr(Tpm, "write", write)


@each_direction
@pytest.mark.parametrize("has_writer", [False, True], ids=["alone", "with a writer"])
def test_power_cut_loses_no_share_even_if_an_earlier_attempt_missed_a_flush(bare, was_on, use_tpm, has_writer):
    store = bare.open()
    for step in itertools.count():
        if store.root.state().is_on != was_on:
            rotate(store, use_tpm=was_on)
        with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
            first, cuts = bare.open(), PowerCuts(bare, stack)
            patch.setattr(os, "fsync", cuts.fsync)
            if not disk_fills(lambda first=first: rotate(first, use_tpm=use_tpm), step, ["fsync"]):
                break
            added = [bare.add_share(store)] if has_writer else []
            cuts.watch(patch)
            cuts.check(0)
            rotate(store, use_tpm=use_tpm)
        for ref in added:
            store.keys.destroy(ref)
            del bare.shares[ref]
    assert step > 10
