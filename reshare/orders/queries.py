"""The SQL of orders about attempts and shares, and of approved moves."""

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import NamedTuple
from uuid import UUID

from django.db.models import Model

from audit.models import Holding
from keys.models import ApiUser, KeyShare, PartyIdentity, Policy, ProtocolSession
from reshare.models import Move, MovedKey, Reshare, SharingOrder
from vertex.postgres.rows import execute, execute_later, fetch, fetch_each, select, update_later

_PLACES_LOCK = 0x706C_6163  # the first half of the lock's number: "plac" in ASCII
# Each share `copied`, with the holding `held` of its backups.
_BACKUPS = """keys_keyshare AS copied JOIN keys_partyidentity AS own ON own.id = copied.identity_id
    JOIN audit_holding AS held
      ON (held.key_id, held.gid, held.party, held.kind) = (own.id, copied.gid, own.public, 'backup')"""
# The condition that the export `found` is not a backup whose destruction this party has declared.
EXPORT_STANDS = f"""(found.kind = 'whole key' OR NOT EXISTS (
    SELECT FROM {_BACKUPS} WHERE copied.id = found.share_id AND held.ended_at IS NOT NULL))"""
# The standing exports of the key `moved`, if its operators have not stated their destruction.
_KEPT = f"keys_shareexport AS found WHERE moved.keeps_exports AND found.share_id = moved.share_id AND {EXPORT_STANDS}"
# The `Brake` that suspends the confirmation of `attempt`, or NULL. A pause suspends only the move's own confirmations.
BRAKE = """CASE WHEN EXISTS (SELECT FROM keys_stop) THEN 'stopped'
     WHEN EXISTS (SELECT FROM reshare_movedkey AS key JOIN reshare_move AS move ON move.id = key.move_id
                   WHERE key.id = attempt.moved_id AND move.state <> 'approved'
                     AND attempt.orders -> 'confirm' ->> 'reason' = 'move ' || move.id) THEN 'paused' END"""
# The condition that the attempt `begun` counts against the pace of deletions. The parameter is `unanswered`.
_TAKES_PLACE = """begun.state IN ('voting', 'committed')
       AND (begun.state = 'committed'
            OR (begun.orders ? 'confirm' AND NOT begun.alarms ?| ARRAY['share_missing', 'pair_state_missing']
                AND EXISTS (
                SELECT FROM audit_deletion WHERE attempt = encode(begun.rid, 'hex') AND held = 'confirmation'))
            OR (begun.orders -> 'confirm' ->> 'at')::timestamptz > statement_timestamp() - %s * interval '1 second')
"""
# The condition that the move `other` shares the places of `move`. A large request has many moves of the same vertices.
_SHARES_PLACES = "(other.state = 'approved' AND other.vertices = nullif(move.vertices, jsonb_build_object()))"
# The number of deletions that `move` may confirm now. The parameters are `at_once` and `unanswered`.
_PLACES = f"""
    SELECT greatest(0, %s - count(*)) FROM reshare_reshare AS begun
     WHERE {_TAKES_PLACE} AND (SELECT other.id = move.id OR ({_SHARES_PLACES} AND begun.ended_at IS NULL)
              FROM reshare_movedkey AS key JOIN reshare_move AS other ON other.id = key.move_id
             WHERE key.id = begun.moved_id)
"""  # noqa: S608 - all parts are constants
# The deletions that wait for the places of a move, as many as are free. Each move has at least one row.
_READY = f"""
    SELECT {{owner}}, {{moved}}, moved.deletion,
           CASE WHEN EXISTS (SELECT FROM reshare_movedkey WHERE move_id = move.id AND keeps_exports) THEN move.id END
      FROM reshare_move AS move LEFT JOIN LATERAL (
        SELECT moved.*, deletion.id AS deletion FROM reshare_reshare AS attempt
          JOIN reshare_movedkey AS moved ON moved.id = attempt.moved_id
          JOIN reshare_move AS other ON other.id = moved.move_id
          JOIN audit_deletion AS deletion ON deletion.attempt = encode(rid, 'hex') AND deletion.key_id = moved.share_id
         WHERE (other.id = move.id OR {_SHARES_PLACES}) AND refused = '' AND attempt.state = 'voting'
           AND own AND deletion.state = 'pending' AND ready_at IS NOT NULL AND NOT EXISTS (SELECT FROM {_KEPT})
         ORDER BY attempt.public_key LIMIT ({_PLACES})) AS moved ON move.state = 'approved'
      LEFT JOIN reshare_move AS owner ON owner.id = moved.move_id
     WHERE move.id IN (SELECT move_id FROM reshare_movedkey WHERE id = ANY(%s))
"""  # noqa: S608 - all parts are constants
_HAS_PLACE = f"SELECT FROM reshare_move AS move WHERE ({_PLACES}) > 0 AND id = %s AND state = 'approved'"
_WITH_MOVE = "SELECT {move}, {key} FROM reshare_movedkey AS key JOIN reshare_move AS move ON move.id = move_id"
_WAITING = """
    SELECT move.id FROM keys_keyshare AS share
      JOIN reshare_movedkey AS key ON key.share_id = share.id JOIN reshare_move AS move ON move.id = move_id
     WHERE identity_id = %s AND refused = '' AND move.state = 'waiting' AND move.created_at > statement_timestamp() - %s
       AND new_parties <> '[]'
     ORDER BY move.created_at LIMIT 1
"""


class KeptKey(NamedTuple):
    """A key of a move whose old share has `exports` that operators have not stated as destroyed.

    `rid` (hex) is the attempt whose stored new shares can replace it, if there is one. `vote_ends` is None once that
    attempt needs no vote of this vertex.
    """

    share_id: UUID
    name: str
    public_key: str
    exports: int
    rid: str | None
    stored_at: datetime | None
    vote_ends: datetime | None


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


def brake_on(row_id: UUID) -> str | None:
    """Return the `BRAKE` of an attempt."""
    query = f"SELECT {BRAKE} FROM reshare_reshare AS attempt WHERE id = %s"  # noqa: S608 - all parts are constants
    return next((brake for (brake,) in fetch(query, [row_id])), None)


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


def due_attempts(now: datetime, latest: datetime) -> list[Reshare]:
    """Return up to 100 attempts that have begun but not ended, are due at `now`, and have no running session.

    An attempt is also due if its pause ends after `latest`, because the clock was then set back.
    """
    due = """
        rid IS NOT NULL AND ended_at IS NULL AND (poll_at IS NULL OR poll_at < %s OR poll_at > %s)
        AND NOT EXISTS (SELECT FROM keys_protocolsession WHERE id = session_id AND finished_at IS NULL) LIMIT 100
    """
    return select(Reshare, due, [now, latest], without="hellos")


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
    return [row for rows in found for row in rows]


def ready_deletions(
    moved_ids: Iterable[int], *, at_once: int, unanswered: float
) -> tuple[list[tuple[Move, MovedKey, UUID]], set[UUID]]:
    """Return the move, the key and the id of each deletion that the approved moves of these keys may confirm now.

    The approved moves of the same vertices have `at_once` places together, so their deletions are returned too. A
    committed reshare takes a place, and so does a vote of the last `unanswered` seconds. So does a vote that waits for
    a silent holder, which paces the challenges.
    Also return the ids of those moves in which operators keep exports.
    """
    rows = fetch(_READY, [at_once, unanswered, list(moved_ids)], owner=Move, moved=MovedKey)
    ready = {deletion: (move, key, deletion) for move, key, deletion, _ in rows if deletion is not None}
    return list(ready.values()), {keeping for *_, keeping in rows if keeping is not None}


def keys_with_kept_exports(move_id: UUID) -> list[KeptKey]:
    """Return the keys of a move whose exports operators have kept, unless the move has left them out.

    An attempt counts if it is committed, or if the move could confirm its deletion but for these exports. It never
    counts while a new holder is known to be lost or silent.
    """
    query = f"""
        SELECT moved.share_id, facts ->> 'name', facts ->> 'public_key', kept.number,
               stored.rid, stored.since, stored.vote_ends
          FROM reshare_movedkey AS moved JOIN reshare_move AS move ON move.id = moved.move_id
          CROSS JOIN LATERAL (SELECT count(*) AS number FROM {_KEPT}) AS kept
          LEFT JOIN LATERAL (
            SELECT deletion.attempt AS rid, coalesce(ready_at, began_at) AS since, exports_destroyed,
                   CASE attempt.state WHEN 'voting' THEN began_at + vote_by * interval '1 second' END AS vote_ends
              FROM reshare_reshare AS attempt JOIN audit_deletion AS deletion
                ON deletion.attempt = encode(attempt.rid, 'hex') AND deletion.key_id = moved.share_id
             WHERE attempt.moved_id = moved.id
               AND NOT attempt.alarms ?| ARRAY['share_missing', 'holder_silent', 'pair_state_missing']
               AND (attempt.state IN ('committed', 'complete', 'clean')
                    OR (attempt.state = 'voting' AND deletion.state = 'pending' AND ready_at IS NOT NULL
                        AND move.state = 'approved' AND refused = ''
                        AND began_at + vote_by * interval '1 second' > statement_timestamp()))
             ORDER BY attempt.created_at DESC LIMIT 1) AS stored ON true
         WHERE move.id = %s AND kept.number > 0 AND stored.exports_destroyed IS NOT TRUE
           AND (refused = '' OR stored.rid IS NOT NULL)
         ORDER BY moved.id
    """  # noqa: S608 - all parts are constants
    return [KeptKey(*row) for row in fetch(query, [move_id])]


def lock_backups(share_ids: Iterable[UUID]) -> dict[UUID, Holding]:
    """Lock the holdings of these shares' backups whose destruction is not stated. Return them by the share's id."""
    query = f"""
        SELECT {{held}}, copied.id FROM {_BACKUPS}
         WHERE copied.id = ANY(%s) AND held.ended_at IS NULL AND held.stated_at IS NULL
         ORDER BY held.key_id, held.party, held.id FOR UPDATE OF held
    """  # noqa: S608 - all parts are constants
    return {share_id: row for row, share_id in fetch(query, [list(share_ids)], held=Holding)}


def exports_stated_by_approvals() -> dict[UUID, int]:
    """Return the number of exports that approvals of moves and deletions have stated as destroyed, by share.

    Leave out the keys that a move had refused before its approval, and the shares that were exported after it.
    """
    query = """
        SELECT share_id, max(number) FROM (
            SELECT share_id, (facts ->> 'exports')::int AS number, approved_at AS at
              FROM reshare_movedkey JOIN reshare_move AS move ON move.id = move_id
             WHERE approved_at IS NOT NULL AND NOT keeps_exports AND facts ->> 'exports' <> '0'
               AND new_threshold > 0 AND EXISTS (
                   SELECT FROM audit_decision WHERE kind = 'move' AND subject = move.id::text AND state = 'taken'
                      AND coalesce(statement -> 'plan' -> 'keys' @> jsonb_build_array(
                              jsonb_build_object('public_key', facts -> 'public_key')), true))
            UNION ALL
            SELECT key_id, jsonb_array_length(statement -> 'exports'), decided_at
              FROM audit_deletion WHERE exports_destroyed) AS stated
         WHERE at > (SELECT max(created_at) FROM keys_shareexport WHERE share_id = stated.share_id)
         GROUP BY share_id
    """
    return dict(fetch(query, []))


def lock_move_later(move_id: UUID) -> None:
    """Lock a move's row until the transaction ends. The transaction's next statement waits for the lock."""
    execute_later("SELECT FROM reshare_move WHERE id = %s FOR NO KEY UPDATE", [move_id])


def lock_places_later(move_id: UUID) -> None:
    """Do what `lock_move_later` does, but first lock the places that the move shares with others."""
    query = """
        SELECT pg_advisory_xact_lock(%s::int, hashtext(vertices::text)) FROM reshare_move
         WHERE id = %s FOR NO KEY UPDATE
    """
    execute_later(query, [_PLACES_LOCK, move_id])


def move_has_place(move_id: UUID, *, at_once: int, unanswered: float) -> bool:
    """Return whether a move is approved and has a free place, counted as in `ready_deletions`."""
    return bool(execute(_HAS_PLACE, [at_once, unanswered, move_id]))


def free_bulk_places(bulk_id: UUID, *, at_once: int, unanswered: float) -> int:
    """Return how many deletions a bulk deletion may confirm now, counted as for a move.

    Those with the same holders share their places, because the same fault would leave all their keys unable to sign.
    """
    query = f"""
        SELECT greatest(0, %s - count(*)) FROM reshare_reshare AS begun WHERE {_TAKES_PLACE} AND EXISTS (
            SELECT FROM audit_deletion AS deletion
              JOIN reshare_bulkdeletionitem AS item ON item.deletion_id = deletion.id
              JOIN reshare_bulkdeletion AS bulk ON bulk.id = item.bulk_id
             WHERE attempt = encode(begun.rid, 'hex') AND key_id = begun.old_share_id
               AND item.state IN ('waiting', 'confirmed') AND bulk.decision_id IS NOT NULL
               AND bulk.change = (SELECT change FROM reshare_bulkdeletion WHERE id = %s))
    """  # noqa: S608 - all parts are constants
    [(places,)] = fetch(query, [at_once, unanswered, bulk_id])
    return int(places)


def try_lock_deletion(deletion_id: UUID) -> bool:
    """Lock a row of the deletion table if no other transaction has locked it. Return whether this succeeded."""
    return bool(execute("SELECT FROM audit_deletion WHERE id = %s FOR UPDATE SKIP LOCKED", [deletion_id]))


def conflicts_about(row: Reshare) -> list[list[list[str]]]:
    """Return `Reshare.conflicts` of each attempt of a party to replace the same shares."""
    query = "SELECT conflicts FROM reshare_reshare WHERE identity_id = %s AND gid = %s"
    return [conflicts for (conflicts,) in fetch(query, [row.identity_id, row.gid])]
