"""The SQL that sets up a connection, and that finds its session on the server."""

from collections.abc import Iterable
from typing import Any

import psycopg

Session = tuple[int, str]  # process id and time of start, because another server can have the same process id

_SESSION = "pid, extract(epoch FROM backend_start)::text"


def begin_session(connection: psycopg.Connection[Any]) -> Session:
    """Set the plan mode, unless the URL's `options` have set it. Return the connection's session.

    The prepared statements (`prepared.py`) find rows by indexed columns, so one plan fits all parameters. PostgreSQL
    would plan most of them anew each time, which takes longer than to execute them. PgBouncer drops startup options.
    """
    is_given = "plan_cache_mode" in connection.info.options.replace("-", "_")
    setting = "" if is_given else "SET plan_cache_mode = force_generic_plan; "
    cursor = psycopg.Cursor(connection)
    cursor.execute(f"{setting}SELECT {_SESSION} FROM pg_stat_get_activity(pg_backend_pid())")  # noqa: S608
    [(pid, start)] = cursor.set_result(-1).fetchall()
    return pid, start


def working_sessions(connection: psycopg.Connection[Any]) -> set[Session]:
    """Return the sessions that don't wait for their client's next statement."""
    query = f"SELECT {_SESSION} FROM pg_stat_activity WHERE wait_event IS DISTINCT FROM 'ClientRead'"  # noqa: S608
    return set(connection.execute(query))


def end_sessions(connection: psycopg.Connection[Any], sessions: Iterable[Session]) -> None:
    """End these sessions of this role, which rolls back their transactions and releases their locks."""
    query = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE ({_SESSION}) = (%s, %s)"  # noqa: S608
    for session in sessions:
        connection.execute(query, session)
