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
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from cluster.programs import Programs, platform
from tests.programs import Project, env_with, lock_environment, once, python_environment, run_installer

LOCKS = Path(__file__).resolve().parent / "locks"
CONTRACTS = Path(__file__).resolve().parent / "contracts"
NPM_FILES = [LOCKS / name for name in ("package.json", "package-lock.json", ".npmrc")]


class Node(Programs):
    """Node.js with npm. Debian 12's is too old for the packages. The lock is in this folder, which no wheel has."""

    @property
    def lock(self) -> Path:
        return LOCKS / f"node-{platform()}.json"


NODE = Node("node", "Node.js and npm", ("nodejs=22",), "Only the tests with Ethereum programs or a browser need them.")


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
        return env_with(self.web3 / "bin", self.packages / "bin", self.node)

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


@cache
def install() -> Installed:
    """Return the programs, after installing them if necessary. Raise StartError if that fails."""
    with ThreadPoolExecutor(1) as beside:
        web3 = beside.submit(python_environment, LOCKS / "web3.lock", "web3.py")
        node = NODE.folder()
        packages = once("npm", NPM_FILES, _install_packages)
        sources = sorted(path for path in CONTRACTS.rglob("*") if path.is_file())
        contracts = once("contracts", sources, _build_contracts, packages.name)
        return Installed(node, packages, web3.result(), contracts)


def npm_install(files: list[Path], folder: Path, lock: int) -> None:
    """Install the packages that these files lock into a folder. npm checks their hashes, and runs no script."""
    folder.mkdir(parents=True, exist_ok=True)
    for file in files:
        shutil.copy(file, folder)
    run_installer(["npm", "ci", "--ignore-scripts"], lock, cwd=folder, env=env_of_npm())


def _install_packages(folder: Path, lock: int) -> None:
    print(f"Installing Foundry, solc, ethers and viem from npm into {folder}, once", file=sys.stderr, flush=True)
    (folder / "bin").mkdir(parents=True)
    npm_install(NPM_FILES, folder, lock)
    for name in ("anvil", "cast", "forge"):
        # The binaries are optional packages, so npm succeeds without them.
        binaries = list(folder.glob(f"node_modules/@foundry-rs/{name}-*/bin/{name}"))
        if not binaries:
            raise FileNotFoundError(f"npm has installed no {name} for {platform()}.")
        binaries[0].chmod(0o755)
        (folder / "bin" / name).symlink_to(binaries[0])


def _build_contracts(folder: Path, lock: int) -> None:
    print(f"Compiling the test token into {folder}, once", file=sys.stderr, flush=True)
    packages = once("npm", NPM_FILES, _install_packages)
    shutil.copytree(CONTRACTS, folder)
    (folder / "node_modules").symlink_to(packages / "node_modules")
    env = env_with(packages / "bin", NODE.folder()) | {"HOME": str(folder)}
    run_installer(["forge", "build"], lock, cwd=folder, env=env)


def env_of_npm() -> dict[str, str]:
    """Return the user's environment, which may name a registry or a proxy, with the locked Node first in PATH."""
    # Node trusts only its own list of authorities, but a company's proxy has one of the system's.
    trusted = {"NODE_EXTRA_CA_CERTS": system} if (system := ssl.get_default_verify_paths().cafile) else {}
    return trusted | dict(os.environ) | {"PATH": env_with(NODE.folder())["PATH"]}


def write_locks() -> None:
    """Lock the newest Node 22, and the packages that `package.json` and `web3.txt` name."""
    from cluster import conda  # py-rattler starts threads, so no test imports it

    asyncio.run(conda.lock(NODE))
    subprocess.run(["npm", "install", "--package-lock-only"], cwd=LOCKS, env=env_of_npm(), check=True)
    lock_environment(LOCKS / "web3.lock")


if __name__ == "__main__":
    if sys.argv[1:] == ["lock"]:
        write_locks()
    else:
        print(f"export PATH={install().env['PATH']}")
