"""The SQL with which the benchmarks watch reshares and let time pass."""

from datetime import datetime
from typing import Any

import psycopg

Connection = psycopg.Connection[Any]


def has_ended(connection: Connection, key_id: str) -> bool:
    """Return whether a vertex has ended the sessions of a share, and the reshares that these sessions began."""
    query = """
        SELECT NOT EXISTS (
            SELECT FROM keys_protocolsession AS session LEFT JOIN reshare_reshare AS reshare ON session_id = session.id
             WHERE share_id = %s AND (finished_at IS NULL OR reshare.id IS NOT NULL AND ended_at IS NULL))
    """
    return connection.execute(query, [key_id]).fetchone() == (True,)


def is_at_rest(connection: Connection, since: datetime) -> bool:
    """Return whether a vertex has ended all sessions, reshares and plans that it has begun since a time."""
    query = """
        SELECT NOT EXISTS (SELECT FROM keys_protocolsession WHERE finished_at IS NULL AND created_at >= %(since)s)
           AND NOT EXISTS (SELECT FROM reshare_reshare WHERE ended_at IS NULL AND created_at >= %(since)s)
           AND NOT EXISTS (SELECT FROM peers_plan WHERE ended_at IS NULL AND created_at >= %(since)s)
    """
    return connection.execute(query, {"since": since}).fetchone() == (True,)


def repeated_attempts(connection: Connection, since: datetime) -> int:
    """Return how many attempts the keys of a vertex's plans since a time have needed beyond one each."""
    query = """
        SELECT coalesce(sum(attempts - 1), 0) FROM peers_plannedkey JOIN peers_plan ON peers_plan.id = plan_id
         WHERE attempts > 0 AND peers_plan.created_at >= %s
    """
    [(repeated,)] = connection.execute(query, [since])
    return int(repeated)


def plan_steps(connection: Connection, since: datetime) -> int:
    """Return how many steps a vertex's plans since a time have taken."""
    [(steps,)] = connection.execute("SELECT coalesce(sum(steps), 0) FROM peers_plan WHERE created_at >= %s", [since])
    return int(steps)


def install_statement_statistics(connection: Connection) -> None:
    """Let `statements_of` read the server's counts in this database."""
    connection.execute("CREATE EXTENSION IF NOT EXISTS pg_stat_statements")


def statements_of(connection: Connection, role: str) -> int:
    """Return how many statements a role has run in this database, including `BEGIN` and `COMMIT`."""
    query = """
        SELECT coalesce(sum(calls), 0) FROM pg_stat_statements(false) JOIN pg_database ON pg_database.oid = dbid
         WHERE datname = current_database() AND userid = %s::regrole
    """
    [(calls,)] = connection.execute(query, [role])
    return int(calls)


def undecided_moves(connection: Connection, since: datetime) -> list[str]:
    """Return the ids of the moves about which a vertex has asked its operators since a time, and that still wait."""
    query = "SELECT subject FROM audit_decision WHERE kind = 'move' AND state = 'proposed' AND created_at >= %s"
    return [move_id for (move_id,) in connection.execute(query, [since])]


def active_keys(connection: Connection) -> set[str]:
    """Return the public keys (hex) of a vertex's shares that can sign."""
    query = "SELECT encode(public_key, 'hex') FROM keys_keyshare WHERE state = 'active'"
    return {public_key for (public_key,) in connection.execute(query)}


def may_confirm(connection: Connection, key_id: str) -> bool:
    """Return whether an operator may confirm the deletion of this share."""
    query = "SELECT EXISTS (SELECT FROM audit_deletion WHERE key_id = %s AND own AND ready_at IS NOT NULL)"
    return connection.execute(query, [key_id]).fetchone() == (True,)


def erasure_times(connection: Connection, since: datetime) -> list[datetime]:
    """Return the times at which shares were erased since then."""
    return [at for (at,) in connection.execute("SELECT erased_at FROM keys_keyshare WHERE erased_at > %s", [since])]


def first_release(connection: Connection, since: datetime) -> datetime:
    """Return the time of the first signature share from a share that has become active since then."""
    query = """SELECT min(time) FROM audit_event JOIN keys_keyshare AS share ON subject = share.id::text
                WHERE action = 'sign.released' AND activated_at > %s"""
    at: datetime
    [(at,)] = connection.execute(query, [since])
    return at


def record_exports(connection: Connection) -> None:
    """Record a backup of each active share. Real ones would add the letters about their ledger entries."""
    connection.execute("""
        INSERT INTO keys_shareexport (share_id, caller, kind, created_at)
        SELECT id, 'admin', 'backup', now() FROM keys_keyshare WHERE state = 'active'
    """)


def ready_deletions(connection: Connection) -> int:
    """Return the number of old shares, at any vertex, whose reshares have stored all new shares."""
    [(number,)] = connection.execute("SELECT count(*) FROM audit_deletion WHERE ready_at IS NOT NULL")
    return int(number)


def pass_deadlines(connection: Connection) -> None:
    """Make a vertex's reshares, their sessions and their plans older than the default time for votes."""
    week = "interval '7 days 1 minute'"
    connection.execute(f"UPDATE keys_protocolsession SET created_at = created_at - {week} WHERE finished_at IS NULL")
    connection.execute(f"UPDATE peers_plan SET deadline = deadline - {week}, due_at = now() WHERE ended_at IS NULL")
    connection.execute(f"UPDATE reshare_reshare SET began_at = began_at - {week}, hello_at = hello_at - {week}")


def remains_of_aborts(connection: Connection) -> tuple[int, int, int]:
    """Return the numbers of a vertex's reshares that are not aborted, of those not ended, and of its sessions."""
    query = """
        SELECT count(*) FILTER (WHERE state <> 'aborted'), count(*) FILTER (WHERE ended_at IS NULL),
               (SELECT count(*) FROM keys_protocolsession WHERE finished_at IS NULL)
          FROM reshare_reshare WHERE rid IS NOT NULL
    """
    [(undecided, unended, sessions)] = connection.execute(query)
    return undecided, unended, sessions


def is_active(connection: Connection, key_id: str) -> bool:
    """Return whether a share is active."""
    return connection.execute("SELECT state FROM keys_keyshare WHERE id = %s", [key_id]).fetchone() == ("active",)


def is_clean(connection: Connection, key_id: str) -> bool:
    """Return whether the reshare that has replaced a share is clean."""
    query = "SELECT FROM reshare_reshare WHERE old_share_id = %s AND state = 'clean'"
    return connection.execute(query, [key_id]).fetchone() is not None


def open_reshare(connection: Connection, key_id: str) -> str | None:
    """Return the id of the reshare that waits for a decision about this share."""
    query = """
        SELECT reshare.id::text FROM reshare_reshare AS reshare
          JOIN audit_deletion ON attempt = encode(rid, 'hex') AND key_id = old_share_id AND ready_at IS NOT NULL
         WHERE old_share_id = %s AND reshare.state = 'voting'
    """
    return next((reshare_id for (reshare_id,) in connection.execute(query, [key_id])), None)


def has_open_reshare(connection: Connection, key_id: str) -> bool:
    """Return whether a reshare waits for a decision about this share."""
    return open_reshare(connection, key_id) is not None


def age_reshares(connection: Connection) -> None:
    """Make a vertex's open reshares, their sessions and their holdings a day old, and make their periodic work due."""
    then = "now() - interval '1 day'"
    connection.execute(f"UPDATE reshare_reshare SET began_at = {then}, hello_at = {then} WHERE ended_at IS NULL")
    connection.execute(f"UPDATE audit_holding SET changed_at = {then}, due_at = now() WHERE due_at IS NOT NULL")
    connection.execute(
        f"UPDATE keys_protocolsession SET created_at = {then}, poll_at = now() WHERE finished_at IS NULL"
    )


def has_due_work(connection: Connection) -> bool:
    """Return whether a session or a holding is due, or a worker has a session."""
    query = """
        SELECT FROM keys_protocolsession WHERE finished_at IS NULL AND (poll_at <= now() OR lease_until IS NOT NULL)
         UNION ALL SELECT FROM audit_holding WHERE due_at <= now()
    """
    return connection.execute(query).fetchone() is not None


def spread_due_times(connection: Connection) -> None:
    """Spread the next polls of sessions, and the next comparisons of generations, evenly over their longest pause."""
    _spread(connection, "keys_protocolsession", "poll_at", "id")
    _spread(connection, "audit_holding", "due_at", "origin")


def spread_rare_polls(connection: Connection) -> None:
    """Spread the times after which waiting reshares are polled although they have no news."""
    _spread(connection, "reshare_reshare", "poll_at", "id")


def _spread(connection: Connection, table: str, column: str, unit: str) -> None:
    connection.execute(f"""
        WITH due AS (SELECT {unit} AS unit, max({column}) AS at FROM {table} WHERE {column} > now() GROUP BY 1),
             spread AS (SELECT unit, (max(at) OVER () - now()) * (row_number() OVER () - 0.5) / count(*) OVER ()
                            AS pause FROM due)
        UPDATE {table} SET {column} = now() + pause FROM spread WHERE {unit} = unit AND {column} > now()
    """)


def expire_a_lease(connection: Connection) -> tuple[str, int]:
    """Leave a waiting session as a dead worker would, at the end of its lease. Return its id and its fence."""
    query = """
        UPDATE keys_protocolsession SET lease_until = now() WHERE id = (
            SELECT id FROM keys_protocolsession WHERE finished_at IS NULL AND lease_until IS NULL AND NOT woken
             ORDER BY poll_at DESC LIMIT 1)
        RETURNING id::text, fence
    """
    [(session_id, fence)] = connection.execute(query)
    return session_id, fence


def fence_of(connection: Connection, session_id: str) -> int:
    """Return how often workers have claimed a session."""
    [(fence,)] = connection.execute("SELECT fence FROM keys_protocolsession WHERE id = %s", [session_id])
    return int(fence)


def bring_deadlines_forward(connection: Connection, *, first: float, every: float) -> None:
    """Let the time for votes of the open reshares end in `first` seconds, and then `every` seconds. Poll them now."""
    query = """
        UPDATE reshare_reshare SET began_at = now() + (%s + %s * (number - 1) - vote_by) * interval '1 second'
          FROM (SELECT id AS due, row_number() OVER () AS number FROM reshare_reshare WHERE state = 'voting') AS open
         WHERE id = due
    """
    connection.execute(query, [first, every])
    connection.execute("UPDATE keys_protocolsession SET poll_at = now() WHERE finished_at IS NULL")


def noticed_deadlines(connection: Connection) -> dict[str, float]:
    """Return the seconds since the deadline of each reshare that has the alarm `hung`, by its id."""
    query = """
        SELECT id::text, extract(epoch FROM now() - began_at)::float - vote_by FROM reshare_reshare
         WHERE alarms ? 'hung'
    """
    return dict(connection.execute(query).fetchall())
