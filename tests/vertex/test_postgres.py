"""Tests of the connection options that let PostgreSQL's client and server notice a broken connection."""

from collections.abc import Iterator
from typing import Any

import pytest
from psycopg.conninfo import make_conninfo

from cluster.embedded import POSTGRES_SETTINGS, Postgres
from cluster.ports import reserve_port
from cluster.rundir import RunDir
from vertex import postgres
from vertex.postgres.prepared import Connection

SERVER = {
    "tcp_keepalives_idle": "10",
    "tcp_keepalives_interval": "5",
    "tcp_keepalives_count": "3",
    "tcp_user_timeout": "25000",
}
CLIENT = {
    "keepalives": 1,
    "keepalives_idle": 10,
    "keepalives_interval": 5,
    "keepalives_count": 3,
    "tcp_user_timeout": 25_000,
    "connect_timeout": 3,
    "target_session_attrs": "read-write",
}


@pytest.mark.parametrize(
    "url_options",
    [{}, {"sslmode": "verify-full"}, {"options": "-c search_path=ours"}, {"keepalives_idle": 60}],
)
def test_options_for_the_driver_include_those_of_the_url(url_options: dict[str, Any]) -> None:
    assert postgres.options(url_options, pool=4) == CLIENT | url_options | {"pool": 4}


@pytest.fixture(scope="module")
def over_tcp() -> Iterator[str]:
    """The connection string of a server on loopback. PostgreSQL shows the TCP options as 0 over a Unix socket."""
    run_dir, port = RunDir(tmpfs=True), str(reserve_port())
    server = Postgres(run_dir, POSTGRES_SETTINGS | {"listen_addresses": "127.0.0.1", "port": port})
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PGPORT", port)  # the server's URL names no port
            server.start()
        yield make_conninfo(server.url("postgres"), host="127.0.0.1", port=port)
    finally:
        server.stop()
        run_dir.remove()


@pytest.mark.check
@pytest.mark.parametrize(
    ("options", "changed"),
    [
        ("", {}),
        (
            "-c statement_timeout=4321 -c tcp_keepalives_count=2",
            {"statement_timeout": "4321", "tcp_keepalives_count": "2"},
        ),
        ("--TCP-Keepalives-Idle=1.5min", {"tcp_keepalives_idle": "90"}),
        (r"-ctcp_user_timeout=1 -c tcp_user_timeout=40\ s", {"tcp_user_timeout": "40000"}),
    ],
)
def test_server_gets_the_timeouts_and_options_of_the_url_take_precedence(
    over_tcp: str, options: str, changed: dict[str, str]
) -> None:
    expected = SERVER | changed
    with Connection.connect(over_tcp, options=options) as made:
        found = dict(made.execute("SELECT name, setting FROM pg_settings"))
    assert {name: found.get(name) for name in expected} == expected
