"""A relay of the cluster as a process."""

import secrets
from contextlib import closing
from http.client import OK, HTTPConnection, HTTPException
from pathlib import Path
from urllib.parse import urlsplit

from cluster.embedded import until
from cluster.ports import reserve_port
from cluster.process import Child, StartError, base_env, python, spawn


class Relay:
    """A relay on a loopback port, with one API key. It stores its data in one Redis database."""

    def __init__(
        self, redis_url: str, log_dir: Path, checkout: Path, name: str = "relay", *, port: int = 0, api_key: str = ""
    ) -> None:
        self.name, self.redis_url = name, redis_url
        self.api_key = api_key or secrets.token_hex(24)
        self.metrics_token = secrets.token_hex(32)
        self.port = port or reserve_port()
        self._log = log_dir / f"{name}.log"
        self._checkout = checkout
        self._env = base_env() | {
            "RELAY_REDIS_URL": redis_url,
            "RELAY_API_KEYS": self.api_key,
            "RELAY_METRICS_TOKEN": self.metrics_token,
        }
        self.child: Child | None = None

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    @property
    def running(self) -> bool:
        return self.child is not None and self.child.running

    def describe(self) -> dict[str, str | int]:
        """Return the entry of a started relay in `cluster.json`."""
        assert self.child is not None
        secret = {"api_key": self.api_key, "metrics_token": self.metrics_token}
        return {"name": self.name, "url": self.url, **secret, "pid": self.child.pid}

    def start(self) -> None:
        """Start the relay. A restart uses the same port, because vertices know it."""
        # Shut down after one second, even if requests still wait for messages.
        command = self.command(python("-m", "server", "relay", "--port", str(self.port), "--patience", "1"))
        self.child = spawn(self.name, command, log=self._log, env=self._env, cwd=self._checkout)
        try:
            until(lambda: ready(self.url), self.child)
        except StartError:
            self.child.kill()
            raise

    def command(self, argv: list[str | Path]) -> list[str | Path]:
        """Return the relay's command line. The upgrade test overrides this to start an earlier release."""
        return argv

    def stop(self) -> None:
        if self.child is not None:
            self.child.terminate()
            self.child.wait(10)


def ready(url: str) -> bool:
    """Return whether `/health/ready` answers 200."""
    # httpx would load all certificate authorities for each question, which takes a core from the starting processes.
    with closing(HTTPConnection(urlsplit(url).netloc, timeout=5)) as connection:
        try:
            connection.request("GET", "/health/ready")
            return connection.getresponse().status == OK
        except (OSError, HTTPException):
            return False
