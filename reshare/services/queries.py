"""The SQL of the start of a reshare, of a move's progress, and of the check of PostgreSQL's settings."""

from collections.abc import Collection
from uuid import UUID

from django.db import connection

from reshare.models import MovedKey, Reshare
from vertex.postgres.rows import fetch, insert


def insert_attempt_later(row: Reshare) -> None:
    """Insert an attempt with the transaction's next statement. Unlike `save`, date it by the database's clock."""
    insert(row)


def attempts_of_operation(operation_id: UUID) -> list[UUID]:
    """Return the id of the attempt that a call has started, if there is one."""
    query = """
        SELECT attempt.id FROM reshare_reshare AS attempt
          JOIN keys_protocolsession AS session ON session.id = session_id WHERE operation_id = %s
    """
    return [attempt_id for (attempt_id,) in fetch(query, [operation_id])]


def keys_with_last_attempt(
    move_id: UUID,
) -> list[tuple[MovedKey, str | None, str | None, dict[str, str] | None, list[str], bool]]:
    """Return each key of a move, with the state, the `rid` (hex) and the session's error of its last attempt.

    Then follow the keygen ids of its old parties that have not erased their shares, and whether all these are lost.
    """
    query = """
        SELECT {key}, attempt.state, encode(rid, 'hex'), session.error,
               ARRAY(SELECT keygen_id::text FROM audit_deletion AS deletion
                      WHERE deletion.attempt = encode(rid, 'hex') AND deletion.state <> 'erased'),
               coalesce(attempt.state = 'complete' AND lost_at IS NOT NULL, false)
          FROM reshare_movedkey AS key
          LEFT JOIN LATERAL (SELECT state, rid, session_id, lost_at FROM reshare_reshare WHERE moved_id = key.id
                              ORDER BY created_at DESC LIMIT 1) AS attempt ON true
          LEFT JOIN keys_protocolsession AS session ON session.id = session_id
         WHERE move_id = %s ORDER BY key.id
    """
    return fetch(query, [move_id], key=MovedKey)


def keys_by_last_attempt(move_ids: Collection[UUID]) -> list[tuple[UUID, str | None, bool, int]]:
    """Return the number of keys for each move, state of the last attempt, and whether the key is refused."""
    query = """
        SELECT move_id, attempt.state, refused <> '', count(*) FROM reshare_movedkey AS key
          LEFT JOIN LATERAL (SELECT state FROM reshare_reshare WHERE moved_id = key.id
                              ORDER BY created_at DESC LIMIT 1) AS attempt ON true
         WHERE move_id = ANY(%s::uuid[]) GROUP BY 1, 2, 3
    """
    return fetch(query, [list(move_ids)])


def database_setting(name: str) -> str:
    """Return the value that a setting of PostgreSQL has for this connection."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT current_setting(%s)", [name])
        return str(cursor.fetchone()[0])
