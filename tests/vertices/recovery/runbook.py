"""A reader of docs/recovery.md, who types its commands and does what its text leaves to operators."""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path

import redis

from cluster.caller import Refused
from cluster.cluster import CHECKOUT, Cluster
from cluster.peers import call, listed, make_key, new_user, wait_for_letterboxes, wait_for_names
from cluster.vertex import Vertex

BLOCK = re.compile(r"^```console\n(.*?)^```$", re.DOTALL | re.MULTILINE)
STEP = re.compile(r"^(\w+)\$ (.*)\n((?:(?!\w+\$ ).*\n)*)", re.MULTILINE)
PROGRAMS = {"vertex": "vertex.command", "vertex-client": "vertex_client.cli"}
# The values that a reader copies from an output into later commands.
COPIED = {"CARD": r"(vertex-card:\S+)", "DIGITS": r"\ndigits (.*)", "BOX_KEY": r"--vertex ([0-9a-f]{64})"}
COPIED |= {"MACHINE": r"Public key: +(.*)", "FINGERPRINT": r"Fingerprint: (.*)"}


def section(title: str) -> str:
    """Return the text between a heading and the next one."""
    return (CHECKOUT / "docs/recovery.md").read_text().split(f"# {title}\n")[1].partition("\n#")[0]


class Reader:
    """The people of all companies. Their files are in one folder."""

    cluster: Cluster

    def __init__(self, folder: Path) -> None:
        self.folder, self.variables = folder, dict[str, str]()
        self._tokens: dict[str, str] = {}
        self._steps: list[tuple[str, str, str]] = []
        for name, module in PROGRAMS.items():
            code = f"import sys; from {module} import main; sys.argv[0] = '{name}'; sys.exit(main())"
            (folder / name).write_text(f'#!/bin/sh\nexec {shlex.join([sys.executable, "-c", code])} "$@"\n')
            (folder / name).chmod(0o700)

    @contextmanager
    def part(self, title: str) -> Iterator[None]:
        """Follow a part of the page. The block must type all its commands."""
        self._steps = [step for block in BLOCK.findall(section(title)) for step in STEP.findall(block)]
        yield
        assert self._steps == []

    def type(self, count: int = 1, *, fails: bool = False) -> str:
        """Run the next commands, and compare their outputs with the page, where … is any text. Return the last one."""
        for _ in range(count):
            at, command, shown = self._steps.pop(0)
            output = self.run(at, command, fails=fails)
            pattern = ".*".join(re.escape(" ".join(each.split())) for each in shown.split("…"))
            assert re.fullmatch(pattern, " ".join(output.split())), f"{command}\n{output}"
        return output

    def run(self, at: str, command: str, *, fails: bool = False) -> str:
        """Run a command at a vertex, at `all`, or else without any setting. Operators approve requests meanwhile."""
        env = {"PATH": f"{self.folder}:{os.defpath}", "HOME": str(self.folder), "PYTHONUTF8": "1"}
        env |= {"PYTHONPATH": f"{CHECKOUT}:{CHECKOUT}/client/src", **self.variables}
        if is_online := len(at) == 1:
            vertex = self.cluster.vertex(at)
            access = {"URL": vertex.url, "TOKEN": self.token(at), "ADMIN_TOKEN": vertex.admin_token}
            env |= {f"VERTEX_CLIENT_{name}": value for name, value in access.items()}
        elif at == "all":
            env |= {f"TOKEN_{each.name}": self.token(each.name) for each in self.cluster.vertices}
            entry, config = '[vertices.{0.name}]\nurl = "{0.url}"\ntoken_env = "TOKEN_{0.name}"\n', "client.toml"
            (self.folder / config).write_text("".join(map(entry.format, self.cluster.vertices)))
            env["VERTEX_CLIENT_CONFIG"] = config
        with ThreadPoolExecutor(1) as pool:
            options = {"cwd": self.folder, "env": env, "input": "", "text": True, "stdout": subprocess.PIPE}
            running = pool.submit(subprocess.run, ["sh", "-c", f"exec 2>&1 {command}"], timeout=180, **options)
            while wait([running], timeout=1).not_done:
                if is_online:
                    self.approve()
        output = running.result().stdout
        print(f"{at}$ {command}\n{output}")
        assert bool(running.result().returncode) == fails, f"{command}\n{output}"
        self.variables |= {name: found[1] for name, form in COPIED.items() if (found := re.search(form, output))}
        return output

    def approve(self) -> None:
        """Approve the open decisions of all vertices with default terms."""
        for vertex in self.cluster.vertices:
            for each in listed(vertex, "/decisions"):
                if each["state"] == "proposed":
                    body = {"reason": "recovery", "exports_destroyed": each["kind"] == "backups_destroyed"}
                    try:
                        call(vertex, f"POST /decisions/{each['decision_id']}/approve", body)
                    except Refused as refused:  # its facts may just have changed
                        print(vertex.name, refused)

    def token(self, name: str) -> str:
        """Return the API key of a vertex's user, whom the first call creates."""
        vertex = self.cluster.vertex(name)
        if vertex.admin_token not in self._tokens:
            self._tokens[vertex.admin_token] = new_user(vertex, "treasury")
        return self._tokens[vertex.admin_token]

    def new_key(self) -> str:
        """Make the page's `$KEY`."""
        shares = make_key([*map(self.cluster.vertex, "abc")], api_keys=[*map(self.token, "abc")])
        self.variables["KEY"] = shares[0].public_key
        for share in shares:
            self.attach_policy(share.vertex.name)
        for share in shares:
            wait_for_names(share)
        return shares[0].public_key

    def attach_policy(self, at: str, allows: tuple[str, ...] = ("backup",)) -> None:
        """Let a vertex sign messages that begin with "hello", also for a and b."""
        vertex, name, route = self.cluster.vertex(at), os.urandom(4).hex(), "POST /admin/policies"
        rule = {"name": name, "kind": "message_prefix", "parameters": {"prefixes": [b"hello".hex()]}}
        rules = [call(vertex, f"{route}/add-built-in-rule", rule)["rule_id"]]
        policy = {"name": name, "rules": rules, "allows": allows, "callers": sorted({"a", "b"} - {at})}
        policy_id = call(vertex, f"{route}/create-policy", policy)["policy_id"]
        call(vertex, f"{route}/attach-policy-to-key", {"key_id": self.variables["KEY"], "policy_id": policy_id})

    def accept_cards(self, *pairs: str) -> None:
        """Let the first vertex of each pair accept the card of the second."""
        for at, name in pairs:
            vertex, card = self.cluster.vertex(at), call(self.cluster.vertex(name), "GET /card")["card"]
            known = any(each["name"] == name for each in call(vertex, "GET /peers")["results"])
            call(vertex, "POST /peers", {"name": name, "card": card, "replace": known})
        wait_for_letterboxes(self.cluster, self.cluster.vertices)

    def set_up_again(self, *lost: Vertex) -> None:
        """Start empty vertices with the names and settings of destroyed ones."""
        for old in lost:
            database = self.cluster.databases.create(old.name)
            new = Vertex(old.name, old.directory, database, old.redis_url, old.settings, old.checkout)
            self.cluster.vertices.append(new)
            new.start()
        self.cluster.wait_ready()

    def restore_database(self, name: str, copy: str) -> None:
        """Put a database back without containers. `tests/drill` restores one with Compose."""
        vertex = self.cluster.vertex(name)
        vertex.stop()
        self.cluster.databases.put_back(name, copy)
        with redis.Redis.from_url(vertex.redis_url) as client:
            client.flushdb()
        vertex.start()
        self.cluster.wait_ready()
