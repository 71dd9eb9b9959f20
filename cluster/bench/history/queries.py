"""The SQL that reads and copies the rows of any table, in the database of a vertex with one key."""

import json
from typing import Any

from psycopg import sql

from cluster.bench.queries import Connection


def all_rows(connection: Connection) -> dict[tuple[str, str], str]:
    """Return each row as JSON, by its table and its primary key."""
    tables = """
        SELECT conrelid::regclass::text, array_agg(attname::text ORDER BY attnum) FROM pg_constraint
          JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY(conkey)
         WHERE contype = 'p' AND connamespace = 'public'::regnamespace GROUP BY 1
    """
    query, found = sql.SQL("SELECT ROW({})::text, to_json(whole)::text FROM {} AS whole"), dict[tuple[str, str], str]()
    for table, key in connection.execute(tables).fetchall():
        rows = connection.execute(query.format(sql.SQL(", ").join(map(sql.Identifier, key)), sql.Identifier(table)))
        found |= {(table, name): row for name, row in rows}
    return found


def insert(connection: Connection, table: str, rows: list[dict[str, Any]]) -> None:
    """Insert rows that `all_rows` has returned, with new serial numbers. Events continue the log's chain."""
    if table == "audit_event":
        events = [(row["action"], row["actor"], row["subject"], [json.dumps(row["data"])]) for row in rows]
        connection.cursor().executemany("SELECT audit_append(%s, %s, %s, %s::text[])", events)
        return
    listed = "SELECT column_name FROM information_schema.columns WHERE table_name = %s AND is_identity = 'NO'"
    columns = sql.SQL(", ").join(sql.Identifier(name) for (name,) in connection.execute(listed, [table]))
    query = sql.SQL("INSERT INTO {0} ({1}) SELECT {1} FROM json_populate_recordset(NULL::{0}, %s::json)")
    connection.execute(query.format(sql.Identifier(table), columns), [json.dumps(rows)])


def active_share(connection: Connection) -> tuple[str, str]:
    """Return the id and the `gid` (hex) of the share that signs."""
    query = "SELECT id::text, encode(gid, 'hex') FROM keys_keyshare WHERE state = 'active'"
    [(share_id, gid)] = connection.execute(query)
    return share_id, gid


def count_shares(connection: Connection) -> int:
    """Return the number of shares."""
    [(number,)] = connection.execute("SELECT count(*) FROM keys_keyshare")
    return int(number)


def analyze(connection: Connection) -> None:
    """Do now what PostgreSQL would have done over the months."""
    connection.execute("VACUUM (ANALYZE)")


def spread_generations(connection: Connection) -> None:
    """Date the shares and reshares back as if the key had been refreshed daily."""
    connection.execute("""
        UPDATE keys_keyshare AS share SET created_at = created_at - age, quarantined_at = quarantined_at - age,
               activated_at = activated_at - age, erased_at = erased_at - age + interval '1 day'
          FROM (SELECT id, (max(generation) OVER () - generation) * interval '1 day' AS age FROM keys_keyshare) AS aged
         WHERE aged.id = share.id
    """)
    connection.execute("""
        UPDATE reshare_reshare SET completed_at = share.erased_at FROM keys_keyshare AS share
         WHERE share.id = old_share_id AND completed_at IS NOT NULL
    """)
