"""The SQL of the sweep, the health probe and `doctor`."""

from typing import Any

import psycopg
from django.db import OperationalError, connection
from django.db.migrations.recorder import MigrationRecorder

from audit.holdings import LONGEST_FILE_PAUSE
from keys.erasures.memory import settling_time
from keys.sessions.worker import MAX_PAUSE_SETTLED
from peers import missing_shares
from peers.parties.queries import PARTY_QUESTIONS
from reshare.orders import wake
from vertex.postgres.rows import fetch

# Calls and sessions that no worker has, although they are older than a second, and that don't just wait for a poll.
_UNATTENDED = f"""
    SELECT FROM keys_operation AS call WHERE state = 'pending' AND created_at < now() - interval '1 second'
       AND NOT with_peers AND (SELECT id FROM keys_protocolsession WHERE operation_id = call.id) IS NULL
     UNION ALL
    SELECT FROM keys_protocolsession WHERE finished_at IS NULL AND created_at < now() - interval '1 second'
       AND (lease_until < now() OR lease_until IS NULL AND (
                state <> 'settling' OR woken
                OR poll_at NOT BETWEEN now() AND now() + interval '{MAX_PAUSE_SETTLED} s'))
"""  # noqa: S608 - all parts are constants
_PEERS = "SELECT FROM peers_peer"
# For the frequent jobs of `node.jobs`, a query that has a row whenever the job has work. It may have more.
_WORK = {
    "lost-requests": _UNATTENDED,
    "sessions": _UNATTENDED,
    "webhooks": "SELECT FROM keys_webhookdelivery WHERE state = 'pending' AND next_at <= clock_timestamp()",
    "audit-heads": "SELECT FROM keys_peerhead WHERE NOT compared",
    "reshares": f"""
        SELECT FROM reshare_reshare WHERE rid IS NOT NULL AND ended_at IS NULL
           AND (poll_at IS NULL OR poll_at NOT BETWEEN now() AND now() + interval '{wake.MAX_PAUSE} s')
           AND NOT EXISTS (SELECT FROM keys_protocolsession WHERE id = session_id AND finished_at IS NULL)
    """,  # noqa: S608 - all parts are constants
    "bulk-deletions": "SELECT FROM reshare_bulkdeletionitem WHERE state = 'waiting'",
    "signing-requests": "SELECT FROM peers_signingrequest",
    "plans": "SELECT FROM peers_plan WHERE ended_at IS NULL AND due_at <= statement_timestamp()",
    "scheduled-refreshes": "SELECT FROM keys_policy WHERE refresh_every_days IS NOT NULL",
    "letterboxes": "SELECT FROM peers_peer WHERE letterbox IS NULL OR letterbox_secret IS NULL",
    "awaited-decisions": "SELECT FROM peers_awaiteddecision",
    "revived-decisions": f"""
        SELECT FROM audit_decision WHERE revived_at IS NOT NULL AND state IN ('proposed', 'taken') AND EXISTS ({_PEERS})
    """,
    "party-names": PARTY_QUESTIONS,
    "erasure-claims": f"""
        SELECT FROM peers_queuedclaim WHERE due_at <= statement_timestamp() UNION ALL
        SELECT FROM keys_erasure WHERE created_at <= statement_timestamp() - %s
           AND share_id IS NOT NULL AND EXISTS ({_PEERS}) AND (
               NOT is_announced OR memory_cleared_at IS NOT NULL AND NOT is_memory_announced
            OR (root_key_rotated_at IS NOT NULL OR NOT has_snapshot_protection) AND NOT is_rotation_announced)
    """,  # noqa: S608 - all parts are constants
    "share-reports": f"""
        SELECT FROM reshare_sharereport WHERE EXISTS ({_PEERS})
           AND (due_at <= statement_timestamp()
                OR due_at > now() + interval '{missing_shares.LAST_PAUSE.total_seconds()} s')
    """,
    "peer-alarms": "SELECT FROM peers_activity WHERE unfinished > 0",
    "peer-refusals": _PEERS,
    "ledger": f"""
        SELECT FROM audit_holding WHERE due_at <= statement_timestamp()
            OR due_at > now() + interval '{LONGEST_FILE_PAUSE.total_seconds()} s'
         UNION ALL SELECT FROM audit_kit WHERE due_at <= statement_timestamp() AND EXISTS ({_PEERS})
    """,  # noqa: S608 - all parts are constants
    "payments": "SELECT FROM wallets_payment WHERE due_at <= statement_timestamp()",
    "payment-notes": "SELECT FROM wallets_paymentnote",
}
_HAS_WORK = "SELECT " + ", ".join(f"EXISTS ({query})" for query in _WORK.values())


def idle_jobs() -> set[str]:
    """Return the names of the frequent jobs that have nothing to do now. This takes one statement."""
    [answers] = fetch(_HAS_WORK, [settling_time()])
    return {name for name, has_work in zip(_WORK, answers, strict=True) if not has_work}


def check_database(*, with_tables: bool = False) -> None:
    """Raise Django's database error unless the database answers and accepts changes.

    `with_tables` adds the check of `check_tables`, in the same statement.
    """
    tables = "SELECT current_setting('transaction_read_only') WHERE (SELECT count(*) FROM django_migrations) >= 0"
    with connection.cursor() as cursor:
        cursor.execute(tables if with_tables else "SHOW transaction_read_only")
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
