"""The SQL of the sweep, the health probe and `doctor`."""

from django.db import connection

from vertex.postgres.rows import execute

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


def database_answers() -> bool:
    """Return whether the database answers a query correctly. Raise Django's database error if it does not answer."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT 1")
        return bool(cursor.fetchone() == (1,))


def role_owns_tables() -> bool:
    """Return whether this process's database role owns any table of the vertex."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT bool_or(tableowner = current_user) FROM pg_tables WHERE schemaname = 'public'")
        return bool(cursor.fetchone()[0])


def changes_are_unarchived() -> bool:
    """Return whether PostgreSQL neither archives its write-ahead log nor streams it through a replication slot."""
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT current_setting('archive_mode') = 'off'"
            " AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE active)"
        )
        return bool(cursor.fetchone()[0])
