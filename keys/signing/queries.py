"""The SQL of the services that create keys and sign."""

from collections.abc import Mapping
from uuid import UUID

from keys.models import ApiUser, KeyShare, Operation, PairState
from vertex.postgres.rows import execute, fetch, insert, select


def lock_pending_call_and_user(operation_id: UUID) -> tuple[Operation, ApiUser] | None:
    """Return a pending call and its user, both locked until the commit. Return None if the call has ended."""
    query = """
        SELECT {call}, {owner} FROM keys_operation AS call JOIN keys_apiuser AS owner ON owner.id = user_id
         WHERE call.id = %s AND (state = 'pending') IS TRUE FOR UPDATE OF call FOR NO KEY UPDATE OF owner
    """
    found = fetch(query, [operation_id], call=Operation, owner=ApiUser)
    return found[0] if found else None


def insert_key_later(share: KeyShare) -> None:
    """Insert a new key together with the transaction's next statement."""
    insert(share)


def lock_share(share_id: UUID) -> KeyShare:
    """Return a share's row without its long columns, locked until the commit."""
    query = "SELECT {share:-sealed_share-parties-erasure} FROM keys_keyshare share WHERE id = %s FOR NO KEY UPDATE"
    share: KeyShare
    [(share,)] = fetch(query, [share_id], share=KeyShare)
    return share


def is_sid_used(share_id: UUID, sid: bytes) -> bool:
    """Return whether a deleted session of this share had this session id (sid)."""
    return bool(execute("SELECT FROM keys_usedsid WHERE share_id = %s AND sid = %s", [share_id, sid]))


def find_pairs(share_id: UUID, peers: list[bytes], *, lock: bool = False) -> list[PairState]:
    """Return the rows of these counterparties without their secrets. With ``lock``, lock them until the commit."""
    condition = "share_id = %s AND peer = ANY(%s)" + " FOR UPDATE" * lock
    return select(PairState, condition, [share_id, peers], without="sealed")


def store_offers(corrected: Mapping[bytes, bool]) -> None:
    """Store whether each party offers the corrected multiplication. An unchanged row is neither written nor locked."""
    query = """
        INSERT INTO keys_partyoffer (party, corrected)
        SELECT * FROM unnest(%s::bytea[], %s::boolean[]) AS given (party, corrected)
         WHERE corrected IS DISTINCT FROM (SELECT corrected FROM keys_partyoffer WHERE party = given.party)
         ORDER BY party ON CONFLICT (party) DO UPDATE SET corrected = excluded.corrected
    """
    execute(query, [list(corrected), list(corrected.values())])
