"""The hash of the installed code, which companies compare to find out whether they run the same release."""

from collections.abc import Iterable
from hashlib import sha256
from importlib.util import find_spec
from pathlib import Path

# The wheel's packages. `deploy` contains the lock of the dependencies.
PACKAGES = (
    *("audit", "cluster", "console", "deploy", "keys", "keystore", "mpc", "node", "peers", "relay", "reshare"),
    *("server", "transactions", "vertex", "vertex_client", "vertex_input", "wallets"),
)


def code_hash(packages: Iterable[str] = PACKAGES) -> str:
    """Return 32 hex digits, in groups, that cover the names and the present contents of these packages' files."""
    digest = sha256()
    for package in packages:
        spec = find_spec(package)
        assert spec is not None
        assert spec.origin is not None
        folder = Path(spec.origin).parent
        for file in sorted(folder.rglob("*")):
            if file.is_file() and file.parent.name != "__pycache__":
                digest.update(f"{file.relative_to(folder.parent)}\0".encode() + sha256(file.read_bytes()).digest())
    return digest.digest()[:16].hex(" ", 2)
