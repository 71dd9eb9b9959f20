"""The SQL by which reshares find their holdings."""

from uuid import UUID

from reshare.models import Reshare
from vertex.postgres.rows import fetch


def earlier_origins(row: Reshare) -> list[bytes]:
    """Return the generations with holdings that stem from before an attempt."""
    query = """
        SELECT DISTINCT origin FROM audit_holding WHERE key_id = %s AND ended_at IS NULL AND is_old
           AND (origin <> %s OR (kind = 'parked' AND gid IS DISTINCT FROM %s))
           AND NOT EXISTS (SELECT FROM keys_keyshare WHERE identity_id = key_id AND keys_keyshare.gid = origin
                                                       AND created_at > %s)
    """
    return [origin for (origin,) in fetch(query, [row.identity_id, row.gid, row.new_gid, row.created_at])]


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
