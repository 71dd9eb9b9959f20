"""The SQL that sets up a connection, and that finds its session on the server."""

import re
import secrets
from collections.abc import Iterable
from itertools import chain
from typing import Any

import psycopg

from vertex.postgres import SERVER_KEEPALIVES

# Process id, time of start and `application_name`. Another server can have the same process id, and a pooler gives the
# same process to one client after the other.
Session = tuple[int, str, str]

_SESSION = "pid, extract(epoch FROM backend_start)::text, application_name"
# The prepared statements (`prepared.py`) find rows by indexed columns, so one plan fits all parameters. PostgreSQL
# would plan most of them anew each time, which takes longer than to execute them.
_PLAN_MODE = {"plan_cache_mode": "force_generic_plan"}
_OPTION = re.compile(r"(?:-c\s*|--)(tcp[\w-]+|plan.cache.mode)=((?:\\.|\S)+)", re.IGNORECASE)


def begin_session(connection: psycopg.Connection[Any]) -> tuple[Session, bool]:
    """Set the server's options for a new connection. Return its session, and whether it is read-only.

    The values in the URL's `options` take precedence, also if a pooler has dropped that parameter.
    """
    settings = _PLAN_MODE | {name: str(value) for name, value in SERVER_KEEPALIVES.items()}
    for option, value in _OPTION.findall(connection.info.options):
        settings[option.lower().replace("-", "_")] = value.replace("\\", "")
    query = (
        f"SELECT {_SESSION}, current_setting('transaction_read_only') = 'on'"  # noqa: S608
        f"{', set_config(%s, %s, false)' * len(settings)} FROM pg_stat_get_activity(pg_backend_pid())"
    )
    cursor = psycopg.Cursor(connection)
    [(pid, start, name, is_read_only, *_)] = cursor.execute(query, [*chain(*settings.items())])
    if pid != connection.info.backend_pid:  # a pooler invents this number
        name = f"{name[:40]} {secrets.token_hex(8)}".strip()
        cursor.execute("SELECT set_config('application_name', %s, false)", [name])
    return (pid, start, name), is_read_only


def spoil_session(connection: psycopg.Connection[Any]) -> None:
    """Leave a transaction open, so that a pooler closes its own connection to the server when this one ends."""
    connection.execute("BEGIN")


def working_sessions(connection: psycopg.Connection[Any]) -> set[Session]:
    """Return the sessions that don't wait for their client's next statement."""
    query = f"SELECT {_SESSION} FROM pg_stat_activity WHERE wait_event IS DISTINCT FROM 'ClientRead'"  # noqa: S608
    return set(connection.execute(query))


def end_sessions(connection: psycopg.Connection[Any], sessions: Iterable[Session]) -> None:
    """End these sessions of this role, which rolls back their transactions and releases their locks."""
    query = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE ({_SESSION}) = (%s, %s, %s)"  # noqa: S608
    for session in sessions:
        connection.execute(query, session)
