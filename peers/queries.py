"""The SQL about peers."""

from collections.abc import Collection, Sequence

from vertex.postgres.rows import fetch


def holders_of(parties: Collection[bytes]) -> list[tuple[bytes, str | None]]:
    """Return each party of a peer with the peer's name, and then each party of this vertex with None."""
    query = """
        SELECT held.party, peer.name FROM peers_peerparty AS held JOIN peers_peer AS peer ON peer.id = held.peer_id
         WHERE held.party = ANY(%s::bytea[])
        UNION ALL SELECT public, NULL FROM keys_partyidentity WHERE public = ANY(%s::bytea[])
    """
    return fetch(query, [list(parties)] * 2)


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
                        WHERE peer.name = %s))
         ORDER BY seq + 0 DESC LIMIT %s
    """  # `+ 0` makes PostgreSQL use the index of actions, instead of reading the whole log backwards
    return [seq for (seq,) in fetch(query, [list(actions), name, name, limit])]
