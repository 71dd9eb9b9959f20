"""The SQL by which letters find their peers."""

from collections.abc import Collection
from datetime import datetime
from uuid import UUID

from peers.models import Peer
from vertex.postgres.rows import execute, fetch


def peers_named(names: Collection[str]) -> list[tuple[Peer, datetime]]:
    """Return those of these peers that get letters, each with the database's time."""
    query = """
        SELECT {peer:-card}, clock_timestamp() FROM peers_peer AS peer
         WHERE name = ANY(%s) AND (suspended_at IS NULL OR receipts_only)
    """
    return fetch(query, [list(names)], peer=Peer)


def peer_of_letterbox(letterbox: str) -> tuple[Peer, datetime | None, datetime] | None:
    """Return the peer that writes to a letterbox, its last contact, and the database's time."""
    query = """
        SELECT {peer:-card}, last_contact, clock_timestamp() FROM peers_peer AS peer
          JOIN peers_activity ON peer_id = peer.id WHERE letterbox = %s
    """
    return next(iter(fetch(query, [letterbox], peer=Peer)), None)


def record_contact(peer_id: UUID) -> None:
    """Record that a valid letter of this peer has just arrived."""
    query = "UPDATE peers_activity SET last_contact = statement_timestamp() WHERE peer_id = %s"
    execute(query, [peer_id])


def letterboxes_of_active_peers() -> list[tuple[str, str | None]]:
    """Return the common address and the secret of the letterbox of each peer that may write."""
    query = """
        SELECT letterbox, letterbox_secret FROM peers_peer
         WHERE letterbox IS NOT NULL AND (suspended_at IS NULL OR receipts_only) ORDER BY letterbox
    """
    return fetch(query)
