"""The SQL of the sweep, the health probe and `doctor`."""

from typing import Any

import psycopg
from django.db import OperationalError, connection
from django.db.migrations.recorder import MigrationRecorder

from vertex.postgres.rows import execute, fetch

_UNATTENDED = """
    SELECT FROM keys_operation AS call WHERE state = 'pending' AND created_at < now() - interval '1 second'
       AND NOT with_peers AND (SELECT id FROM keys_protocolsession WHERE operation_id = call.id) IS NULL
     UNION ALL
    SELECT FROM keys_protocolsession WHERE finished_at IS NULL AND created_at < now() - interval '1 second'
       AND (lease_until IS NULL OR lease_until < now())
"""


def has_unattended_work() -> bool:
    """Return whether no worker has a call or a session, although it is older than a second."""
    return bool(execute(_UNATTENDED))


def check_database() -> None:
    """Raise Django's database error unless the database answers and accepts changes."""
    with connection.cursor() as cursor:
        cursor.execute("SHOW transaction_read_only")
        is_writable = cursor.fetchone() == ("off",)
    if not is_writable:
        connection.connection.close()  # so that the pool connects again, perhaps to the new primary
        raise OperationalError("the database is read-only")


def check_tables() -> None:
    """Raise Django's database error unless this process can log in, and may read the tables."""
    MigrationRecorder.Migration.objects.exists()


def server_process(database: psycopg.Connection[Any]) -> int:
    """Return the id of the server's process that runs this connection's next statement."""
    [(pid,)] = database.execute("SELECT pg_backend_pid()")
    return int(pid)


def pgbouncer_settings(console: psycopg.Connection[Any]) -> dict[str, str]:
    """Return the settings of PgBouncer. `console` is a connection to its database `pgbouncer`."""
    return {name: value for name, value, *_ in psycopg.ClientCursor(console).execute("SHOW CONFIG")}


def roles_above_the_event_log() -> list[str]:
    """Return the roles that this process has or can switch to, and that can change or drop the event log.

    The owner of a schema or database can drop its tables. Before PostgreSQL 16, CREATEROLE can join any other role.
    """
    query = """
        SELECT rolname FROM pg_roles WHERE pg_has_role(session_user, oid, 'MEMBER') AND (
               rolsuper OR rolcreaterole AND current_setting('server_version_num')::int < 160000
            OR has_table_privilege(oid, to_regclass('audit_event'), 'UPDATE, DELETE, TRUNCATE, TRIGGER')
            OR oid IN (SELECT relowner FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind = 'r'
                       UNION SELECT nspowner FROM pg_namespace WHERE nspname = 'public'
                       UNION SELECT datdba FROM pg_database WHERE datname = current_database()))
         ORDER BY rolname <> session_user, starts_with(rolname, 'pg_'), rolname
    """
    return [name for (name,) in fetch(query)]


def role_without_grants() -> str | None:
    """Return this process's database role if it may not read one of the vertex's tables."""
    query = """
        SELECT current_user FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relname = ANY(%s)
           AND NOT has_table_privilege(oid, 'SELECT') LIMIT 1
    """
    return next((name for (name,) in fetch(query, [sorted(connection.introspection.django_table_names())])), None)


def changes_are_unarchived() -> bool:
    """Return whether PostgreSQL neither archives its write-ahead log nor streams it through a replication slot."""
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT current_setting('archive_mode') = 'off'"
            " AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE active AND NOT temporary)"
        )
        return bool(cursor.fetchone()[0])


def report_of_copies() -> str | None:
    """Return what deploy/backup.sh has recorded about its copies, which may be nothing.

    Return None if the script doesn't back up this server, so that its slot is missing.
    """
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT coalesce(array_to_string(rolconfig, ' '), '') FROM pg_roles, pg_replication_slots"
            " WHERE rolname = 'vertex_backup' AND slot_name = 'backup'"
        )
        row = cursor.fetchone()
        return str(row[0]) if row else None
