"""The SQL of orders about attempts and shares, and of approved moves."""

from collections.abc import Iterable
from datetime import datetime, timedelta
from uuid import UUID

from django.db.models import Model

from keys.models import ApiUser, KeyShare, PartyIdentity, Policy, ProtocolSession
from reshare.models import Move, MovedKey, Reshare, SharingOrder
from vertex.postgres.rows import execute, execute_later, fetch, fetch_each, select, update_later

# The number of deletions that `move` may confirm now. The parameters are `at_once` and `unanswered`.
_PLACES = """
    SELECT greatest(0, %s - count(*)) FROM reshare_reshare AS begun
     WHERE begun.state IN ('voting', 'committed')
       AND (SELECT move_id FROM reshare_movedkey WHERE id = begun.moved_id) = move.id
       AND (begun.state = 'committed'
            OR (begun.orders -> 'confirm' ->> 'at')::timestamptz > statement_timestamp() - %s * interval '1 second')
"""
# The deletions that wait for a move's confirmation, as many as it may confirm now.
_READY = f"""
    SELECT {{move}}, {{moved}}, moved.deletion FROM reshare_move AS move, LATERAL (
        SELECT moved.*, deletion.id AS deletion FROM reshare_reshare AS attempt
          JOIN reshare_movedkey AS moved ON moved.id = attempt.moved_id
          JOIN audit_deletion AS deletion ON deletion.attempt = encode(rid, 'hex') AND deletion.key_id = moved.share_id
         WHERE moved.move_id = move.id AND refused = '' AND attempt.state = 'voting'
           AND own AND deletion.state = 'pending' AND ready_at IS NOT NULL
         ORDER BY attempt.public_key LIMIT ({_PLACES})) AS moved
     WHERE move.id IN (SELECT move_id FROM reshare_movedkey WHERE id = ANY(%s)) AND move.state = 'approved'
"""  # noqa: S608 - both parts are constants
_HAS_PLACE = f"SELECT FROM reshare_move AS move WHERE ({_PLACES}) > 0 AND id = %s AND state = 'approved'"
# The condition that the export `found` is not a backup whose destruction this party has declared.
EXPORT_STANDS = """(found.kind = 'whole key' OR NOT EXISTS (
    SELECT FROM keys_keyshare AS copied JOIN keys_partyidentity AS own ON own.id = copied.identity_id
      JOIN audit_holding AS held ON (held.key_id, held.gid, held.party) = (own.id, copied.gid, own.public)
     WHERE copied.id = found.share_id AND held.kind = 'backup' AND held.ended_at IS NOT NULL))"""
_WITH_MOVE = "SELECT {move}, {key} FROM reshare_movedkey AS key JOIN reshare_move AS move ON move.id = move_id"
_WAITING = """
    SELECT move.id FROM keys_keyshare AS share
      JOIN reshare_movedkey AS key ON key.share_id = share.id JOIN reshare_move AS move ON move.id = move_id
     WHERE identity_id = %s AND refused = '' AND move.state = 'waiting' AND move.created_at > statement_timestamp() - %s
       AND new_parties <> '[]'
     ORDER BY move.created_at LIMIT 1
"""


def lock_attempt(rid: bytes, party: bytes) -> Reshare | None:
    """Lock a party's row of an attempt. Return it with its identity and session, or None if there is no such row."""
    query = """
        SELECT {attempt:-hellos}, {identity}, {session} FROM reshare_reshare AS attempt
          JOIN keys_partyidentity AS identity ON identity.id = identity_id
          LEFT JOIN keys_protocolsession AS session ON session.id = session_id
         WHERE rid = %s AND public = %s FOR UPDATE OF attempt
    """
    which = [rid, party]
    for row, identity, session in fetch(query, which, attempt=Reshare, identity=PartyIdentity, session=ProtocolSession):
        row.identity, row.session = identity, session
        return row
    return None


def store_orders_later(row: Reshare) -> None:
    """Store `row.orders`, together with the transaction's next statement."""
    update_later(row, {"orders": row.orders})


def attempt_with_policy(row_id: UUID) -> Reshare | None:
    """Return an attempt with its identity, session, old share and that share's policy. Return None without a share."""
    query = """
        SELECT {attempt}, {identity}, {old}, {policy}, {session} FROM reshare_reshare AS attempt
          JOIN keys_partyidentity AS identity ON identity.id = identity_id
          JOIN keys_keyshare AS old ON old.id = old_share_id
          LEFT JOIN keys_policy AS policy ON policy.id = old.policy_id
          LEFT JOIN keys_protocolsession AS session ON session.id = session_id
         WHERE attempt.id = %s
    """
    models: dict[str, type[Model]] = {"identity": PartyIdentity, "old": KeyShare, "policy": Policy}
    found = fetch(query, [row_id], attempt=Reshare, **models, session=ProtocolSession)
    if not found:
        return None
    [(row, identity, old, policy, session)] = found
    row.identity, row.old_share, row.session, old.policy = identity, old, session, policy
    return row


def due_attempts(now: datetime) -> list[Reshare]:
    """Return up to 100 attempts that have begun but not ended, are due at `now`, and have no running session."""
    due = """
        rid IS NOT NULL AND ended_at IS NULL AND (poll_at IS NULL OR poll_at < %s)
        AND NOT EXISTS (SELECT FROM keys_protocolsession WHERE id = session_id AND finished_at IS NULL) LIMIT 100
    """
    return select(Reshare, due, [now], without="hellos")


def sharing_orders_of(identity: bytes, gid: bytes) -> list[SharingOrder]:
    """Return all stored orders about a party's share of one generation."""
    query = """
        SELECT {given} FROM reshare_sharingorder AS given
          JOIN keys_partyidentity AS identity ON identity.id = identity_id
         WHERE public = %s AND gid = %s
    """
    return [row for (row,) in fetch(query, [identity, gid], given=SharingOrder)]


def decided_moves(
    share_id: UUID, gid: str, new_parties: list[str], new_threshold: int, *, within: timedelta
) -> list[tuple[Move, MovedKey]]:
    """Return at most one recently approved or rejected move of a share to this quorum, with its key.

    Prefer a move that is not rejected, then one that has not left out the key, then the latest approval. `gid` and
    `new_parties` are hex, and `new_parties` must be sorted.
    """
    query = f"""
        {_WITH_MOVE} WHERE share_id = %s AND new_parties = to_jsonb(%s::text[]) AND new_threshold = %s
           AND facts ->> 'gid' = %s AND (approved_at IS NOT NULL OR state = 'rejected')
           AND coalesce(approved_at, created_at) > statement_timestamp() - %s
         ORDER BY state = 'rejected', refused <> '', approved_at DESC LIMIT 1
    """
    return fetch(query, [share_id, new_parties, new_threshold, gid, within], move=Move, key=MovedKey)


def oldest_waiting_move(identity_id: UUID, *, within: timedelta) -> UUID | None:
    """Return the id of the oldest undecided move that names a share of this party and was requested recently.

    Moves through one vertex don't count, or a peer could block all reshares of a key. They have no new parties yet.
    """
    return next((move_id for (move_id,) in fetch(_WAITING, [identity_id, within])), None)


def move_and_key(moved_id: int) -> tuple[Move, MovedKey]:
    """Return the move of a key (`MovedKey`), and this key."""
    [(move, key)] = fetch(f"{_WITH_MOVE} WHERE key.id = %s", [moved_id], move=Move, key=MovedKey)
    return move, key


def shares_with_owner_and_exports(
    share_ids: Iterable[UUID],
) -> list[tuple[KeyShare, ApiUser, int, bool, bool]]:
    """Return each share that exists, with its user and the number of its standing exports, in one round trip.

    Then follow whether its key has kits, and whether any share of its generation was restored from a backup.
    """
    query = f"""
        SELECT {{share:-sealed_share-parties}}, {{owner}},
               (SELECT count(*) FROM keys_shareexport AS found WHERE share_id = share.id AND {EXPORT_STANDS}),
               EXISTS (SELECT FROM audit_kit AS kit WHERE kit.public_key = share.public_key),
               EXISTS (SELECT FROM audit_holding WHERE origin = share.gid AND kind = 'restored')
          FROM keys_keyshare AS share JOIN keys_apiuser AS owner ON owner.id = user_id WHERE share.id = %s
    """  # noqa: S608 - all parts are constants
    found = fetch_each(query, [[share_id] for share_id in share_ids], share=KeyShare, owner=ApiUser)
    return [row for each in found for row in each]


def ready_deletions(moved_ids: Iterable[int], *, at_once: int, unanswered: int) -> list[tuple[Move, MovedKey, UUID]]:
    """Return the move, the key and the id of each deletion that the approved moves of these keys may confirm now.

    A move has `at_once` places. A committed reshare takes one, and so does a vote of the last `unanswered` seconds.
    """
    return fetch(_READY, [at_once, unanswered, list(moved_ids)], move=Move, moved=MovedKey)


def lock_move_later(move_id: UUID) -> None:
    """Lock a move's row until the transaction ends. The transaction's next statement waits for the lock."""
    execute_later("SELECT FROM reshare_move WHERE id = %s FOR NO KEY UPDATE", [move_id])


def move_has_place(move_id: UUID, *, at_once: int, unanswered: int) -> bool:
    """Return whether a move is approved and has a free place, counted as in `ready_deletions`."""
    return bool(execute(_HAS_PLACE, [at_once, unanswered, move_id]))


def try_lock_deletion(deletion_id: UUID) -> bool:
    """Lock a row of the deletion ledger if no other transaction has locked it. Return whether this succeeded."""
    return bool(execute("SELECT FROM audit_deletion WHERE id = %s FOR UPDATE SKIP LOCKED", [deletion_id]))
