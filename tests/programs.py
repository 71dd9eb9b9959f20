"""Other people's programs: how tests install them once into the user's cache folder, and how they run them."""

import os
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from cluster.process import StartError, base_env
from cluster.programs import INSTALL_TIMEOUT, install_once

RUN_TIMEOUT = 120.0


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


def once(name: str, files: Sequence[Path], make: Callable[[Path, int], None], depends_on: str = "") -> Path:
    """Return the folder that `make` fills, once for each content of `files`. Raise StartError if that fails."""
    try:
        return install_once(name, b"".join(file.read_bytes() for file in files) + depends_on.encode(), make)
    except (OSError, subprocess.SubprocessError) as error:
        output = " ".join((getattr(error, "stdout", None) or b"").decode(errors="replace").split())[-1000:]
        raise StartError(f"The tests' programs ({name}) are not installed: {error} {output}") from error


def python_environment(requirements: Path, title: str) -> Path:
    """Return a virtual environment with the wheels of a lock file. Raise StartError if they can't be installed."""

    def make(folder: Path, lock: int) -> None:
        print(f"Installing {title} into {folder}, once", file=sys.stderr, flush=True)
        run_installer([sys.executable, "-m", "venv", "--without-pip", folder], lock)
        pip = [sys.executable, "-m", "pip", "--python", folder / "bin/python", "install", "--disable-pip-version-check"]
        run_installer([*pip, "--no-compile", "--only-binary=:all:", "--require-hashes", "-r", requirements], lock)

    return once(requirements.stem, [requirements], make, sys.base_prefix + sys.version)


def lock_environment(requirements: Path) -> None:
    """Write a lock file for the packages in the `.txt` file beside it. This needs uv."""
    options = ["--quiet", "--universal", "--python-version=3.11", "--generate-hashes", "--no-header", "--no-annotate"]
    command = ["uv", "pip", "compile", f"{requirements.stem}.txt", f"--output-file={requirements.name}", *options]
    subprocess.run(command, cwd=requirements.parent, check=True)


def run_installer(command: Sequence[str | Path], lock: int, **how: Any) -> None:
    """Run a step of an installation. It inherits the descriptor `lock`, and its output is kept for the error."""
    output: dict[str, Any] = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    subprocess.run(command, pass_fds=[lock], timeout=INSTALL_TIMEOUT, check=True, **output, **how)


def env_with(*folders: Path) -> dict[str, str]:
    """Return a minimal environment whose PATH begins with these folders."""
    path = os.pathsep.join([*map(str, folders), os.environ.get("PATH", os.defpath)])
    return base_env() | {"PATH": path, "NO_COLOR": "1"}
