"""Functions that build the package without a network, and run the command of an unpacked wheel."""

import os
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
# What the script that pip writes for an entry point does.
SCRIPT = """
import sys
from importlib.metadata import distribution
del sys.argv[0]
sys.exit(distribution("vertex-mpc").entry_points[sys.argv[0]].load()())
"""


def build(source: Path, target: str, into: Path) -> Path:
    """Build the `wheel` or the `sdist` of a folder, and return its path."""
    command = [sys.executable, "-m", "hatchling", "build", "--target", target, "--directory", into]
    subprocess.run(command, cwd=source, check=True, capture_output=True)
    [built] = into.glob("*.whl" if target == "wheel" else "*.tar.gz")
    return built


def files_below(folder: Path) -> set[str]:
    return {str(path.relative_to(folder)) for path in folder.rglob("*") if path.is_file()}


@dataclass(frozen=True, slots=True)
class Installed:
    """A wheel that is unpacked in `packages`, and the folder in which its commands run."""

    packages: Path
    folder: Path

    def python(self, *arguments: str, env: Mapping[str, str] | None = None) -> subprocess.CompletedProcess[str]:
        """Run Python with the unpacked wheel, without the checkout and without the settings of the tests."""
        clean = {"PATH": os.environ["PATH"], "PYTHONPATH": str(self.packages)}
        return subprocess.run(
            [sys.executable, *arguments],
            cwd=self.folder,
            env=clean | dict(env or {}),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )

    def run(
        self, line: str, env: Mapping[str, str] | None = None, before: str = ""
    ) -> subprocess.CompletedProcess[str]:
        """Run a command of the wheel, such as `vertex help`, after the Python statements in `before`."""
        return self.python("-c", before + SCRIPT, *line.split(), env=env)

    def ok(self, line: str, env: Mapping[str, str] | None = None) -> str:
        """Run a command that must succeed without a warning, and return its output."""
        done = self.run(line, env)
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout
