"""The development cluster's processes."""

import socket
import time
from collections.abc import Callable, Mapping

import redis

from cluster.cluster import CHECKOUT, Cluster
from cluster.database import Databases
from cluster.process import StartError
from cluster.relay import Relay
from cluster.vertex import PROCESSES, WEB, Vertex
from tests.tools.dev.servers import running_servers
from tests.tools.dev.state import LISTENERS, NAMES, State

SHUTDOWN_TIMEOUT = 30.0  # seconds that the processes of a killed run get to release their ports
SPARE = "mine"  # an empty database for a vertex that a developer starts by hand


class DevCluster(Cluster):
    """Four vertices and a relay, whose databases and keystores survive a restart."""

    def __init__(self, state: State, settings: Mapping[str, str], say: Callable[[str], None]) -> None:
        super().__init__(len(NAMES), state.folder, settings=settings, worker_mode="supervised", say=say)
        self.state = state

    def _start(self) -> None:
        state = self.state
        self._check_ports()
        self.servers = self._stack.enter_context(running_servers(state))
        self.databases = Databases(self.servers, suffix="dev", password=state.secret("role"))
        self._say("Applying migrations...")
        self._prepare_databases()

        self._say("Starting the relay and the vertices...")
        redis_url, api_key = self.servers.redis_url(0), state.secret("relay")
        self.relay = Relay(redis_url, self.run_dir, CHECKOUT, port=state.port("relay"), api_key=api_key)
        self.relays = [self.relay]
        self._stack.callback(self.relay.stop)
        self.relay.start()
        self.vertices = [self._vertex(name, number) for number, name in enumerate(NAMES, 1)]
        self._stack.callback(self._stop_vertices)
        for vertex in self.vertices:
            vertex.start()
            if not state.saved.is_set_up:
                vertex.create_operators()
        self.wait_ready()

    def _check_ports(self) -> None:
        deadline = time.monotonic() + SHUTDOWN_TIMEOUT
        for listener in LISTENERS:
            port = self.state.port(listener)
            if _is_in_use(port):
                self._say(f"Waiting for port {port} ({listener}), in case the last run is still shutting down...")
            while _is_in_use(port):
                if time.monotonic() > deadline:
                    other = "" if self.state.saved.is_set_up else ', or run make dev ARGS="--port 9100"'
                    raise StartError(f"Port {port} is in use. Stop the program that uses it{other}.")
                time.sleep(0.2)

    def _prepare_databases(self) -> None:
        if self.state.saved.is_set_up:
            for name in NAMES:
                self._migrate_database(self.owner_url(name))
            return
        self.databases.prepare()
        self.databases.create(SPARE)
        self._migrate()
        for name in NAMES:
            self.databases.create(name)

    def _vertex(self, name: str, number: int) -> Vertex:
        def secret(label: str) -> str:
            return self.state.secret(f"{name} {label}")

        return Vertex(
            name=name,
            directory=self.run_dir / "vertices" / name,
            database_url=self.databases.app_url(name),
            redis_url=self.servers.redis_url(number),
            settings=self._settings(),
            checkout=CHECKOUT,
            worker_mode=self.worker_mode,
            port=self.state.port(name),
            admin_token=secret("admin token"),
            master_key=secret("master key"),
            secret_key=secret("secret key"),
            metrics_token=secret("metrics token"),
            # One developer signs in to all four consoles.
            admin_password=self.state.secret("operator")[:20],
            approver_password=self.state.secret("approver")[:20],
        )

    def reload_pages(self) -> None:
        """Restart the web processes, which cache templates and static files. Raise StartError if one fails."""
        for vertex in self.vertices:
            vertex.restart(WEB)
        self.wait_ready()

    def reload_code(self) -> None:
        """Restart all Python processes. Raise StartError if one fails."""
        for vertex in self.vertices:
            for process in PROCESSES:
                vertex.kill(process)
            with redis.Redis.from_url(vertex.redis_url) as client:
                client.flushdb()  # the old heartbeats would make it look ready; the sweep queues lost tasks again
            vertex.start()
        self.relay.stop()
        self.relay.start()
        self.wait_ready()


def _is_in_use(port: int) -> bool:
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return True
    return False
