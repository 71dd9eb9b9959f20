"""The cluster's SQL, mostly for roles and databases. Each function opens a connection. `server` is an admin's URL."""

import psycopg
from psycopg import sql


def ensure_role(server: str, role: str, password: str) -> None:
    """Create a role without administrative rights, if it does not exist yet."""
    with psycopg.connect(server, autocommit=True) as connection:
        if connection.execute("SELECT 1 FROM pg_roles WHERE rolname = %s", [role]).fetchone() is None:
            connection.execute(
                sql.SQL("CREATE ROLE {} LOGIN NOSUPERUSER NOCREATEDB NOCREATEROLE PASSWORD {}").format(
                    sql.Identifier(role), sql.Literal(password)
                )
            )


def drop_role(server: str, role: str) -> None:
    """Drop a role, if it exists."""
    _execute(server, "DROP ROLE IF EXISTS {}", role)


def create_database(server: str, name: str) -> None:
    """Create an empty database."""
    _execute(server, "CREATE DATABASE {}", name)


def copy_database(server: str, name: str, *, source: str) -> None:
    """Create a database as a copy of `source`, which must have no connections."""
    _execute(server, "CREATE DATABASE {} TEMPLATE {}", name, source)


def drop_database(server: str, name: str) -> None:
    """Drop a database, if it exists, and end its connections."""
    _execute(server, "DROP DATABASE IF EXISTS {} WITH (FORCE)", name)


def refuse_connections(server: str, name: str) -> None:
    """Let a database refuse new connections."""
    _execute(server, "ALTER DATABASE {} ALLOW_CONNECTIONS false", name)


def allow_connections(server: str, name: str) -> None:
    """Let a database accept new connections."""
    _execute(server, "ALTER DATABASE {} ALLOW_CONNECTIONS true", name)


def end_connections(server: str, name: str) -> None:
    """End all connections to a database, and wait up to five seconds for each."""
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = %s", [name])


def letterboxes(database: str) -> list[str | None]:
    """Return the letterbox of each active peer in a vertex's database, or None where no worker has computed it yet."""
    with psycopg.connect(database, autocommit=True) as connection:
        return [row[0] for row in connection.execute("SELECT letterbox FROM peers_peer WHERE suspended_at IS NULL")]


def _execute(server: str, statement: str, *names: str) -> None:
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(sql.SQL(statement).format(*map(sql.Identifier, names)))
