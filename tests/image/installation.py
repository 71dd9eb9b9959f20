"""An installation: a directory that `manage.py init` has made, and the containers that compose starts from it."""

import re
import ssl
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import httpx

from deploy.directory import url_of
from tests.image.engine import EngineError, call, compose, engine
from tests.logs.collector import LOGS


def until_holds(holds: Callable[[], bool], seconds: float = 60) -> None:
    """Wait until the condition holds. Fail after the time limit."""
    deadline = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.5)


@dataclass(frozen=True, slots=True)
class Installation:
    """The installation of a vertex or a relay."""

    directory: Path

    def __post_init__(self) -> None:
        LOGS.readers[self.directory] = self._collect_logs

    @property
    def name(self) -> str:
        return self.directory.name

    @property
    def url(self) -> str:
        return url_of(self.directory)

    @property
    def passwords(self) -> dict[str, str]:
        """The names and passwords of the first operators, as `manage.py init` has printed them."""
        printed = self.directory.with_suffix(".txt").read_text()
        return dict(re.findall(r"^  (\S+)  (\S+)$", printed, re.MULTILINE))

    @property
    def project(self) -> str:
        [project] = re.findall("COMPOSE_PROJECT_NAME='(.*)'", (self.directory / ".env").read_text()) or [self.name]
        return str(project)

    @property
    def external_volumes(self) -> list[str]:
        return [f"{self.project}_keystore", f"{self.project}_postgres"]

    def secret(self, name: str) -> str:
        return (self.directory / "secrets" / name).read_text().strip()

    def compose(self, *arguments: str) -> str:
        if arguments[0] in ("up", "down", "rm"):  # these can remove containers, and so their logs
            self._collect_logs()
        return compose(self.directory, *arguments)

    def containers(self, service: str = "", *, stopped_too: bool = False) -> list[str]:
        """Return the ids of the containers of this service. Without a service, return those of all services."""
        labels = {"project": self.project} | ({"service": service} if service else {})
        filters = [f"--filter=label=com.docker.compose.{name}={value}" for name, value in labels.items()]
        return call("ps", "--quiet", "--no-trunc", *filters, *(["--all"] if stopped_too else [])).split()

    def manage(self, service: str, *arguments: str) -> str:
        """Run a command of manage.py in a container of this service."""
        return call("exec", self.containers(service)[0], "manage.py", *arguments)

    def is_well(self, service: str) -> bool:
        """Return whether `manage.py doctor` finds nothing wrong. Print what it finds."""
        try:
            return "nothing is wrong" in self.manage(service, "doctor")
        except EngineError as error:
            print(error)
            return False

    def wait_ready(self, seconds: float = 300, trust: Path | None = None) -> None:
        """Wait until the installation is ready. After the time limit, fail with the status and the logs of its
        containers. `trust` is a file with certificates, instead of SSL_CERT_FILE.
        """
        verify = ssl.create_default_context(cafile=trust)
        deadline, answer = time.monotonic() + seconds, ""
        while time.monotonic() < deadline:
            try:
                response = httpx.get(f"{self.url}/health/ready", timeout=10, verify=verify)
                if response.status_code == 200:
                    return
                answer = response.text
            except httpx.HTTPError as error:
                answer = repr(error)
            time.sleep(0.5)
        raise AssertionError(f"{self.name} is not ready: {answer}{self.logs()}")

    def logs(self) -> str:
        """Return the last lines of each service's log."""
        found = ""
        for service in ("proxy", "web", "worker", "listen", "migrate", "postgres", "backup", "relay"):
            for container in self.containers(service):
                found += f"\n== {service}\n" + call("logs", "--tail", "8", container, errors_too=True)
        return found

    def _collect_logs(self) -> None:
        """Give the whole log of each container to the collector. Never raise, because that would hide a failure."""
        if engine() is None or not (self.directory / ".env").exists():
            return
        try:
            containers = self.containers(stopped_too=True)
            names = call("inspect", "--format={{.Name}}", *containers).split() if containers else []
            for container, name in zip(containers, names, strict=True):
                text = call("logs", "--timestamps", container, timeout=60, errors_too=True)
                in_order = sorted(text.splitlines(keepends=True), key=lambda line: line.partition(" ")[0])
                LOGS.add_text(f"containers/{name.lstrip('/')}-{container[:8]}.log", "".join(in_order))
        except (EngineError, subprocess.TimeoutExpired, ValueError) as error:
            LOGS.add_text(f"containers/{self.name}-unreadable.log", str(error))

    def remove(self) -> None:
        """Remove the installation's containers, volumes and networks."""
        self._collect_logs()
        try:
            # These options make Podman remove all containers without waiting.
            options = ["--time=0", "--depend", "--ignore"] if engine() == "podman" else []
            call("rm", "--force", *options, *self.containers(stopped_too=True))
            compose(self.directory, "down", "--volumes")
            call("volume", "rm", "--force", *self.external_volumes)
        except EngineError as error:
            print(error)
