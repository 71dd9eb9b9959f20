"""The SQL of protocol sessions: claims, writes under a lease, news from the relay, and stored messages."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import timedelta
from itertools import groupby
from operator import itemgetter
from typing import Any
from uuid import UUID

from django.db.models import Model

from keys.models import KeyShare, Operation, PartyIdentity, ProtocolSession, SessionMessage
from vertex.postgres.rows import (
    attach,
    execute,
    execute_later,
    fetch,
    fetch_each,
    insert,
    now_plus,
    select,
    update,
    update_statement,
)

# Without `IS TRUE`, PostgreSQL would look for one session among all unfinished ones, and not by its id.
_UNFINISHED = "(finished_at IS NULL) IS TRUE"
_HELD = f"id = %s AND fence = %s AND {_UNFINISHED}"  # this worker still holds the lease
_AWAITS_ROOM = "state IN ('joining', 'waiting') AND deadline > statement_timestamp()"
_CLAIMABLE = """
    kind = ANY(%s) AND woken AND (lease_until IS NULL OR lease_until < now())
    AND (state IN ('ready', 'running', 'settling') OR state = 'joining' AND deadline > now())
"""
_WITHIN_LIMIT = """
    AND %s > (SELECT count(*) FROM keys_protocolsession AS other
               WHERE kind = ANY(%s) AND finished_at IS NULL AND lease_until > now() AND other.peer = session.peer
                 AND (session.peer <> '' OR other.share_id = session.share_id
                      OR (SELECT user_id FROM keys_keyshare WHERE id = other.share_id)
                       = (SELECT user_id FROM keys_keyshare WHERE id = session.share_id)))
"""
_LOADED = """
    SELECT {session}, {share}, {identity}, {operation} FROM claimed AS session
      JOIN keys_keyshare AS share ON share.id = session.share_id
      JOIN keys_partyidentity AS identity ON identity.id = share.identity_id
      LEFT JOIN keys_operation AS operation ON operation.id = session.operation_id
"""
_STORE_MESSAGES = f"""
    WITH session AS (
        UPDATE keys_protocolsession SET round = %s, lease_until = now() + %s * interval '1 second'
         WHERE {_HELD} RETURNING id)
    INSERT INTO keys_sessionmessage (session_id, outbound, round, sender, receiver, sealed)
    SELECT session.id, %s, %s, sender, receiver, sealed
      FROM session, unnest(%s::bytea[], %s::bytea[], %s::bytea[]) AS message (sender, receiver, sealed)
    RETURNING round
"""  # noqa: S608 - both parts are constants


def insert_session(session: ProtocolSession, *, poll_in: float) -> None:
    """Insert a new session with the transaction's next statement. Its time to poll comes in `poll_in` seconds."""
    insert(session, poll_at=now_plus(poll_in))


def claim(kinds: list[str], session_id: UUID | None, *, seconds: float, limit: int | None) -> ProtocolSession | None:
    """Lease the session with this id, or else the next one of these kinds, for `seconds`. Return it as `load` does.

    Skip sessions without work, and those of a user or a peer that has `limit` leased sessions.
    """
    condition, given = _CLAIMABLE, [seconds, kinds]
    if limit is not None:
        condition, given = condition + _WITHIN_LIMIT, [*given, limit, kinds]
    if session_id is not None:
        condition, given = f"{condition} AND {_UNFINISHED} AND id = %s", [*given, session_id]
    else:
        condition = f"""
            id = (SELECT id FROM keys_protocolsession AS session WHERE {condition} AND finished_at IS NULL
                   ORDER BY filled NULLS LAST, created_at LIMIT 1 FOR UPDATE SKIP LOCKED)
        """  # noqa: S608 - all parts are constants
    # The claim of a signature doesn't wait for the disk. If the database crashes, two workers may thus get the same
    # fence. Only one of them can store a sid (`Lease.store_sid`), and that commit also makes the claim durable.
    claimed = f"""
        WITH claimed AS (
            UPDATE keys_protocolsession AS session
               SET fence = fence + 1, woken = false, lease_until = now() + %s * interval '1 second' WHERE {condition}
            RETURNING *, CASE kind WHEN 'sign' THEN set_config('synchronous_commit', 'off', true) END)
    """  # noqa: S608 - all parts are constants
    return _load(claimed, given)


def renew_leases(leases: Sequence[tuple[UUID, int]], *, seconds: float) -> None:
    """Let these leases, each given by its session and fence, last for another `seconds`.

    Skip those that were released or taken over. Also skip locked rows, so that one session can't hold up the others.
    """
    query = f"""
        UPDATE keys_protocolsession SET lease_until = now() + %s * interval '1 second'
         WHERE id = (SELECT id FROM keys_protocolsession WHERE {_HELD} AND lease_until IS NOT NULL
                        FOR NO KEY UPDATE SKIP LOCKED)
    """  # noqa: S608 - the condition is a constant
    fetch_each(query, [[seconds, *lease] for lease in leases])


def load(session_id: UUID) -> ProtocolSession | None:
    """Return a session with its share, the share's identity and the call."""
    return _load("WITH claimed AS (SELECT * FROM keys_protocolsession WHERE id = %s)", [session_id])


def _load(claimed: str, parameters: list[Any]) -> ProtocolSession | None:
    """Return the session that the SQL clause `WITH claimed AS (...)` finds, or None."""
    models: dict[str, type[Model]] = {"session": ProtocolSession, "share": KeyShare, "identity": PartyIdentity}
    session: ProtocolSession
    for session, share, identity, operation in fetch(claimed + _LOADED, parameters, **models, operation=Operation):
        attach(session, share=share, operation=operation)
        attach(share, identity=identity)
        return session
    return None


@dataclass(slots=True)
class SessionUpdate:
    """New values for fields of a session. They are stored only if the lease with this `fence` is still held.

    With `without_sid`, the session must also have no sid. With `not_in_round`, it must be in another round.
    """

    session_id: UUID
    fence: int
    fields: dict[str, Any]
    without_sid: bool = False
    not_in_round: int | None = None


@dataclass(slots=True)
class Messages:
    """Encrypted messages of one round. They are stored only if the lease with this `fence` is still held.

    The session then is in this round, and the lease lasts for another `lease_seconds`.
    """

    session_id: UUID
    fence: int
    lease_seconds: float
    outbound: bool
    round: int
    senders: list[bytes]
    receivers: list[bytes]
    sealed: list[bytes]


def write_each(writes: Sequence[SessionUpdate | Messages]) -> list[bool]:
    """Store these writes in order, and return whether each was stored. Neighbours of one form share a round trip."""
    alike = groupby(map(_write_statement, writes), key=itemgetter(0))
    return [bool(rows) for sql, group in alike for rows in fetch_each(sql, [values for _, values in group])]


def change_later(change: SessionUpdate, *, if_refused: Exception) -> None:
    """Store a change with the transaction's next statement, which raises `if_refused` if the change was not stored."""
    execute_later(*_change_statement(change), if_no_row=if_refused)


def _write_statement(write: SessionUpdate | Messages) -> tuple[str, list[Any]]:
    if isinstance(write, SessionUpdate):
        sql, values = _change_statement(write)
        return f"{sql} RETURNING fence", values
    session = [write.round, write.lease_seconds, write.session_id, write.fence]
    return _STORE_MESSAGES, [*session, write.outbound, write.round, write.senders, write.receivers, write.sealed]


def _change_statement(change: SessionUpdate) -> tuple[str, list[Any]]:
    condition = _HELD
    if change.without_sid:
        condition += " AND sid IS NULL"
    if change.not_in_round is not None:
        condition += f" AND round <> {change.not_in_round:d}"
    return update_statement(ProtocolSession, condition, [change.session_id, change.fence], change.fields)


def release_to_wait(session_id: UUID, fence: int, *, room_size: int | None) -> bool:
    """Mark a joining session as waiting, and end the lease with this fence. Return whether the session was changed."""
    waiting = {"state": "waiting", "room_size": room_size, "lease_until": None}
    return bool(update(ProtocolSession, "id = %s AND fence = %s AND state = 'joining'", [session_id, fence], waiting))


def release_unless_woken(session_id: UUID, fence: int, *, poll_in: timedelta) -> bool:
    """End the lease with this fence, and set the time of the next poll. Return False if the session is woken."""
    statement = f"""
        UPDATE keys_protocolsession SET lease_until = NULL, poll_at = statement_timestamp() + %s
         WHERE {_HELD} AND NOT woken
    """  # noqa: S608 - the condition is a constant
    return bool(execute(statement, [poll_in, session_id, fence]))


def mark_waiting(session_id: UUID, *, room_size: int | None) -> None:
    """Mark a session as waiting, if it is still joining."""
    update(ProtocolSession, "id = %s AND state = 'joining'", [session_id], {"state": "waiting", "room_size": room_size})


def awaiting_room(room: str) -> list[ProtocolSession]:
    """Return the sessions that wait for this room to fill, and whose deadline has not passed."""
    return select(ProtocolSession, f"room = %s AND {_AWAITS_ROOM}", [room])


def mark_ready(session_id: UUID, *, filled: int | None, room_size: int, seconds: float) -> bool:
    """Mark a session as ready and woken, with a deadline in `seconds`. Return False if it no longer awaits its room."""
    ready = {"state": "ready", "filled": filled, "room_size": room_size, "woken": True, "poll_at": None}
    deadline = {"deadline": now_plus(seconds)}
    return bool(update(ProtocolSession, f"id = %s AND {_AWAITS_ROOM}", [session_id], ready | deadline))


def wake(session_id: UUID, *, keep_poll_at: bool) -> list[ProtocolSession]:
    """Mark a session as woken, unless it has ended. Return a list with this session if no worker has its lease."""
    return _wake("id = %s", [session_id], keep_poll_at=keep_poll_at)


def wake_rooms(rooms: Collection[str]) -> list[ProtocolSession]:
    """Wake the running and settling sessions of these rooms that are not woken yet. Return those without a lease."""
    return _wake("room = ANY(%s) AND state IN ('running', 'settling') AND NOT woken", [list(rooms)], keep_poll_at=False)


def _wake(condition: str, parameters: list[Any], *, keep_poll_at: bool) -> list[ProtocolSession]:
    """Wake all unfinished sessions that meet a condition in SQL. Lock them in the same order as a batch does."""
    query = f"""
        UPDATE keys_protocolsession AS session SET woken = true, poll_at = CASE WHEN %s THEN poll_at END
         WHERE id = ANY(ARRAY(SELECT id FROM keys_protocolsession WHERE {_UNFINISHED} AND {condition}
                               ORDER BY id FOR NO KEY UPDATE))
        RETURNING {{session:-params-posted-settled}}, lease_until > statement_timestamp()
    """  # noqa: S608 - all conditions are in this module
    woken = fetch(query, [keep_poll_at, *parameters], session=ProtocolSession)
    return [session for session, is_claimed in woken if not is_claimed]


def has_work(session_id: UUID) -> bool:
    """Return whether a session is woken and has not ended."""
    query = "SELECT FROM keys_protocolsession WHERE id = %s AND woken AND finished_at IS NULL"
    return bool(execute(query, [session_id]))


def unfinished_protocols(share_id: UUID, *, besides: UUID | None) -> list[ProtocolSession]:
    """Return a share's key generations, imports and reshares that have neither ended nor begun to settle."""
    condition = """
        share_id = %s AND id IS DISTINCT FROM %s AND finished_at IS NULL
           AND kind IN ('keygen', 'import', 'reshare') AND state <> 'settling'
    """
    return select(ProtocolSession, condition, [share_id, besides])


def sessions_in(room: str) -> list[ProtocolSession]:
    """Return a room's sessions that have not ended, with their shares."""
    query = """
        SELECT {session:-sealed_seed}, {share:-sealed_share} FROM keys_protocolsession AS session
          JOIN keys_keyshare AS share ON share.id = share_id WHERE room = %s AND finished_at IS NULL
    """
    found = fetch(query, [room], session=ProtocolSession, share=KeyShare)
    for session, share in found:
        attach(session, share=share)
    return [session for session, _ in found]


def messages_of(session_id: UUID) -> list[SessionMessage]:
    """Return the messages of a session, in the order in which they were stored."""
    return select(SessionMessage, "session_id = %s ORDER BY id", [session_id])


def delete_messages(session_id: UUID) -> None:
    """Delete all stored messages of a session."""
    execute("DELETE FROM keys_sessionmessage WHERE session_id = %s", [session_id])


def receipts_and_statements(
    subjects: list[bytes], sid: bytes | memoryview | None, *, receipt_prefix: str, statement_prefix: str
) -> dict[str, bytes]:
    """Return the receipts about these subjects and the statements about `sid`, each by its prefix and hash (hex)."""
    query = """
        SELECT %s || encode(fingerprint, 'hex'), encoded FROM keys_receipt WHERE subject = ANY(%s)
         UNION ALL SELECT %s || encode(digest, 'hex'), preimage FROM keys_statement WHERE subject = %s
    """
    return dict(fetch(query, [receipt_prefix, subjects, statement_prefix, sid]))


def set_lock_timeout(milliseconds: int) -> None:
    """Limit the time for which each statement of this connection waits for a lock, until `reset_lock_timeout`."""
    execute(f"SET lock_timeout = {milliseconds:d}")


def reset_lock_timeout() -> None:
    """Undo `set_lock_timeout`."""
    execute("RESET lock_timeout")


def set_local_lock_timeout_later(milliseconds: int) -> None:
    """Limit the wait for a lock until the transaction ends. The limit is sent with the transaction's next statement."""
    execute_later(f"SET LOCAL lock_timeout = {milliseconds:d}")
