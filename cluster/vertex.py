"""One vertex of a cluster: its secrets, its directories and its three processes."""

import json
import secrets
import shutil
import socket
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from cluster.ports import reserve_port
from cluster.process import Child, base_env, manage, python, spawn
from cluster.relay import ready
from vertex.supervisor import CELERY_OPTIONS, overwriting_allocator

WEB, WORKER, LISTEN = PROCESSES = ("web", "worker", "listen")
OPERATORS = "operators"
STOP_TIMEOUT = 10.0
# `supervised` is `vertex worker`, and `plain` is Celery alone. `overwriting` adds the allocator of `vertex worker` to
# that, so benchmarks have production's cost in one process that is never replaced.
WorkerMode = Literal["plain", "overwriting", "supervised"]


def _secret() -> str:
    return secrets.token_hex(32)


@dataclass(slots=True)
class Vertex:
    """A vertex, with the addresses and secrets that clients, operators and tests need. `start` runs it."""

    name: str
    directory: Path = field(repr=False)
    database_url: str = field(repr=False)
    redis_url: str = field(repr=False)
    settings: Mapping[str, str] = field(repr=False)
    checkout: Path = field(repr=False)
    admin_token: str = field(default_factory=_secret, repr=False)
    admin_user: str = "operator"
    admin_password: str = field(default_factory=_secret, repr=False)
    approver_user: str = "approver"
    approver_password: str = field(default_factory=_secret, repr=False)
    master_key: str = field(default_factory=_secret, repr=False)
    secret_key: str = field(default_factory=_secret, repr=False)
    metrics_token: str = field(default_factory=_secret, repr=False)
    port: int = 0
    children: dict[str, Child] = field(default_factory=dict, repr=False)
    worker_mode: WorkerMode = "plain"

    def __post_init__(self) -> None:
        for directory in (self.directory, self.keystore, self.log_dir):
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)

    @property
    def keystore(self) -> Path:
        return self.directory / "keystore"

    @property
    def log_dir(self) -> Path:
        return self.directory / "logs"

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    @property
    def pids(self) -> dict[str, int]:
        """Process ids. Each process leads a group, so signals must go to the group."""
        return {name: self.children[name].pid for name in PROCESSES}

    @property
    def ready(self) -> bool:
        return ready(self.url)

    def start(self) -> None:
        """Start all processes. Returns before the vertex is ready."""
        self.restart(WEB)  # start the web server first, because the other processes need its port
        self.restart(WORKER)
        self.restart(LISTEN)

    def create_operators(self) -> None:
        """Begin to create an operator and an approver. `operators_made` is true once they exist."""
        operators = [
            {"username": self.admin_user, "password": self.admin_password, "groups": ["operator"]},
            {"username": self.approver_user, "password": self.approver_password, "groups": ["approver"]},
        ]
        command = manage(self.checkout, "ensure_operators", "--skip-checks")
        self._spawn(OPERATORS, command, stdin=json.dumps(operators).encode())

    def restart(self, process: str) -> None:
        """Kill one of `web`, `worker` and `listen` if it runs, and start it again."""
        self.kill(process)
        if process == WEB:
            self._start_web()
        elif process == WORKER:
            self.start_worker(WORKER)
        else:
            self._spawn(LISTEN, manage(self.checkout, "listen"))

    def start_worker(self, process: str) -> None:
        """Start a worker. With another name than `worker`, it is a further replica."""
        if self.worker_mode == "supervised":
            command = manage(self.checkout, "worker")
        else:
            command = python("-m", "celery", "-A", "vertex", "worker", *CELERY_OPTIONS)
        allocator = overwriting_allocator({}) if self.worker_mode == "overwriting" else {}
        options = ["-Q", "sign,protocol,life,webhooks", "-n", f"{self.name}@%h"]
        self._spawn(process, [*command, *options], env=self.worker_env | allocator)

    def _start_web(self) -> None:
        self.port = self.port or reserve_port()
        # Listen here and pass the socket on, so that calls wait for the process instead of being refused.
        with socket.socket() as listener:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            self._bind(listener)
            listener.listen(256)
            web = python("-m", "server", "web", "--fd", str(listener.fileno()), "--patience", "5")
            self._spawn(WEB, web, pass_fds=[listener.fileno()])

    def _bind(self, listener: socket.socket) -> None:
        """Bind to the vertex's port. After a restart, wait until the killed process has released it."""
        deadline = time.monotonic() + STOP_TIMEOUT
        while True:
            try:
                listener.bind(("127.0.0.1", self.port))
                return
            except OSError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.05)

    def command(self, process: str, argv: list[str | Path]) -> list[str | Path]:
        """Return the command line of a process. Fault tests override this to add a prefix."""
        return argv

    def _spawn(
        self,
        process: str,
        argv: list[str | Path],
        *,
        env: Mapping[str, str] | None = None,
        stdin: bytes | None = None,
        pass_fds: list[int] | None = None,
    ) -> None:
        self.children[process] = spawn(
            f"{self.name} {process}",
            self.command(process, argv),
            log=self.log_dir / f"{process}.log",
            env=self._env() | dict(env or {}),
            cwd=self.checkout,
            stdin=stdin,
            pass_fds=pass_fds or (),
        )

    def _env(self) -> dict[str, str]:
        return base_env() | {
            "DATABASE_URL": self.database_url,
            "REDIS_URL": self.redis_url,
            "VERTEX_NAME": self.name,
            "VERTEX_ADMIN_TOKEN": self.admin_token,
            "VERTEX_METRICS_TOKEN": self.metrics_token,
            "VERTEX_SECRET_KEY": self.secret_key,
            "VERTEX_PUBLIC_URL": self.url,
            **self.settings,
        }

    @property
    def worker_env(self) -> dict[str, str]:
        """Environment of processes that open the keystore: workers, and some of the operators' commands."""
        defaults = {"VERTEX_KEYSTORE_UNCOPIED": "1"}  # no cluster copies its keystores, and its keys have no value
        return defaults | self._env() | {"VERTEX_KEYSTORE": str(self.keystore), "VERTEX_MASTER_KEY": self.master_key}

    @property
    def dead(self) -> list[Child]:
        """Processes that ended unexpectedly."""
        return [
            child
            for name, child in self.children.items()
            if not child.running and not (name == OPERATORS and child.popen.returncode == 0)
        ]

    @property
    def operators_made(self) -> bool:
        return OPERATORS not in self.children or self.children[OPERATORS].popen.poll() == 0

    def kill(self, process: str) -> None:
        """Kill a process and its group. `restart` starts it again."""
        if process in self.children:
            self.children.pop(process).kill()

    def terminate(self) -> None:
        """Send SIGTERM to all processes. `stop` also waits until they have ended."""
        for child in self.children.values():
            child.terminate()

    def stop(self) -> None:
        self.terminate()
        deadline = time.monotonic() + STOP_TIMEOUT
        for child in self.children.values():
            child.wait(max(0.0, deadline - time.monotonic()))
        self.children.clear()

    def destroy(self) -> None:
        """Kill all processes and remove keystore and logs, as if the machine was lost."""
        for process in list(self.children):
            self.kill(process)
        shutil.rmtree(self.directory)

    def describe(self) -> dict[str, object]:
        """Return the vertex's part of `cluster.json`."""
        people = ("admin_token", "admin_user", "admin_password", "approver_user", "approver_password")
        described = {
            name: getattr(self, name)
            for name in ("name", "url", *people, "metrics_token", "database_url", "redis_url", "pids")
        }
        return described | {"keystore": str(self.keystore), "log_dir": str(self.log_dir)}
