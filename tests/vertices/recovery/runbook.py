"""A reader of docs/run/recovery.md, who types its commands and compares their outputs."""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path

from cluster.cluster import CHECKOUT
from tests.vertices.recovery.companies import Companies

BLOCK = re.compile(r"^```console\n(.*?)^```$", re.DOTALL | re.MULTILINE)
STEP = re.compile(r"^(\w+)\$ (.*)\n((?:(?!\w+\$ ).*\n)*)", re.MULTILINE)
WAITING = re.compile(r"vertex-client (keygen|move|reshare|refresh|watch|kits make) ")  # these wait for operators
NEW_KEY = re.compile("vertex (kit new|backup_open --new)")
PROGRAMS = {"vertex": "vertex.command", "vertex-client": "vertex_client.cli"}
# The values that a reader copies from an output into later commands.
COPIED = {"CARD": r"(vertex-card:\S+)", "DIGITS": r"\ndigits (.*)", "BOX_KEY": r"--vertex ([0-9a-f]{64})"}
COPIED |= {"MACHINE": r"Public key: +(.*)", "FINGERPRINT": r"Fingerprint: (.*)"}
COPIED |= {"DECISION": r"([0-9a-f-]{36}) +backups_destroyed"}


def section(title: str, page: str = "recovery") -> str:
    """Return the text between a heading and the next one."""
    return (CHECKOUT / f"docs/run/{page}.md").read_text().split(f"# {title}\n")[1].partition("\n#")[0]


class Reader:
    """The people of all companies. Their files are in one folder."""

    cluster: Companies

    def __init__(self, folder: Path) -> None:
        self.folder, self.variables = folder, dict[str, str]()
        self.status = 0  # of the last command
        self._steps: list[tuple[str, str, str]] = []
        for name, module in PROGRAMS.items():
            code = f"import sys; from {module} import main; sys.argv[0] = '{name}'; sys.exit(main())"
            (folder / name).write_text(f'#!/bin/sh\nexec {shlex.join([sys.executable, "-c", code])} "$@"\n')
            (folder / name).chmod(0o700)

    @contextmanager
    def part(self, title: str, page: str = "recovery") -> Iterator[None]:
        """Follow a part of the page, perhaps while a command of another one waits. The block must type all commands."""
        outer = self._steps
        self._steps = [step for block in BLOCK.findall(section(title, page)) for step in STEP.findall(block)]
        yield
        assert self._steps == []
        self._steps = outer

    def type(self, count: int = 1, *, fails: bool = False, meanwhile: Callable[[], None] | None = None) -> str:
        """Run the next commands, and compare their outputs with the page, where … is any text. Return the last one."""
        for _ in range(count):
            at, command, shown = self._steps.pop(0)
            output = self.run(at, command, fails=fails, meanwhile=meanwhile)
            pattern = ".*".join(re.escape(" ".join(each.split())) for each in shown.split("…"))
            assert re.fullmatch(pattern, " ".join(output.split())), f"{command}\n{output}"
        return output

    def run(self, at: str, command: str, *, fails: bool = False, meanwhile: Callable[[], None] | None = None) -> str:
        """Run a command at a vertex, at `all`, or else without any setting.

        Operators approve all decisions that it leaves or waits for, unless `meanwhile` does their work.
        """
        approves = len(at) == 1 and meanwhile is None
        command = NEW_KEY.sub(r"\g<0> --no-passphrase", command)  # a real reader has a terminal
        options = {"cwd": self.folder, "env": self._environment(at), "stdin": subprocess.DEVNULL, "text": True}
        with subprocess.Popen(["sh", "-c", f"exec 2>&1 {command}"], stdout=subprocess.PIPE, **options) as process:
            with ThreadPoolExecutor(1) as pool:
                running = pool.submit(process.communicate, timeout=600)
                try:
                    if meanwhile is not None:
                        meanwhile()
                    while wait([running], timeout=1).not_done:
                        if approves and WAITING.match(command):
                            self.cluster.approve_all()
                finally:
                    process.kill()
                    print(f"{at}$ {command}\n{running.result()[0]}")
            output, self.status = running.result()[0], process.wait()
        assert bool(self.status) == fails, f"{command}\n{output}"
        if approves:
            self.cluster.approve_all()
        self.variables |= {name: found[1] for name, form in COPIED.items() if (found := re.search(form, output))}
        return output

    def _environment(self, at: str) -> dict[str, str]:
        env = {"PATH": f"{self.folder}:{os.defpath}", "HOME": str(self.folder), "PYTHONUTF8": "1", "COLUMNS": "200"}
        env |= {"PYTHONPATH": str(CHECKOUT), "PYTHONUNBUFFERED": "1", **self.variables}
        if len(at) == 1:
            people = self.cluster.people(at)
            access = {"URL": people.vertex.url, "TOKEN": people.api_key, "ADMIN_TOKEN": people.token}
            env |= {f"VERTEX_CLIENT_{name}": value for name, value in access.items()}
        elif at == "all":
            env |= {f"TOKEN_{each.name}": self.cluster.people(each.name).api_key for each in self.cluster.vertices}
            entry, config = '[vertices.{0.name}]\nurl = "{0.url}"\ntoken_env = "TOKEN_{0.name}"\n', "client.toml"
            (self.folder / config).write_text("".join(map(entry.format, self.cluster.vertices)))
            env["VERTEX_CLIENT_CONFIG"] = config
        return env

    def new_key(self) -> str:
        """Let a ask for the page's `$KEY`, with default terms. So that the key has a history, c joins later."""
        made = self.run("a", "vertex-client keygen -t 2 a b")
        [key] = re.findall(r"^public_key (\w+)", made, re.MULTILINE)
        self.run("a", f"vertex-client reshare {key} --to a b c -t 2")
        parties = self.cluster.people("a").call(f"GET /keys/{key}")["party_names"]
        self.variables |= {"KEY": key, "LOST": next(party for party, name in parties.items() if name == "c")}
        return key

    def sign(self, at: str, signer: str, *, fails: bool = False) -> str:
        return self.run(at, f"vertex-client sign $KEY --message hello --signer {signer}", fails=fails)
