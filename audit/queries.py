"""The SQL for the event log, the deletion table, and the rights of the application's database role."""

import json
from collections.abc import Mapping, Sequence
from datetime import datetime
from enum import Enum, auto
from typing import Any
from uuid import UUID

from django.db import connection
from psycopg import sql

from audit.models import Decision, Deletion, Event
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


def last_events(subjects: list[str], limit: int) -> list[Event]:
    """Return at most `limit` events about these subjects, the newest first. Only these are read from the table."""
    # With `subject = wanted`, PostgreSQL may walk back through the whole log. Only `event_by_subject` has this order.
    newest = """
        seq = ANY(ARRAY(
            SELECT last.seq FROM unnest(%s::text[]) AS wanted, LATERAL (
                SELECT seq FROM audit_event WHERE subject BETWEEN wanted AND wanted
                 ORDER BY subject DESC, seq DESC LIMIT %s
            ) AS last ORDER BY last.seq DESC LIMIT %s
        )) ORDER BY seq DESC
    """
    return select(Event, newest, [subjects, limit, limit])


def last_sealed_event() -> tuple[int, bytes] | None:
    """Return the number and hash of the last event of the newest segment, or None if there is no segment."""
    return next(iter(fetch("SELECT last, hash FROM audit_segment ORDER BY last DESC LIMIT 1")), None)


def has_event(seq: int, digest: bytes) -> bool:
    """Return whether the database has event `seq` with this hash."""
    return bool(execute("SELECT FROM audit_event WHERE seq = %s AND hash = %s", [seq, digest]))


# --- the deletion table --------------------------------------------------------------------------------------------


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


def set_deletion_hold(*, attempt: str, party: bytes, state: str, held: str, is_waiting: bool) -> bool:
    """Set what a deletion waits for, if it is in this state. Return True if so."""
    condition = "attempt = %s AND party = %s AND state = %s"
    return bool(update(Deletion, condition, [attempt, party, str(state)], {"held": held, "is_waiting": is_waiting}))


def update_deletion_later(deletion: Deletion, fields: dict[str, Any]) -> None:
    """Set fields of a deletion in the database, together with the transaction's next statement or its commit."""
    update_later(deletion, fields)


# --- holdings -------------------------------------------------------------------------------------------------------


def mark_replaced_later(key_id: UUID, *, gid: bytes, new_gid: bytes) -> None:
    """Record that `new_gid` has replaced `gid`, so that its shares are not parked. Make the key's holdings due.

    A new share that is recorded as lost keeps its row, as a present share. Copies of parked shares become present too.
    Automatic backups become due a minute later, because most are deleted by then.
    """
    query = """
        WITH kept AS (
                UPDATE audit_holding AS new SET kind = 'share', origin = gid, is_old = false, due_at = NULL
                 WHERE key_id = %s AND gid = %s AND kind = 'parked' AND lost_at IS NOT NULL AND ended_at IS NULL
                   AND NOT EXISTS (SELECT FROM audit_holding AS later WHERE later.kind = 'share'
                                      AND (later.key_id, later.gid, later.party) = (new.key_id, new.gid, new.party))
                RETURNING id),
             rescued AS (UPDATE audit_holding AS copy SET is_old = false, refused_at = NULL
                          WHERE key_id = %s AND gid = %s AND kind IN ('backup', 'stolen') AND is_old
                            AND EXISTS (SELECT FROM audit_holding AS new
                                         WHERE (new.key_id, new.gid, new.kind) = (copy.key_id, copy.gid, 'parked'))),
             unparked AS (DELETE FROM audit_holding
                           WHERE key_id = %s AND gid = %s AND kind = 'parked' AND id NOT IN (SELECT id FROM kept))
        UPDATE audit_holding SET is_old = is_old OR gid = %s, changed_at = now(),
               due_at = now() + CASE WHEN kind = 'automatic' THEN interval '1 minute' ELSE interval '0' END
         WHERE key_id = %s AND ended_at IS NULL AND gid <> %s
    """
    execute_later(query, [key_id, new_gid, key_id, new_gid, key_id, new_gid, gid, key_id, new_gid])


def declarations_about(key_id: UUID, origin: bytes) -> list[bytes]:
    """Return the encoded declarations about a generation, and about the parked shares that were to replace it."""
    query = (
        "SELECT declaration FROM audit_holding WHERE origin = %s AND key_id = %s AND declaration IS NOT NULL ORDER BY 1"
    )
    return [encoded for (encoded,) in fetch(query, [origin, key_id])]


def make_holdings_due() -> None:
    """Make all holdings due that wait for a later comparison. Skip those that another transaction is changing."""
    query = """
        UPDATE audit_holding SET due_at = now()
         WHERE id = ANY(ARRAY(SELECT id FROM audit_holding WHERE due_at > now() FOR UPDATE SKIP LOCKED))
    """
    execute(query, [])


# --- rights ---------------------------------------------------------------------------------------------------------


class TableAccess(Enum):
    """The things that a role may do with the rows of a table."""

    READ = auto()
    APPEND = auto()
    CHANGE = auto()


_RIGHTS = {
    TableAccess.READ: "SELECT",
    TableAccess.APPEND: "SELECT, INSERT",
    TableAccess.CHANGE: "SELECT, INSERT, UPDATE, DELETE",
}


def may_delete_events() -> bool:
    """Return whether the connection's role may delete events."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT has_table_privilege('audit_event', 'DELETE')")
        return bool(cursor.fetchone()[0])


def role_exists(role: str) -> bool:
    """Return whether the server has this role."""
    return bool(execute("SELECT FROM pg_roles WHERE rolname = %s", [role]))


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


def grant_table(role: str, table: str, access: TableAccess) -> None:
    """Give a role exactly this access to a table, and revoke all rights that every role has on it."""
    name, place = sql.Identifier(role), sql.Identifier(table)
    with connection.cursor() as cursor:
        cursor.execute(sql.SQL("REVOKE ALL ON {} FROM {}, PUBLIC").format(place, name))
        cursor.execute(sql.SQL("GRANT {} ON {} TO {}").format(sql.SQL(_RIGHTS[access]), place, name))


def newest_decision(kind: str, subjects: list[str], *, besides: list[str]) -> Decision | None:
    """Return the newest decision about one of these subjects whose state is not among `besides`, or None."""
    # Without the sum, PostgreSQL could walk through all decisions of this kind in the order of an index.
    condition = """
        kind = %s AND subject = ANY(%s) AND state <> ALL(%s) ORDER BY created_at + interval '0' DESC LIMIT 1
    """
    return next(iter(select(Decision, condition, [kind, subjects, list(map(str, besides))])), None)
