"""A reader of the manual, who pastes a page's commands into a shell. Tests and `make screenshots` share it."""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

from cluster.cluster import CHECKOUT, Cluster
from cluster.example import write_variables
from cluster.peers import call, listed, wait_until
from tests.tools.dev.state import DEFAULT_PORT, LISTENERS

BLOCK = re.compile(r"^```sh\n(.*?)^```$", re.DOTALL | re.MULTILINE)
BETWEEN = "--- next block ---"


def blocks_of(page: str) -> list[str]:
    return BLOCK.findall((CHECKOUT / "docs" / page).read_text())


def with_ports_of(cluster: Cluster, block: str) -> str:
    """Replace the URLs of `make dev` with those of this cluster's vertices."""
    urls = {f"http://127.0.0.1:{DEFAULT_PORT + LISTENERS.index(each.name)}": each.url for each in cluster.vertices}
    return re.sub(r"http://[\d.:]+", lambda found: urls[found[0]], block)


class Shell:
    """A folder as `vertex cluster` or `make dev` prepares it, with this checkout's `vertex` and `vertex-client`."""

    def __init__(self, folder: Path, cluster: Cluster, example: Mapping[str, str] | None = None) -> None:
        self._folder = folder
        (folder / ".cluster").symlink_to(cluster.write_description(example).parent)
        (folder / ".dev").symlink_to(".cluster")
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
            "PYTHONPATH": str(CHECKOUT),
            "HOME": str(self._folder),
            "TMPDIR": str(self._folder),
            "COLUMNS": "160",
        }
        script = "exec 2>&1\n" + f"\necho '{BETWEEN}'\n".join(blocks)
        command = ["timeout", "120", "sh", "-ec", script]  # this also ends the shell's children
        ran = subprocess.run(command, cwd=self._folder, env=environment, capture_output=True, text=True, check=False)
        assert ran.returncode == 0, ran.stdout + ran.stderr
        return [part.strip() for part in ran.stdout.split(BETWEEN)]


def follow_reshare_guide(shell: Shell, cluster: Cluster, confirm: Callable[[str], None]) -> list[str]:
    """Run the blocks of docs/start/reshare.md, and return their output. `confirm` gets the reshare's `rid`."""
    api, generate, approve, reshare, sign = (with_ports_of(cluster, block) for block in blocks_of("start/reshare.md"))
    *outputs, variables = shell.run(f"set -a\n{api}\n{generate}", approve, reshare, "export -p")
    *_, newest = listed(cluster.vertex("a"), "/reshares")
    confirm(newest["rid"])

    def is_finished() -> bool:
        views = [call(cluster.vertex(name), f"GET /reshares/{newest['rid']}") for name in "ad"]
        return all(view["state"] == "clean" for view in views) and len(views[0]["party_names"]) == 4

    wait_until(is_finished, "the end of the reshare", every=0.2)
    return [*outputs, *shell.run(f"{api}\n{variables}\n{sign}")]
