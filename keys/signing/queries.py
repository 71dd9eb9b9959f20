"""The SQL of a signature's checkpoints."""

from uuid import UUID

from keys.models import KeyShare, PairState
from vertex.postgres.rows import execute, fetch, select


def lock_share(share_id: UUID) -> KeyShare:
    """Return a share's row without its long columns, locked until the commit."""
    query = "SELECT {share:-sealed_share-parties-erasure} FROM keys_keyshare share WHERE id = %s FOR NO KEY UPDATE"
    share: KeyShare
    [(share,)] = fetch(query, [share_id], share=KeyShare)
    return share


def is_sid_used(share_id: UUID, sid: bytes) -> bool:
    """Return whether a deleted session of this share had this session id (sid)."""
    return bool(execute("SELECT FROM keys_usedsid WHERE share_id = %s AND sid = %s", [share_id, sid]))


def is_in_round_and_running(session_id: UUID, round: int) -> bool:
    """Return whether the database has this round of a session, and the vertex is not stopped."""
    query = "SELECT FROM keys_protocolsession WHERE id = %s AND round = %s AND NOT EXISTS (SELECT FROM keys_stop)"
    return bool(execute(query, [session_id, round]))


def find_pairs(share_id: UUID, peers: list[bytes], *, lock: bool = False) -> list[PairState]:
    """Return the rows of these counterparties without their secrets. With ``lock``, lock them until the commit."""
    condition = "share_id = %s AND peer = ANY(%s)"
    if lock:
        condition += " FOR UPDATE"
    return select(PairState, condition, [share_id, peers], without="sealed")
