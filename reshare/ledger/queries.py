"""The SQL by which reshares find their holdings, and that which automatic backups need in every refresh."""

from collections.abc import Collection
from typing import NamedTuple
from uuid import UUID

from audit.models import Holding
from keys.models import BackupApproval, KeyShare, PartyIdentity
from reshare.models import Reshare
from vertex.postgres.rows import fetch, select


def unaccounted_generations() -> list[tuple[UUID, bytes]]:
    """Return the keys and generations whose attempts the ledger doesn't reflect.

    Such an attempt has ended without holdings. A clean one has left nothing if each DELETED has `exports` = 0.
    A stored holding may also have been ended by a DELETED that doesn't suffice: that of a restored copy, one that no
    vertex has signed, or one that reports an absent data key.
    """
    query = """
        SELECT DISTINCT identity_id, gid FROM reshare_reshare AS attempt
         WHERE new_gid IS NOT NULL AND state IN ('aborted', 'superseded', 'complete', 'clean')
           AND NOT EXISTS (SELECT FROM audit_holding AS held WHERE key_id = identity_id AND kind IN ('share', 'parked')
                              AND is_old
                              AND held.gid = CASE WHEN completed_at IS NULL THEN new_gid ELSE attempt.gid END)
           AND (state <> 'clean' OR EXISTS (
                    SELECT FROM keys_receipt WHERE subject = rid AND kind = 'DELETED' AND position(%s IN encoded) = 0))
         UNION SELECT key_id, held.gid FROM audit_holding AS held JOIN reshare_reshare AS attempt
                   ON (identity_id, attempt.gid, state) = (key_id, held.gid, 'clean')
                WHERE held.ended_at IS NULL AND kind = 'share'
         UNION SELECT key_id, gid FROM audit_holding WHERE kind = 'restored'
         UNION SELECT identity_id, gid FROM reshare_reshare WHERE completed_at IS NOT NULL AND unsigned <> '[]'
         UNION SELECT identity_id, gid FROM reshare_sharingorder WHERE about -> 'unsigned' <> '[]'
         UNION SELECT key_id, origin FROM audit_holding WHERE origin IN (
                   SELECT gid FROM keys_receipt WHERE kind IN ('DELETED', 'FAILED') AND position(%s IN encoded) > 0)
    """
    return fetch(query, [b"\xa7exports\x00", b"\xa9key_found\xc2"])


class RoomEntries(NamedTuple):
    """The parts of a party's ledger that belong into an attempt's room."""

    declarations: list[bytes]  # about the attempt's generation, except the following
    destructions: list[bytes]  # of the new shares of other attempts
    earlier_origins: list[bytes]  # the generations with holdings that stem from before the attempt


def entries_for_room(row: Reshare) -> RoomEntries:
    """Return what an attempt's room must have. Each exchange of receipts asks, so this takes one statement."""
    query = """
        SELECT CASE WHEN kind = 'parked' AND ended_at IS NOT NULL AND gid IS DISTINCT FROM %s THEN 'destructions'
                    ELSE 'declarations' END, declaration
          FROM audit_holding WHERE origin = %s AND key_id = %s AND declaration IS NOT NULL
         UNION
        SELECT 'earlier_origins', origin FROM audit_holding WHERE key_id = %s AND ended_at IS NULL AND is_old
           AND (origin <> %s OR (kind = 'parked' AND gid IS DISTINCT FROM %s))
           AND NOT EXISTS (SELECT FROM keys_keyshare WHERE identity_id = key_id AND keys_keyshare.gid = origin
                                                       AND created_at > %s)
         ORDER BY 2
    """
    given = [row.new_gid, row.gid, row.identity_id, row.identity_id, row.gid, row.new_gid, row.created_at]
    found = RoomEntries([], [], [])
    for field, value in fetch(query, given):
        getattr(found, field).append(value)
    return found


def keys_that_know(gid: bytes) -> set[UUID]:
    """Return the keys that have a holding, an attempt or a share of this generation."""
    query = """
        SELECT key_id FROM audit_holding WHERE origin = %s
         UNION SELECT identity_id FROM reshare_reshare WHERE gid = %s
         UNION SELECT identity_id FROM keys_keyshare WHERE gid = %s
    """
    return {key_id for (key_id,) in fetch(query, [gid] * 3)}


def retired_among(key_ids: Collection[UUID]) -> list[UUID]:
    """Return the keys that only joined attempts which have ended and left nothing, the oldest first."""
    query = """
        SELECT id FROM keys_partyidentity AS party WHERE id = ANY(%s)
           AND EXISTS (SELECT FROM reshare_reshare WHERE identity_id = party.id AND state = 'aborted')
           AND NOT EXISTS (SELECT FROM reshare_reshare WHERE identity_id = party.id AND ended_at IS NULL)
           AND NOT EXISTS (SELECT FROM audit_holding WHERE key_id = party.id AND ended_at IS NULL)
           AND NOT EXISTS (
                   SELECT FROM keys_keyshare AS share WHERE identity_id = party.id AND (state <> 'discarded' OR EXISTS (
                       SELECT FROM reshare_reshare AS attempt JOIN audit_holding AS held ON origin = attempt.gid
                        WHERE new_share_id = share.id AND held.gid = share.gid AND held.ended_at IS NULL)))
         ORDER BY created_at, id
    """
    return [key_id for (key_id,) in fetch(query, [list(key_ids)])]


def settled_attempts(gid: bytes) -> list[tuple[bytes, bytes]]:
    """Return the `rid` and description of each aborted attempt that has ended for every holder on this vertex.

    A vertex that holds no share of the generation needs no row of an attempt.
    """
    query = """
        SELECT subject, preimage FROM keys_statement AS known
         WHERE subject IN (SELECT subject FROM keys_receipt WHERE gid = %s AND kind = 'ABORTED')
           AND NOT EXISTS (SELECT FROM reshare_reshare WHERE rid = subject
                              AND (state <> 'aborted' OR ended_at IS NULL OR digest IS DISTINCT FROM known.digest))
           AND NOT EXISTS (SELECT FROM keys_keyshare AS share WHERE gid = %s AND NOT EXISTS (
                               SELECT FROM reshare_reshare WHERE rid = subject AND identity_id = share.identity_id))
    """
    return fetch(query, [gid, gid])


# --- automatic backups ----------------------------------------------------------------------------------------------


def backup_approval(backup_key: str, directory: str) -> BackupApproval | None:
    """Return the approval if it is about this key and this directory."""
    return next(iter(select(BackupApproval, "backup_key = %s AND directory = %s", [backup_key, directory])), None)


def signing_identities(key_ids: Collection[UUID]) -> list[PartyIdentity]:
    """Return the identities of these keys, except the destroyed ones."""
    return select(PartyIdentity, "id = ANY(%s) AND data_key IS NOT NULL", [list(key_ids)])


def successors_of(key_ids: Collection[UUID]) -> set[UUID]:
    """Return the `Key`s as which this vertex has gone on after the parties of these have left."""
    query = """
        SELECT share.identity_id FROM reshare_reshare AS attempt JOIN keys_keyshare AS share ON share.gid = new_gid
         WHERE attempt.identity_id = ANY(%s) AND new_share_id IS NULL AND completed_at IS NOT NULL
    """
    return {key_id for (key_id,) in fetch(query, [list(key_ids)])}


def activated_shares(key_ids: Collection[UUID]) -> list[KeyShare]:
    """Return all shares of these keys that have ever been active."""
    condition = "identity_id = ANY(%s) AND activated_at IS NOT NULL"
    return select(KeyShare, condition, [list(key_ids)], without="sealed_share")


def lock_share(share_id: UUID) -> KeyShare:
    """Return a share, whose state then can't change until the commit."""
    return select(KeyShare, "id = %s FOR NO KEY UPDATE", [share_id])[0]


def standing_files(key_ids: Collection[UUID]) -> list[Holding]:
    """Return the automatic backups that may exist in these keys' ledgers."""
    return select(Holding, "key_id = ANY(%s) AND ended_at IS NULL AND kind = 'automatic'", [list(key_ids)])


def holdings_of_generations(gids: Collection[bytes]) -> list[Holding]:
    """Return the rows about these generations' own shares and copies in all ledgers, also the ended ones."""
    return select(Holding, "origin = ANY(%s::bytea[]) AND gid = origin", [list(gids)])


def parties_of_generations(gids: Collection[bytes]) -> list[tuple[UUID, bytes, int, bytes, bool]]:
    """Return the key, `gid`, threshold and each party of these generations, and whether the generation is old.

    A party comes twice if the key has both a share and the holdings of an old generation. The old one comes last.
    """
    query = """
        SELECT identity_id, gid, threshold::int, decode(party, 'hex'), false AS is_old
          FROM keys_keyshare, jsonb_array_elements_text(parties) AS party WHERE gid = ANY(%s::bytea[])
         UNION ALL SELECT key_id, gid, threshold, party, true FROM audit_holding
                    WHERE origin = ANY(%s::bytea[]) AND kind = 'share' AND is_old
         ORDER BY is_old
    """
    return fetch(query, [list(gids)] * 2)
