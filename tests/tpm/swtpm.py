"""A simulated TPM on a private Unix socket, and helpers for keystores and vertices that use it."""

import shutil
import subprocess
import tempfile
from pathlib import Path

from cluster.peers import wait_until
from cluster.process import base_env, manage, spawn
from keystore.files import FileKeystore
from keystore.root_rotation import rotating
from keystore.sealing import MasterKeys

STATE_FILE = "tpm2-00.permall"


class Swtpm:
    def __init__(self):
        self._folder = Path(tempfile.mkdtemp(prefix="swtpm-"))  # a socket's path must be short
        self._socket = self._folder / "socket"
        self.address = f"swtpm:path={self._socket}"
        self.start()

    def start(self):
        command = ["swtpm", "socket", "--tpm2", "--tpmstate", f"dir={self._folder}"]
        command += ["--server", f"type=unixio,path={self._socket}", "--ctrl", f"type=unixio,path={self._socket}.ctrl"]
        command += ["--flags", "not-need-init,startup-clear"]
        self._child = spawn("swtpm", command, log=self._folder / "log", env=base_env())
        wait_until(lambda: self.tool("getcap", "handles-nv-index", check=False).returncode == 0, "swtpm")

    def tool(self, name, *arguments, check=True):
        return subprocess.run([f"tpm2_{name}", f"--tcti={self.address}", *arguments], capture_output=True, check=check)

    def stop(self):
        """Cut the TPM's power. It keeps its indices."""
        self._child.kill()

    def saved(self):
        """Return the contents of the TPM's state file."""
        return (self._folder / STATE_FILE).read_bytes()

    def lose_writes(self, saved):
        """Cut the host's power, before it has flushed what the TPM wrote since `saved`."""
        self.stop()
        (self._folder / STATE_FILE).write_bytes(saved)
        self.start()

    def close(self):
        self.stop()
        shutil.rmtree(self._folder)


def rotate(store, *, use_tpm=True):
    """Finish the unfinished rotation, or else perform a new one."""
    with rotating(store) as rotation:
        if not rotation.state.previous and (use_tpm or rotation.state.is_on):
            if use_tpm:
                rotation.plan()
            rotation.begin({}, use_tpm=use_tpm)
        if rotation.state.previous:
            rotation.complete()
        rotation.end()


def open_keystore(env):
    """Open the keystore that these variables of a worker describe."""
    masters = MasterKeys(bytes.fromhex(env["VERTEX_MASTER_KEY"]))
    return FileKeystore(Path(env["VERTEX_KEYSTORE"]), masters, env["VERTEX_TPM"])


def switch(vertex, mode):
    """Run `vertex keystore_tpm` at a real vertex, and type the confirmation."""
    command = manage(vertex.checkout, "keystore_tpm", mode)
    done = subprocess.run(
        command, input=vertex.name, env=vertex.worker_env, cwd=vertex.checkout, capture_output=True, text=True
    )
    assert f"the TPM is {mode}" in done.stdout, done.stderr
