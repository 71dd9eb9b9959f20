"""The SQL for the event log, the deletion ledger, and the rights of the application's database role."""

import json
from collections.abc import Mapping, Sequence
from datetime import datetime
from enum import Enum, auto
from typing import Any
from uuid import UUID

from django.db import connection
from psycopg import sql

from audit.models import Deletion
from vertex.postgres.rows import (
    database_time,
    execute,
    execute_later,
    fetch,
    insert_if_new,
    select,
    update,
    update_later,
)


def now() -> datetime:
    """Return the database's current time, with its time zone. It advances within a transaction too."""
    return database_time()


# --- the event log --------------------------------------------------------------------------------------------------


def append_events_later(action: str, actor: str, subject: str, data: list[str]) -> None:
    """Append an event for each JSON text in `data`, together with the transaction's next statement or its commit."""
    execute_later("SELECT audit_append(%s, %s, %s, %s::text[])", [action, actor, subject, data])


def last_event() -> tuple[int, bytes] | None:
    """Return the number and hash of the last event in the database, or None if it has none."""
    return next(iter(fetch("SELECT seq, hash FROM audit_event ORDER BY seq DESC LIMIT 1")), None)


def last_sealed_event() -> tuple[int, bytes] | None:
    """Return the number and hash of the last event of the newest segment, or None if there is no segment."""
    return next(iter(fetch("SELECT last, hash FROM audit_segment ORDER BY last DESC LIMIT 1")), None)


def has_event(seq: int, digest: bytes) -> bool:
    """Return whether the database has event `seq` with this hash."""
    return bool(execute("SELECT FROM audit_event WHERE seq = %s AND hash = %s", [seq, digest]))


# --- the deletion ledger --------------------------------------------------------------------------------------------


def insert_deletion_if_new(deletion: Deletion) -> bool:
    """Insert a deletion unless its attempt has one for the same party. Return whether it was inserted."""
    return insert_if_new(deletion)


def deletion_of(*, attempt: str, party: bytes) -> Deletion:
    """Return a party's deletion in a reshare attempt. The row must exist."""
    return select(Deletion, "attempt = %s AND party = %s", [attempt, party])[0]


def lock_own_deletion(deletion_id: UUID) -> Deletion | None:
    """Return the deletion of a share of this vertex, locked until the commit, or None."""
    return next(iter(select(Deletion, "id = %s AND own FOR UPDATE", [deletion_id])), None)


def mark_deletion_ready_later(deletion_id: UUID, *, at: datetime, statement: Mapping[str, Any] | None) -> None:
    """Set `ready_at` unless it is set. Replace the deletion's statement, if one is given, unless it is decided.

    This runs together with the transaction's next statement or its commit.
    """
    query = """
        UPDATE audit_deletion AS deletion SET ready_at = COALESCE(ready_at, %s),
               statement = CASE WHEN decided_at IS NULL THEN COALESCE(%s::jsonb, statement) ELSE statement END
         WHERE id = %s
    """
    execute_later(query, [at, None if statement is None else json.dumps(statement), deletion_id])


def set_deletion_state(*, attempt: str, party: bytes, state: str, at: datetime, if_in: Sequence[str]) -> bool:
    """Set a deletion's state and the time of that state, if it is in one of the states `if_in`. Return True if so."""
    condition = "attempt = %s AND party = %s AND state = ANY(%s)"
    return bool(update(Deletion, condition, [attempt, party, list(if_in)], {"state": state, f"{state}_at": at}))


def update_deletion_later(deletion: Deletion, fields: dict[str, Any]) -> None:
    """Set fields of a deletion in the database, together with the transaction's next statement or its commit."""
    update_later(deletion, fields)


# --- rights ---------------------------------------------------------------------------------------------------------


class Access(Enum):
    """The things that a role may do with the rows of a table."""

    READ = auto()
    APPEND = auto()
    CHANGE = auto()


_RIGHTS = {Access.READ: "SELECT", Access.APPEND: "SELECT, INSERT", Access.CHANGE: "SELECT, INSERT, UPDATE, DELETE"}


def may_delete_events() -> bool:
    """Return whether the connection's role may delete events."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT has_table_privilege('audit_event', 'DELETE')")
        return bool(cursor.fetchone()[0])


def is_other_role(role: str) -> bool:
    """Return whether this role exists, and is not the role of the connection."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT current_user = %s OR NOT EXISTS (SELECT FROM pg_roles WHERE rolname = %s)", [role, role])
        return not cursor.fetchone()[0]


def grant_schema(role: str) -> None:
    """Let a role use the schema and its sequences."""
    name = sql.Identifier(role)
    with connection.cursor() as cursor:
        cursor.execute(sql.SQL("GRANT USAGE ON SCHEMA public TO {}").format(name))
        cursor.execute(sql.SQL("GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA public TO {}").format(name))


def table_names() -> list[str]:
    """Return the names of all tables in the database."""
    return connection.introspection.table_names()


def grant_table(role: str, table: str, access: Access) -> None:
    """Give a role exactly this access to a table, and revoke all rights that every role has on it."""
    name, place = sql.Identifier(role), sql.Identifier(table)
    with connection.cursor() as cursor:
        cursor.execute(sql.SQL("REVOKE ALL ON {} FROM {}, PUBLIC").format(place, name))
        cursor.execute(sql.SQL("GRANT {} ON {} TO {}").format(sql.SQL(_RIGHTS[access]), place, name))
