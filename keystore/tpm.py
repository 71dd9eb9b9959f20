"""The NV indices of a TPM 2.0 that hold root keys, accessed with the programs of tpm2-tools.

Passwords and keys pass only through pipes and memory files, never through a command line or a disk.
"""

import ctypes
import os
import re
import secrets
import subprocess
from pathlib import Path

from keystore.base import RootKeyError
from keystore.directory import Directory
from keystore.sealing import KEY

BLANK = bytes(KEY)
TIMEOUT = 30.0  # seconds for one program
# The tools replace any missing part of an address with a default, which could be another TPM.
_ADDRESS = re.compile(r"device:/.+|swtpm:path=/.+|swtpm:host=[^,]+,port=\d+")
# Without the kernel's resource manager, each lost response leaks one of the TPM's few sessions.
_RAW_DEVICE = re.compile(r"tpm\d+")
_OWNER_INDICES = range(0x0100_0000, 0x0140_0000)
# Only the password gives access. With `no_da` and without a PCR policy, lockouts and kernel updates lose nothing.
_ATTRIBUTES = "authread|authwrite|no_da|writeall"
_MFD_CLOEXEC = 1
_NEVER_WRITTEN = "NV_Read(0x14A)"  # TPM_RC_NV_UNINITIALIZED, which the TPM reports only for the right password


class Tpm:
    """The TPM at `address`, as used by the keystore in `directory`. All methods raise KeystoreUnavailable."""

    def __init__(self, address: str, directory: Directory) -> None:
        self._address = address
        self._directory = directory

    def defined(self) -> set[int]:
        """Return all indices that exist, including those of other programs."""
        return {int(index, 16) for index in re.findall(rb"0x\w+", self._run("getcap", "handles-nv-index"))}

    def choose_unused(self) -> list[int]:
        """Return two unused indices. They are random, so that keystores don't compete for the same ones."""
        used = self.defined()
        candidates = secrets.SystemRandom().sample(_OWNER_INDICES, len(used) + 2)
        return [index for index in candidates if index not in used][:2]

    def define(self, index: int, password: str) -> None:
        """Create an index. The TPM refuses if it exists, or if the owner hierarchy has a password."""
        self._run("nvdefine", hex(index), f"--size={KEY}", f"--attributes={_ATTRIBUTES}", password=password)

    def undefine(self, index: int) -> None:
        """Remove an index. This needs no password, so the caller must check that the index is its own."""
        self._run("nvundefine", hex(index))

    def read(self, index: int, password: str) -> bytes:
        """Return the 32 bytes in an index, or `BLANK` if it was never written."""
        return self._run("nvread", hex(index), f"--size={KEY}", password=password)

    def write(self, index: int, password: str, value: bytes) -> None:
        """Overwrite an index with 32 bytes, and read them back."""
        self._run("nvwrite", hex(index), "--input=-", password=password, data=value)
        if not secrets.compare_digest(self.read(index, password), value):
            raise RootKeyError(f"the TPM did not store what was written to index {index:#x}: check the TPM")

    def _run(self, tool: str, *arguments: str, password: str = "", data: bytes = b"") -> bytes:
        _check_address(self._address)
        command = [f"tpm2_{tool}", f"--tcti={self._address}", *arguments]
        # The program inherits the lock. If this process is killed, a late write can't overtake the next rotation.
        with self._directory.locked("tpm", TIMEOUT) as lock, open(_memory_file(), "wb", buffering=0) as file:
            if password:
                file.write(f"hex:{password}".encode())
                command += ["--index-auth" if tool == "nvdefine" else "--auth", f"file:/proc/self/fd/{file.fileno()}"]
            try:
                done = subprocess.run(
                    command,
                    input=data,
                    capture_output=True,
                    check=False,
                    timeout=TIMEOUT,
                    pass_fds=(lock, file.fileno()),
                    env={"PATH": os.environ.get("PATH", os.defpath)},  # TSS2_LOG could write secrets to a file
                )
            except FileNotFoundError:
                raise RootKeyError(f"{command[0]} was not found: install tpm2-tools") from None
            except subprocess.TimeoutExpired:
                raise RootKeyError(f"the TPM did not respond within {TIMEOUT:g} s: check VERTEX_TPM") from None
        if done.returncode == 0:
            return done.stdout
        errors = re.findall(r"^ERROR: (.*)", done.stderr.decode(errors="replace"), re.MULTILINE)
        reason = errors[0] if errors else f"exit status {done.returncode}"
        if _NEVER_WRITTEN in reason:
            return BLANK
        raise RootKeyError(
            f"{command[0]} {arguments[0]} failed ({reason}): check that VERTEX_TPM names this keystore's TPM, "
            "and that the TPM was not cleared"
        )


def _check_address(address: str) -> None:
    if not _ADDRESS.fullmatch(address):
        raise RootKeyError("set VERTEX_TPM to the TPM's full address, such as device:/dev/tpmrm0")
    kind, _, path = address.partition(":")
    if kind == "device" and _RAW_DEVICE.fullmatch(Path(path).resolve().name):
        raise RootKeyError(
            "VERTEX_TPM names a raw TPM device, which can run out of sessions: "
            "use its resource manager, such as device:/dev/tpmrm0"
        )


def _memory_file() -> int:
    """Open a file in memory, because the tools accept only one pipe. Some builds of Python lack `os.memfd_create`."""
    fd: int = ctypes.CDLL(None, use_errno=True).memfd_create(b"tpm", _MFD_CLOEXEC)
    if fd < 0:
        raise OSError(ctypes.get_errno(), "a memory file can't be created")
    return fd
