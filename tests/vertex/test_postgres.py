"""Tests of the connection options that let PostgreSQL's client and server notice a broken connection."""

from typing import Any

import psycopg
import pytest
from django.db import connection

from vertex import postgres

SERVER = "-c tcp_keepalives_idle=10 -c tcp_keepalives_interval=5 -c tcp_keepalives_count=3 -c tcp_user_timeout=25000"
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
    ("url_options", "pool", "expected"),
    [
        ({}, 0, {"options": SERVER}),
        ({}, 4, {"options": SERVER}),
        ({"sslmode": "verify-full"}, 0, {"options": SERVER, "sslmode": "verify-full"}),
        ({"options": "-c search_path=ours"}, 0, {"options": f"{SERVER} -c search_path=ours"}),
        ({"keepalives_idle": 60}, 0, {"options": SERVER, "keepalives_idle": 60}),
        ({"target_session_attrs": "any"}, 0, {"options": SERVER, "target_session_attrs": "any"}),
    ],
)
def test_options_for_the_driver_include_those_of_the_url(
    url_options: dict[str, Any], pool: int, expected: dict[str, Any]
) -> None:
    assert postgres.options(url_options, pool=pool) == CLIENT | expected | {"pool": pool}


def test_server_gets_the_timeouts_and_options_of_the_url_take_precedence(db: None) -> None:
    """Check only the names of the TCP options, because PostgreSQL shows their values as 0 over a Unix socket."""
    parameters = connection.get_connection_params()
    wanted = {*CLIENT, "host", "port", "user", "password", "dbname"} & set(parameters)
    login = {name: parameters[name] for name in wanted}
    own = {"options": "-c statement_timeout=4321 -c tcp_keepalives_count=2"}
    query = "SELECT name FROM pg_settings WHERE source = 'client' AND name LIKE 'tcp_%' ORDER BY name"
    with psycopg.connect(**login | {"options": postgres.options(own, pool=0)["options"]}) as made:
        names = [name for (name,) in made.execute(query)]
        [timeout] = made.execute("SHOW statement_timeout").fetchone() or [""]
    assert names == ["tcp_keepalives_count", "tcp_keepalives_idle", "tcp_keepalives_interval", "tcp_user_timeout"]
    assert timeout == "4321ms"
    assert connection.settings_dict["OPTIONS"]["options"] == SERVER
