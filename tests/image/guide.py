"""The commands of docs/run/install.md, and the shell in which one company runs them."""

import os
import shlex
from pathlib import Path
from typing import NamedTuple

from tests.image.engine import CHECKOUT, as_docker, run
from tests.tutorial import blocks_of


class Guide(NamedTuple):
    """The page's blocks of commands, in their order."""

    build: str
    start_relay: str
    start_vertex: str
    create_user: str
    save_card: str
    create_key: str
    reshare: str
    look_up_id: str
    create_id: str
    describe_quorum: str
    stay: str
    join: str
    find_reshare: str
    propose_deletion: str
    verify: str
    sign: str
    add_relay: str


def documented() -> Guide:
    return Guide(*blocks_of("run/install.md"))


def adapted(block: str, replacements: dict[str, str]) -> str:
    """Replace the example's values. Fail if the block lacks one."""
    for written, here in replacements.items():
        assert written in block
        block = block.replace(written, here)
    return block


class Shell:
    """One company's shell, in which `python` fails. It keeps its directory, variables and functions between calls."""

    def __init__(self, directory: Path, name: str) -> None:
        self._state = directory / f"{name}.shell"
        stubs = directory / "without-python"
        stubs.mkdir(exist_ok=True)
        for program in ("python", "python3"):
            (stubs / program).write_text("#!/bin/sh\nexit 127\n")
            (stubs / program).chmod(0o755)
        path = as_docker(directory).get("PATH", os.environ["PATH"])
        # Programs must find the certificates through the guide's commands alone.
        self._state.write_text(f"unset SSL_CERT_FILE; PATH={shlex.quote(f'{stubs}:{path}')}\n")
        build = adapted(documented().build, {"make image\n": ""})  # the `image` fixture has run it
        self.run(f"cd {shlex.quote(str(CHECKOUT))}\n{build}cd {shlex.quote(str(directory))}")

    def run(self, commands: str, **variables: str) -> str:
        """Set the variables, run the commands, and return their output. Raise EngineError if one fails."""
        state = shlex.quote(str(self._state))
        assignments = [f"{name}={shlex.quote(value)}" for name, value in variables.items()]
        save = f'{{ echo unset SSL_CERT_FILE; export -p; declare -f; printf "cd %q\\n" "$PWD"; }} > {state}'
        script = "\n".join(["set -aeuo pipefail", f". {state}", *assignments, commands, save])
        return run("bash", "-c", script).strip()
