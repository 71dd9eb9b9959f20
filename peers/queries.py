"""The SQL about peers."""

from collections.abc import Collection, Sequence
from uuid import UUID

from peers.models import FormerCard
from vertex.postgres.rows import fetch, select

_HOLDERS = """
    SELECT held.party, peer.name FROM peers_peerparty AS held JOIN peers_peer AS peer ON peer.id = held.peer_id
     WHERE held.party = ANY(%s::bytea[])
    UNION ALL SELECT public, NULL FROM keys_partyidentity WHERE public = ANY(%s::bytea[])
"""


def holders_of(parties: Collection[bytes]) -> list[tuple[bytes, str | None]]:
    """Return each party of a peer with the peer's name, and then each party of this vertex with None."""
    return fetch(_HOLDERS, [list(parties)] * 2)


def former_cards() -> list[FormerCard]:
    """Return the cards that operators have replaced or removed, in that order."""
    return select(FormerCard, "true ORDER BY ended_at", [])


def identity_keys() -> list[tuple[str, str]]:
    """Return the identity key and the name of each peer."""
    return fetch("SELECT identity_key, name FROM peers_peer")


def names_of(parties: Collection[bytes]) -> list[tuple[bytes, str | None]]:
    """Return each party of a removed peer with its name, and then the rows of `holders_of`."""
    query = f"""
        SELECT party, name FROM (
            SELECT party, name, 0 AS place FROM peers_removedparty JOIN peers_removedpeer ON id = peer_id
             WHERE party = ANY(%s::bytea[])
            UNION ALL SELECT *, 1 FROM ({_HOLDERS}) AS holders) AS named ORDER BY place
    """  # noqa: S608 - all parts are constants
    return fetch(query, [list(parties)] * 3)


def shares_with_parties(parties: Collection[bytes]) -> list[tuple[UUID, UUID, bytes]]:
    """Return the current and pending shares whose quorum has one of these parties, the newest first.

    Each row has the share's id, its key's id and the party. No index finds shares by their parties, so this reads all.
    """
    query = """
        SELECT share.id, identity_id, given FROM keys_keyshare AS share, jsonb_array_elements_text(parties) AS listed
          JOIN unnest(%s::bytea[]) AS given ON encode(given, 'hex') = listed
         WHERE state IN ('active', 'retiring', 'quarantined') ORDER BY created_at DESC
    """
    return fetch(query, [list(parties)]) if parties else []


def events_with_parties_of(name: str, *, actions: Sequence[str], limit: int) -> list[int]:
    """Return the numbers of the newest events with these actions that mention a party of a peer.

    An event has the peer's name if it was known then. Otherwise it has only the party, as a keygen id or in hex.
    """
    query = """
        SELECT seq FROM audit_event AS event
         WHERE action = ANY(%s) AND (
               EXISTS (SELECT FROM jsonb_each_text(event.data -> 'party_names') WHERE value = %s)
            OR EXISTS (SELECT FROM regexp_matches(subject || data::text, '(?:vtx1|")([0-9a-f]{64})', 'g') AS found
                         JOIN peers_peerparty AS held ON held.party = decode(found[1], 'hex')
                         JOIN peers_peer AS peer ON peer.id = held.peer_id
                        WHERE peer.name = %s)
            OR EXISTS (SELECT FROM regexp_matches(subject || data::text, '(?:vtx1|")([0-9a-f]{64})', 'g') AS found
                         JOIN peers_removedparty AS held ON held.party = decode(found[1], 'hex')
                         JOIN peers_removedpeer AS peer ON peer.id = held.peer_id
                        WHERE split_part(peer.name, ' ', 1) = %s))
         ORDER BY seq + 0 DESC LIMIT %s
    """  # `+ 0` makes PostgreSQL use the index of actions, instead of reading the whole log backwards
    return [seq for (seq,) in fetch(query, [list(actions), name, name, name, limit])]
