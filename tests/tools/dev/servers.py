"""The development cluster's PostgreSQL and Valkey. Only PostgreSQL keeps its data, because a vertex needs no more."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from cluster.embedded import POSTGRES_SETTINGS, ExistingServers, Postgres, Valkey
from cluster.rundir import RunDir, ServerDir
from tests.tools.dev.state import State


class KeptPostgres(Postgres):
    """PostgreSQL on a loopback port, because a checkout's path may be too long for a Unix socket."""

    def __init__(self, folder: Path, port: int, password: str) -> None:
        network = {"listen_addresses": "127.0.0.1", "port": str(port), "unix_socket_directories": ""}
        super().__init__(ServerDir(folder), POSTGRES_SETTINGS | network, password)

    def _init(self) -> None:
        if not (self._home / "data").exists():
            super()._init()

    @property
    def _host(self) -> str:
        return f"127.0.0.1:{self._settings['port']}"


@contextmanager
def running_servers(state: State) -> Iterator[ExistingServers]:
    """Run both servers, with the same addresses and passwords as in earlier runs."""
    with ExitStack() as stack:
        postgres = KeptPostgres(state.postgres_folder, state.port("postgres"), state.secret("postgres"))
        stack.callback(postgres.stop)
        postgres.start()
        run_dir = RunDir(tmpfs=True)
        stack.callback(run_dir.remove)
        valkey = Valkey(run_dir, state.port("valkey"), state.secret("valkey"))
        stack.callback(valkey.stop)
        valkey.start()
        yield ExistingServers(postgres.url("postgres"), valkey.url(0))
