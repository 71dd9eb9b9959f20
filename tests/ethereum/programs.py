"""`python -m tests.ethereum.programs [lock]`: installs the programs of these tests, or writes their locks again.

They are installed once into the user's cache folder. `locks/` has the hash of each package, and names no host.
"""

import asyncio
import json
import os
import shutil
import ssl
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from cluster.process import StartError, base_env
from cluster.programs import INSTALL_TIMEOUT, Programs, install_once, platform

LOCKS = Path(__file__).resolve().parent / "locks"
CONTRACTS = Path(__file__).resolve().parent / "contracts"
NPM_FILES = [LOCKS / name for name in ("package.json", "package-lock.json", ".npmrc")]
RUN_TIMEOUT = 120.0


class Node(Programs):
    """Node.js with npm. Debian 12's is too old for the packages. The lock is in this folder, which no wheel has."""

    @property
    def lock(self) -> Path:
        return LOCKS / f"node-{platform()}.json"


NODE = Node("node", "Node.js and npm", ("nodejs=22",), "Only the tests with Ethereum programs need them.")


@dataclass(frozen=True)
class Contract:
    """A compiled contract. `code` is the data of the transaction that deploys it, in hex with `0x`."""

    abi: list[dict[str, Any]]
    code: str


@dataclass(frozen=True)
class Installed:
    """The folders of Node's programs, of npm's packages, of web3.py's virtual environment and of the built contracts.

    web3.py has an environment of its own, because importing it raises the recursion limit of the whole process.
    """

    node: Path
    packages: Path
    web3: Path
    contracts: Path

    @property
    def env(self) -> dict[str, str]:
        """An environment whose PATH has `anvil`, `cast`, `forge`, `node`, and a `python` with web3.py."""
        return _env(self.web3 / "bin", self.packages / "bin", self.node)

    @property
    def token(self) -> Contract:
        """The contract `contracts/src/Token.sol`."""
        built = json.loads((self.contracts / "out/Token.sol/Token.json").read_text())
        return Contract(built["abi"], built["bytecode"]["object"])

    def safe(self, name: str) -> Contract:
        """Return one of Safe's contracts, such as `Safe` or `SafeProxyFactory`."""
        [path] = (self.packages / "node_modules/@safe-global/safe-contracts/build/artifacts").rglob(f"{name}.json")
        built = json.loads(path.read_text())
        return Contract(built["abi"], built["bytecode"])

    def project(self, folder: Path) -> "Project":
        """Fill a folder with the built contracts and a link to npm's packages, so that all programs can run there."""
        shutil.copytree(self.contracts, folder, symlinks=True, dirs_exist_ok=True)
        return Project(folder, self.env | {"HOME": str(folder)})


@dataclass(frozen=True)
class Project:
    """A folder in which the programs run."""

    folder: Path
    env: Mapping[str, str]

    def attempt(self, *command: object, **variables: object) -> subprocess.CompletedProcess[str]:
        """Run a command that may fail. `variables` are added to its environment."""
        env = {**self.env, **{name: str(value) for name, value in variables.items()}}
        return subprocess.run(
            [str(word) for word in command],
            cwd=self.folder,
            env=env,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=RUN_TIMEOUT,
            check=False,
        )

    def run(self, *command: object, **variables: object) -> str:
        """Run a command that must succeed, and return its output."""
        done = self.attempt(*command, **variables)
        assert done.returncode == 0, f"{done.stdout}\n{done.stderr}"
        return done.stdout.strip()


@cache
def install() -> Installed:
    """Return the programs, after installing them if necessary. Raise StartError if that fails."""
    with ThreadPoolExecutor(1) as beside:
        web3 = beside.submit(_once, "web3", [LOCKS / "web3.lock"], _install_web3, sys.base_prefix + sys.version)
        node = NODE.folder()
        packages = _once("npm", NPM_FILES, _install_packages)
        sources = sorted(path for path in CONTRACTS.rglob("*") if path.is_file())
        contracts = _once("contracts", sources, _build_contracts, packages.name)
        return Installed(node, packages, web3.result(), contracts)


def _once(name: str, files: Sequence[Path], make: Callable[[Path, int], None], depends_on: str = "") -> Path:
    try:
        return install_once(name, b"".join(file.read_bytes() for file in files) + depends_on.encode(), make)
    except (OSError, subprocess.SubprocessError) as error:
        output = " ".join((getattr(error, "stdout", None) or b"").decode(errors="replace").split())[-1000:]
        raise StartError(f"The Ethereum programs ({name}) are not installed: {error} {output}") from error


def _install_web3(folder: Path, lock: int) -> None:
    print(f"Installing web3.py into {folder}, once", file=sys.stderr, flush=True)
    _run([sys.executable, "-m", "venv", "--without-pip", folder], lock)
    pip = [sys.executable, "-m", "pip", "--python", folder / "bin/python", "install", "--disable-pip-version-check"]
    _run([*pip, "--no-compile", "--only-binary=:all:", "--require-hashes", "-r", LOCKS / "web3.lock"], lock)


def _install_packages(folder: Path, lock: int) -> None:
    print(f"Installing Foundry, solc, ethers and viem from npm into {folder}, once", file=sys.stderr, flush=True)
    (folder / "bin").mkdir(parents=True)
    for file in NPM_FILES:
        shutil.copy(file, folder)
    _run(["npm", "ci", "--ignore-scripts"], lock, cwd=folder, env=_env_of_npm())
    for name in ("anvil", "cast", "forge"):
        # The binaries are optional packages, so npm succeeds without them.
        binaries = list(folder.glob(f"node_modules/@foundry-rs/{name}-*/bin/{name}"))
        if not binaries:
            raise FileNotFoundError(f"npm has installed no {name} for {platform()}.")
        binaries[0].chmod(0o755)
        (folder / "bin" / name).symlink_to(binaries[0])


def _build_contracts(folder: Path, lock: int) -> None:
    print(f"Compiling the test token into {folder}, once", file=sys.stderr, flush=True)
    packages = _once("npm", NPM_FILES, _install_packages)
    shutil.copytree(CONTRACTS, folder)
    (folder / "node_modules").symlink_to(packages / "node_modules")
    _run(["forge", "build"], lock, cwd=folder, env=_env(packages / "bin", NODE.folder()) | {"HOME": str(folder)})


def _run(command: Sequence[str | Path], lock: int, **how: Any) -> None:
    output: dict[str, Any] = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    subprocess.run(command, pass_fds=[lock], timeout=INSTALL_TIMEOUT, check=True, **output, **how)


def _env(*folders: Path) -> dict[str, str]:
    path = os.pathsep.join([*map(str, folders), os.environ.get("PATH", os.defpath)])
    return base_env() | {"PATH": path, "NO_COLOR": "1"}


def _env_of_npm() -> dict[str, str]:
    """Return the user's environment, which may name a registry or a proxy, with the locked Node first in PATH."""
    # Node trusts only its own list of authorities, but a company's proxy has one of the system's.
    trusted = {"NODE_EXTRA_CA_CERTS": system} if (system := ssl.get_default_verify_paths().cafile) else {}
    return trusted | dict(os.environ) | {"PATH": _env(NODE.folder())["PATH"]}


def write_locks() -> None:
    """Lock the newest Node 22, and the packages that `package.json` and `web3.txt` name."""
    from cluster import conda  # py-rattler starts threads, so no test imports it

    asyncio.run(conda.lock(NODE))
    subprocess.run(["npm", "install", "--package-lock-only"], cwd=LOCKS, env=_env_of_npm(), check=True)
    options = ["--quiet", "--universal", "--python-version=3.11", "--generate-hashes", "--no-header", "--no-annotate"]
    subprocess.run(["uv", "pip", "compile", "web3.txt", "--output-file=web3.lock", *options], cwd=LOCKS, check=True)


if __name__ == "__main__":
    if sys.argv[1:] == ["lock"]:
        write_locks()
    else:
        print(f"export PATH={install().env['PATH']}")
