"""A cluster on a test network: each vertex has a host, and reaches distant relays over TLS, through HAProxy."""

import re
import shutil
import signal
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import ClassVar
from urllib.parse import urlsplit

from cluster.cluster import CHECKOUT, Cluster
from cluster.embedded import POSTGRES_SETTINGS, EmbeddedServers, until
from cluster.hosts import SERVERS, Host, Network
from cluster.process import StartError
from cluster.relay import Relay
from cluster.server_programs import server_programs
from cluster.vertex import Vertex
from server.settings.kinds import RELAY_LABEL

TLS_PORT, POSTGRES_PORT = 8443, 5432
DATABASE_NAME, DATABASE_ADDRESS = "database.test", "10.99.0.2"
SLOW_START = "ipv4.tcp_slow_start_after_idle"
_CERTIFICATE_STORE = re.compile(r"^crt-store\n.*\n", re.MULTILINE)


class ListeningServers(EmbeddedServers):
    """Servers whose PostgreSQL also accepts the network's hosts."""

    settings: Mapping[str, str] = POSTGRES_SETTINGS | {"listen_addresses": DATABASE_ADDRESS}

    def __init__(self, *, tmpfs: bool = False) -> None:
        super().__init__(tmpfs=tmpfs)
        [rules] = self.run_dir.glob("*/data/pg_hba.conf")
        rules.write_text(rules.read_text() + "host all all 10.0.0.0/8 scram-sha-256\n")
        assert self.postgres.child is not None
        self.postgres.child.terminate(signal.SIGHUP)


@dataclass(slots=True)
class HostedVertex(Vertex):
    """A vertex whose processes run on the host named like its directory. Callers reach it without faults."""

    hosts: ClassVar[dict[str, Host]] = {}

    @property
    def host(self) -> Host:
        return self.hosts[self.directory.name]

    def command(self, process: str, argv: list[str | Path]) -> list[str | Path]:
        return [*self.host.prefix, "env", f"--chdir={self.checkout}", *argv]

    def _env(self) -> dict[str, str]:
        database = urlsplit(self.database_url)
        return Vertex._env(self) | {
            "DATABASE_URL": database._replace(netloc=f"{database.netloc.partition('@')[0]}@{DATABASE_NAME}").geturl(),
            "REDIS_URL": self.redis_url.replace("127.0.0.1", SERVERS),
        }


class DistantCluster(Cluster):
    """A cluster with the shipped proxy configuration and sysctl. It always starts servers of its own."""

    vertex_type = HostedVertex
    vertices: list[HostedVertex]  # type: ignore[assignment]

    def _start(self) -> None:
        if not shutil.which("haproxy"):
            raise StartError("a test network needs further packages: apt-get install haproxy")
        server_programs()  # while downloads are still possible
        self.run_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.network = Network(self.run_dir, self._stack)
        self.network.name(DATABASE_ADDRESS, DATABASE_NAME)
        self.proxies: dict[str, Host] = {}  # by the name of the relay
        self._hosts: list[Host] = []
        self._existing_servers = self._stack.enter_context(ListeningServers())
        super()._start()

    def _settings(self) -> dict[str, str]:
        for relay in self.relays:
            if relay.name not in self.proxies:
                self.add_proxy(relay)
        default, *further = (f"{relay.name}.test:{TLS_PORT}" for relay in self.relays)
        keys = [f"{name}={relay.api_key}" for name, relay in zip(further, self.relays[1:], strict=True)]
        trusted = "".join(
            f"{RELAY_LABEL}{relay.name}.test:{TLS_PORT}\n{self._certificate(relay).read_text()}"
            for relay in self.relays
        )
        return super()._settings() | {
            "VERTEX_RELAY_URL": f"https://{default}",
            "VERTEX_RELAY_ALLOWED": ",".join(keys),
            "VERTEX_RELAY_CA": str(self.write_private("relays.pem", trusted)),
        }

    def settings_of(self, name: str) -> dict[str, str]:
        HostedVertex.hosts[name] = self._add_host(name)
        return {}

    def _add_host(self, name: str, *, is_distant: bool = False) -> Host:
        self._hosts.append(host := self.network.add_host(name, is_distant=is_distant))
        host.sysctl(SLOW_START, 0)
        host.sysctl("ipv4.tcp_no_metrics_save", 1)  # so that new connections know nothing of an earlier delay
        return host

    def use_sysctl(self, is_used: bool) -> None:
        """Set the shipped sysctl on all hosts, or return to Linux's default."""
        for host in self._hosts:
            host.sysctl(SLOW_START, 0 if is_used else 1)

    def change_delay(self, milliseconds: int) -> None:
        """Set the delay to the proxies, and reset their connections, which would take the change for congestion."""
        self.network.delay(milliseconds)
        for host in self._hosts:
            host.run("ss", "--kill", "--tcp", "dport", "=", f":{TLS_PORT}")

    def add_proxy(self, relay: Relay) -> Host:
        """Start a proxy for a relay on a new distant host, and let the relay's name point to it."""
        label = f"proxy{len(self._hosts)}"
        host = self.proxies[relay.name] = self._add_host(label, is_distant=True)
        config = _proxy_config(self._certificate(relay))
        variables = {"PROXY_SERVICE": f"{SERVERS}:{relay.port}", "PROXY_MAX_BODY": str(17 << 20)}
        path = self.write_private(f"{label}.cfg", config)
        proxy = self.network.start(f"{label}-haproxy", *host.prefix, "haproxy", "-db", "-f", path, **variables)
        until(lambda: f":{TLS_PORT}" in host.run("ss", "--listening", "--tcp", "--numeric"), proxy)
        self.network.name(host.address, f"{relay.name}.test")
        return host

    def _certificate(self, relay: Relay) -> Path:
        """Return the file of a relay's self-signed certificate. HAProxy finds its key beside it."""
        path, name = self.run_dir / f"{relay.name}.pem", f"{relay.name}.test"
        if not path.exists():
            key = "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-keyout", f"{path}.key"
            subject = "-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{name}"
            self.network.router.run("openssl", "req", "-x509", *key, *subject, "-out", str(path))
        return path

    def add_replica(self, vertex: HostedVertex) -> HostedVertex:
        """Start a second set of a vertex's processes on a new host. Call `ready` to wait for them."""
        name = f"{vertex.name}-replica"
        HostedVertex.hosts[name] = self._add_host(name)
        replica = replace(vertex, directory=vertex.directory.with_name(name), port=0, children={})
        self._stack.callback(replica.stop)
        replica.start()
        return replica


def _proxy_config(certificate: Path) -> str:
    """Return the shipped configuration for one relay process, in the syntax that Debian's HAProxy 2 knows too."""
    config = _CERTIFICATE_STORE.sub("", (CHECKOUT / "deploy/proxy.cfg").read_text())
    return config.replace('"@/ours"', str(certificate)).replace("process 1-8", "process 1")
