"""A reader of the manual, who pastes a page's commands into a shell. Tests and `make screenshots` share it."""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from cluster.cluster import CHECKOUT, Cluster
from cluster.example import write_variables

BLOCK = re.compile(r"^```sh\n(.*?)^```$", re.DOTALL | re.MULTILINE)
BETWEEN = "--- next block ---"


def blocks_of(page: str) -> list[str]:
    return BLOCK.findall((CHECKOUT / "docs" / page).read_text())


class Shell:
    """A folder as `vertex cluster` prepares it, in which `vertex` and `vertex-client` are those of this checkout."""

    def __init__(self, folder: Path, cluster: Cluster, example: Mapping[str, str] | None = None) -> None:
        self._folder = folder
        (folder / ".cluster").symlink_to(cluster.write_description(example).parent)
        if example:
            write_variables(cluster, example)
        (folder / "bin").mkdir()
        for module in ("vertex", "vertex_client"):
            command = folder / "bin" / module.replace("_", "-")
            command.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -m {module} "$@"\n')
            command.chmod(0o700)

    def run(self, *blocks: str) -> list[str]:
        """Run the blocks in one new shell, and return what each prints. Fail if a command fails."""
        environment = {
            "PATH": f"{self._folder / 'bin'}:{os.environ['PATH']}",
            "PYTHONPATH": f"{CHECKOUT}:{CHECKOUT / 'client/src'}",
            "HOME": str(self._folder),
            "TMPDIR": str(self._folder),
            "COLUMNS": "160",
        }
        script = "exec 2>&1\n" + f"\necho '{BETWEEN}'\n".join(blocks)
        command = ["timeout", "120", "sh", "-ec", script]  # this also ends the shell's children
        ran = subprocess.run(command, cwd=self._folder, env=environment, capture_output=True, text=True, check=False)
        assert ran.returncode == 0, ran.stdout + ran.stderr
        return [part.strip() for part in ran.stdout.split(BETWEEN)]
