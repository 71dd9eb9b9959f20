"""The folder in which the development cluster keeps its data, ports and secrets between runs."""

import hmac
import secrets
import shutil
from pathlib import Path

import msgspec

from cluster.cluster import write_private
from cluster.process import StartError
from cluster.rundir import server_user

DEFAULT_PORT = 8100
NAMES = ("a", "b", "c", "d")
LISTENERS = ("relay", *NAMES, "postgres", "valkey")  # they use consecutive ports in this order
# When root starts the cluster, PostgreSQL runs as `nobody`, who may not be able to enter the checkout.
ROOT_DATABASES = Path("/var/lib/vertex-dev")
RESET = "`make dev ARGS=--reset` deletes the cluster's data, so that you can start again"


class Saved(msgspec.Struct):
    """The contents of `dev-cluster.json`. `is_set_up` is false until the first start has finished."""

    seed: bytes
    port: int
    is_set_up: bool = False
    example: dict[str, str] | None = None


class State:
    """A cluster's folder. The caller must hold its lock."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder.resolve()
        self._file = self.folder / "dev-cluster.json"
        if not self._file.exists() and self._contents():
            raise StartError(f"{folder} contains files, but no development cluster. Move them, or use another --dir.")

    def open(self, port: int | None) -> None:
        """Load the saved state. Start from scratch if there is none, or if the first start was interrupted."""
        if self._file.exists():
            try:
                self.saved = msgspec.json.decode(self._file.read_bytes(), type=Saved)
            except msgspec.DecodeError:
                raise StartError(f"{self._file} is damaged. {RESET}.") from None
            if self.saved.is_set_up:
                if port not in (None, self.saved.port):  # the vertices have stored the relay's address
                    raise StartError(f"This cluster was created with --port {self.saved.port}. {RESET}.")
                return
            self.delete()
        self.saved = Saved(secrets.token_bytes(32), port or DEFAULT_PORT)
        self._save()
        if server_user() is not None:
            outside = ROOT_DATABASES / secrets.token_hex(8)
            (self.folder / "postgres").symlink_to(outside)
        self.postgres_folder.mkdir(mode=0o711, parents=True)

    def finish_setup(self, example: dict[str, str] | None) -> None:
        """Record that the first start is complete. From now on, the data is kept."""
        self.saved.is_set_up, self.saved.example = True, example
        self._save()

    def delete(self) -> None:
        """Delete all data. The state file goes last, so that an interrupted deletion can be repeated."""
        if self.postgres_folder.parent == ROOT_DATABASES.resolve():
            shutil.rmtree(self.postgres_folder, ignore_errors=True)
        for path in sorted(self._contents(), key=lambda path: path == self._file):
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink()

    @property
    def postgres_folder(self) -> Path:
        return (self.folder / "postgres").resolve()

    def port(self, listener: str) -> int:
        """Return the port of one of `LISTENERS`."""
        return self.saved.port + LISTENERS.index(listener)

    def secret(self, label: str) -> str:
        """Return 32 bytes in hex that are the same in every run of this cluster."""
        return hmac.new(self.saved.seed, label.encode(), "sha256").hexdigest()

    def _contents(self) -> list[Path]:
        return [path for path in self.folder.iterdir() if path.name != "lock"]

    def _save(self) -> None:
        write_private(self._file, msgspec.json.encode(self.saved).decode())
