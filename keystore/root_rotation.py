"""The rotation of the root key. Turning the TPM on or off is a rotation from or to the bare master key.

A rotation is `plan` (except when turning off), `begin`, `complete` and `end`. After a crash, it resumes at `complete`
if the state names a previous key, and otherwise starts again. Losing a live share is worse than keeping an old one, so
anything unexpected raises a KeystoreError and leaves both root keys in the TPM.

Reading a write back doesn't show that it is durable, because a virtual TPM may keep it in its host's page cache. So
callers must wait between `plan` and `begin`, and call `destroy_retired_key` regularly.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from keystore.base import KeyGone, KeystoreError, RootKeyError
from keystore.files import FileKeys, FileKeystore
from keystore.journal import HEADER
from keystore.root_keys import BARE, ROTATION_LOCK, STATE, State
from keystore.sealing import KEY, Sealer, key_id, open_header
from keystore.tpm import BLANK

WRITER_WAIT = 30.0  # seconds
# The file with the id of the root key that was destroyed last.
_RETIRED = "retired-root-key"


@contextmanager
def rotating(store: FileKeystore, wait: float = 0) -> Iterator["Rotation | None"]:
    """Hold the rotation lock. Yield None if another rotation, also of the master key, keeps it for `wait` seconds."""
    with store.root.directory.lock_if_free(ROTATION_LOCK, wait) as is_mine:
        yield Rotation(store) if is_mine else None


class Rotation:
    """The steps of a rotation. Get an instance from `rotating`."""

    def __init__(self, store: FileKeystore) -> None:
        self._root, self._keys, self._tpm = store.root, store.keys, store.root.tpm
        self.state, _ = self._root.reload()

    def accept_move(self) -> None:
        """Record an operator's statement that this directory is the only copy of the keystore in use."""
        if self.state.indices:
            self._store(replace(self.state, inode=self._root.directory.inode()))

    def plan(self) -> str:
        """Write a new root key to the spare index, unless the planned one is there. Return its id."""
        self._prepare()
        if not self.state.indices:
            indices, inode = self._tpm.choose_unused(), self._root.directory.inode()
            self._store(State(indices=indices, password=os.urandom(KEY).hex(), inode=inode))
        for index in set(self.state.indices) - self._tpm.defined():
            self._tpm.define(index, self.state.password)
        # Reuse a planned key that has reached the TPM. If this is a snapshot, the original may depend on that key.
        if not self._has_planned_key():
            root = os.urandom(KEY)
            self._store(replace(self.state, planned=key_id(root).hex()))
            self._tpm.write(self.state.indices[1], self.state.password, root)
        return self.state.planned

    def begin(self, note: dict[str, float], *, use_tpm: bool = True) -> None:
        """Make the planned root key current, or the bare master key. The previous key still opens its data keys."""
        self._prepare()
        if use_tpm:
            if not (self.state.planned and self._has_planned_key()):
                raise RootKeyError("a rotation can't begin, because the TPM doesn't have the new root key")
        elif self.state.is_on:
            self._blank_spare(self.state.planned)
        else:
            raise RootKeyError("the TPM is already off")
        old = self.state
        current, prefix = (old.planned, old.prefix or os.urandom(4).hex()) if use_tpm else (BARE, "")
        new = replace(old, current=current, previous=old.current, planned="", indices=old.indices[::-1])
        self._store(replace(new, prefix=prefix, note=note))

    def complete(self) -> bool:
        """Seal all data keys and the header under the current key, verify them, and destroy the previous key.

        Return False if that key was kept: the TPM is now off, and its other index holds an unknown value. A copy of
        this keystore may have written that value, and then needs both keys until it has finished its rotation.
        """
        self._root.fetch(self.state, self.state.current)  # the previous key is only needed in this process's memory
        self._check_allowed()
        self._root.wait_for_writers(self.state.previous, WRITER_WAIT)
        for ref in self._keys.stale():
            with _naming(ref):
                self._keys.reseal(ref)
        list(self._root.reseal())
        self._verify()
        self._check_allowed()  # again, because resealing can take hours
        if not self.state.is_on and self._id_in(self.state.indices[0]):
            return False
        self._blank_spare(self.state.previous)
        return True

    def end(self) -> None:
        """Forget the previous key. If the TPM is now off, also remove the indices and the state file."""
        if not self.state.indices:
            return
        self._check_allowed()
        if self.state.is_on and self.state.previous:
            self._root.directory.replace(_RETIRED, self.state.previous.encode())
        self._store(replace(self.state, previous=""))
        if not self.state.is_on:
            if not any(map(self._id_in, self.state.indices)):  # otherwise a copy may use them
                for index in self._tpm.defined().intersection(self.state.indices):
                    self._tpm.undefine(index)
            self._root.directory.destroy(_RETIRED)
            self._root.directory.destroy(STATE)
        self.state, _ = self._root.reload()

    def destroy_retired_key(self) -> None:
        """Destroy the last rotation's previous key again, if a power cut of the TPM has brought it back."""
        if self.state.is_on and not self.state.previous:
            self._blank_spare((self._root.directory.read(_RETIRED) or b"").decode(errors="replace"))

    def _verify(self) -> None:
        """Check that everything durably opens with only the current root key, as the TPM has it now."""
        directory = self._root.parts["keys"]
        directory.flush()  # an earlier attempt may have died between a write and its flush
        self._root.directory.flush()
        masters = self._root.masters.with_roots(self._root.fetch(self.state, self.state.current))
        open_header(self._root.directory.read(HEADER) or b"", masters)
        keys = FileKeys(directory, Sealer(masters, self._root.id, "data keys"))
        for ref in keys.list():
            with _naming(ref):
                try:
                    keys.wrap(ref, b"", b"")
                except KeyGone:
                    if directory.read(ref) is not None:  # an erasure removes the name before it overwrites the file
                        raise RootKeyError("it is blank: repair it, or remove it to give up its key") from None

    def _id_in(self, index: int) -> str:
        """Return the id of the value in an index, or empty text if the index is blank or doesn't exist."""
        found = self._tpm.read(index, self.state.password) if index in self._tpm.defined() else BLANK
        return "" if found == BLANK else key_id(found).hex()

    def _has_planned_key(self) -> bool:
        """Return True if the spare index holds the planned key, and False if it is blank. Otherwise raise."""
        found = self._id_in(index := self.state.indices[1])
        if found not in ("", self.state.planned):
            raise RootKeyError(
                f"the TPM's index {index:#x} holds an unknown root key: look for a copy or a restored snapshot of this "
                "keystore that uses the same TPM. If there is none, run `vertex keystore_tpm off` and then `on`"
            )
        return bool(found)

    def _blank_spare(self, root_id: str) -> None:
        """Destroy this root key if the spare index holds it. Leave any other value alone."""
        if root_id and self._id_in(self.state.indices[1]) == root_id:
            self._tpm.write(self.state.indices[1], self.state.password, BLANK)

    def _prepare(self) -> None:
        """Check that a rotation may start, and clear the spare index of the last one's key."""
        self._root.check_root_key()  # first, because another error may advise a restart
        self._check_allowed()
        if self.state.previous:
            raise RootKeyError("a rotation can't begin, because the last one is unfinished")
        self.destroy_retired_key()

    def _check_allowed(self) -> None:
        if not (self._root.directory.is_in_place() and self._root.parts["keys"].is_in_place()):
            raise RootKeyError("the keystore's directory was replaced while this process was running: restart it")
        if self._root.masters.has_other:
            raise RootKeyError("two master keys are set: finish keystore_rotate, then remove VERTEX_MASTER_KEY_OTHER")
        if self.state.indices and self.state.inode != self._root.directory.inode():
            raise RootKeyError(
                "the keystore was copied or moved, and a rotation would make the original unreadable: "
                "if no other copy is in use, run `vertex keystore_tpm` with --moved"
            )

    def _store(self, state: State) -> None:
        self._root.store(state)
        self.state = state


@contextmanager
def _naming(ref: str) -> Iterator[None]:
    """Add the name of a data key's file to an error."""
    try:
        yield
    except KeystoreError as error:
        raise RootKeyError(f"the rotation stopped at the keystore's file keys/{ref}: {error}") from error
