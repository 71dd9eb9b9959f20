"""The optional root key of a file keystore, which is stored only in a TPM.

With a root key, the data keys and the header are sealed under HMAC(master key, root key). Once that root key is
destroyed (`keystore.root_rotation`), no earlier copy of the directory opens. The journal stays under the master key,
and so does the state file, which says where the root keys are. A keystore without a state file never calls the TPM.
"""

import copy
import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

from keystore.base import KeystoreClosed, KeystoreError, KeystoreUnavailable, RootKeyError, RootKeyLost, Tampered
from keystore.directory import is_wiped
from keystore.journal import HEADER, Root
from keystore.sealing import MasterKeys, Sealer, header_id, key_id, open_header
from keystore.tpm import Tpm

STATE = "root-keys"
ROTATION_LOCK = "rotation"
BARE = "bare"  # takes the place of a root key's id where the master key is used alone
DONT_RESTART = "Don't restart or stop the workers, because they may have the only copy of the root key"


@dataclass(frozen=True)
class State:
    """The contents of the state file. The defaults describe a keystore without one."""

    current: str = BARE  # the id of the root key that seals new data keys
    previous: str = ""  # the id of the root key that an unfinished rotation replaces
    planned: str = ""  # the id of a new root key that may be in the spare index already
    indices: list[int] = field(default_factory=list)  # the current key's index, then the spare or the previous key's
    password: str = field(default="", repr=False)
    inode: int = 0  # of the directory, to recognise a copy
    # The start of the reference of each data key that was made since the TPM was last turned on.
    prefix: str = ""
    # The latest rotation's caller stores here what it needs to resume.
    note: dict[str, float] = field(default_factory=dict)

    @property
    def is_on(self) -> bool:
        return self.current != BARE

    def has_always_protected(self, ref: str) -> bool:
        """Return whether this data key was never stored under the master key alone. It may be destroyed already."""
        return self.is_on and ref.startswith(self.prefix)


class FileRoot(Root):
    """The directory of a file keystore, with the root keys that this process has loaded."""

    def __init__(self, path: Path, masters: MasterKeys, tpm_address: str) -> None:
        self._tpm_address = tpm_address
        self._loading = threading.Lock()
        self._roots: dict[str, bytes | None] = {}
        super().__init__(path, masters, ("keys", "journal"))

    def _open(self, header: bytes) -> None:
        self.id = header_id(header)
        self.tpm = Tpm(self._tpm_address, self.directory)
        self._state_sealer = Sealer(self.masters, self.id, "root keys")
        self.reload()

    def state(self) -> State:
        """Read the state file. This doesn't call the TPM."""
        sealed = self.directory.read(STATE)
        if sealed is None or is_wiped(sealed):
            return State()
        try:
            return State(**json.loads(self._state_sealer.unseal(STATE, sealed)))
        except (Tampered, KeystoreUnavailable):  # callers would take Tampered for a share that no longer opens
            raise RootKeyError(
                f"this master key does not open the keystore's file `{STATE}`; check VERTEX_MASTER_KEY"
            ) from None

    def store(self, state: State) -> None:
        """Replace the state file durably. The caller must hold the rotation lock."""
        self.directory.replace(STATE, self._state_sealer.seal(STATE, json.dumps(asdict(state)).encode()))

    def fetch(self, state: State, root_id: str) -> bytes | None:
        """Read the current or the previous root key from the TPM. Return None for `BARE`."""
        if root_id == BARE:
            return None
        index = state.indices[0 if root_id == state.current else 1]
        try:
            root = self.tpm.read(index, state.password)
        except RootKeyError as error:
            if index in self.tpm.defined():
                raise
            raise RootKeyLost(str(error)) from error
        if key_id(root).hex() != root_id:
            raise RootKeyLost(
                f"the TPM's index {index:#x} no longer holds this keystore's root key: "
                "if this directory is a copy or a restored snapshot, use the original"
            )
        return root

    def reload(self) -> tuple[State, Sealer]:
        """Return the present state and its sealer of data keys. Only a new root key needs a call to the TPM."""
        with self._loading:
            while True:
                state = self.state()
                try:
                    self._load(state)
                except KeystoreError:
                    if self.state() == state:  # otherwise a rotation has overtaken this process
                        raise
                else:
                    return state, self.sealer

    def reopened(self) -> "FileRoot":
        """Return this root as a new process would open it, with the root key read from the TPM again."""
        self.check_present()
        return self._reloaded_copy()

    def check_root_key(self) -> None:
        """Raise RootKeyError unless a new process would get the root key, which running ones only remember."""
        try:
            self._reloaded_copy()
        except RootKeyError as error:
            raise type(error)(f"{error}. {DONT_RESTART}") from error

    def _reloaded_copy(self) -> "FileRoot":
        fresh = copy.copy(self)
        fresh._loading, fresh._roots = threading.Lock(), {}
        try:
            fresh.reload()
        except RootKeyError:
            raise
        except KeystoreClosed as error:  # the state file is gone, or the header is damaged
            raise RootKeyLost(f"a restarted worker could not open the keystore: {error}") from error
        return fresh

    def _load(self, state: State) -> None:
        roots = {state.current: self._roots.get(state.current) or self.fetch(state, state.current)}
        if state.previous:
            with suppress(RootKeyError):  # the rotation may have destroyed it, and then nothing needs it
                roots[state.previous] = self._roots.get(state.previous) or self.fetch(state, state.previous)
        if list(roots) == list(self._roots):
            return
        keys = self.masters.with_roots(*roots.values())
        try:  # if the state file was lost, this prevents sealing under the master key alone
            open_header(self.directory.read(HEADER) or b"", keys)
        except KeystoreClosed:
            if not (self._roots or state.indices):
                raise
            raise RootKeyLost(f"the keystore's root key is missing: check the TPM and the `{STATE}` file") from None
        self.directory.flush()  # the state's writer may have died before its flush
        self._roots, self._keys, self.sealer = roots, keys, Sealer(keys, self.id, "data keys")

    @contextmanager
    def sealing(self) -> Iterator[tuple[State, Sealer]]:
        """Yield what `reload` returns, and keep that root key from being destroyed until the block ends."""
        while True:
            state, sealer = self.reload()
            with self.directory.locked(f"sealing-{state.current}", shared=True):
                if self.state() == state:
                    yield state, sealer
                    return

    def wait_for_writers(self, root_id: str, wait: float) -> None:
        """Wait until no process can seal under a root key that is no longer current. Other writers never wait."""
        with self.directory.lock_if_free(f"sealing-{root_id}", wait) as is_free:
            if not is_free:
                raise RootKeyError("a process is still writing under the previous root key: resume or end it")

    def _header_keys(self) -> MasterKeys:
        self.reload()
        return self._keys

    def stale(self) -> list[str]:
        is_stale = self._state_sealer.reseal_if_stale(STATE, self.directory.read(STATE)) is not None
        return [STATE, *super().stale()] if is_stale else super().stale()

    def reseal(self) -> Iterator[str]:
        if self.directory.update(STATE, lambda sealed: self._state_sealer.reseal_if_stale(STATE, sealed)):
            yield STATE
        yield from super().reseal()
