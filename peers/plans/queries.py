"""The SQL of plans."""

from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from peers.models import PlannedKey
from reshare.models import MovedKey
from vertex.postgres.rows import execute, fetch, update_later

_SLOTS_LOCK = 0x736C_6F74  # "slot" in ASCII


class Seen(NamedTuple):
    """The rows to which a planned key refers. All but `left_out` and the shares are about its last attempt."""

    left_out: str | None  # the reason why the move no longer covers the key
    share: str | None  # the share's state
    session_id: UUID | None
    session: str | None  # the session's state
    filled: bool
    error: str | None
    reshare: str | None  # the reshare's state
    run: str | None
    rid: str | None
    new_share_id: UUID | None
    relay: str | None  # the session's relay now
    first_relay: str | None
    opened_at: datetime | None  # when the session was stored
    round: int | None
    never_met: bool  # whether the session has ended without a full room, and not by a party's refusal
    successor: str | None  # the state of the new party's share, if this vertex renews


def keys_with_attempts(plan_id: UUID) -> list[tuple[PlannedKey, Seen]]:
    """Return the keys of a plan in their order, without their party proofs."""
    query = """
        SELECT {key:-seats}, moved.refused, share.state, session.id, session.state, session.filled IS NOT NULL,
               session.error ->> 'err_msg', attempt.state, attempt.run, encode(attempt.rid, 'hex'),
               attempt.new_share_id, session.relay, coalesce(session.relays ->> 0, session.relay), session.created_at,
               session.round,
               (session.filled IS NULL AND (session.is_late OR session.error ->> 'err_type' = 'not_ready')) IS TRUE,
               (SELECT state FROM keys_keyshare WHERE id = key.successor_id)
          FROM peers_plannedkey AS key
          LEFT JOIN reshare_movedkey AS moved ON moved.id = key.moved_id
          LEFT JOIN keys_keyshare AS share ON share.id = key.share_id
          LEFT JOIN LATERAL (SELECT id, state, filled, error, relay, params -> 'relays' AS relays, created_at, round,
                                    finished_at >= deadline AS is_late
                               FROM keys_protocolsession
                              WHERE room = key.room AND share_id = key.share_id
                                AND kind IN ('keygen', 'reshare', 'kit')
                              ORDER BY created_at DESC LIMIT 1) AS session ON key.room <> ''
          LEFT JOIN reshare_reshare AS attempt ON attempt.session_id = session.id
         WHERE plan_id = %s ORDER BY index
    """
    return [(key, Seen(*seen)) for key, *seen in fetch(query, [plan_id], key=PlannedKey)]


def try_lock_slots() -> bool:
    """Get the right to take slots until the transaction ends. Return False if another transaction has it.

    This never waits, so it has no place in the lock order.
    """
    return bool(fetch("SELECT pg_try_advisory_xact_lock(%s)", [_SLOTS_LOCK])[0][0])


def make_due(plan_id: UUID) -> None:
    """Make a plan's next step due, unless it is taking one now."""
    query = """
        UPDATE peers_plan SET due_at = now()
         WHERE id = (SELECT id FROM peers_plan WHERE id = %s FOR NO KEY UPDATE SKIP LOCKED)
    """
    execute(query, [plan_id])


def update_key_later(key: PlannedKey, fields: dict[str, Any]) -> None:
    """Set columns of a planned key in the transaction's next round trip."""
    update_later(key, fields)


def store_facts_later(key: PlannedKey, facts: dict[str, Any]) -> None:
    """Store what operators see about a moved key, in the transaction's next round trip."""
    update_later(MovedKey(pk=key.moved_id), {"facts": facts})
