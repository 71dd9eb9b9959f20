"""The SQL about peers."""

from collections.abc import Collection, Iterable, Sequence
from datetime import UTC

import msgspec

from keys.erasures.facts import Claim
from vertex.postgres.rows import execute, fetch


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


def store_claims(claims: Iterable[Claim], signer: str) -> None:
    """Store the verified claims of the vertex with these digits. Each replaces only an older one about its share."""
    query = """
        INSERT INTO keys_erasureclaim AS stored (gid, party, signer, at, encoded)
        SELECT DISTINCT ON (1, 2) decode(gid, 'hex'), decode(party, 'hex'), %s::text, at, encoded
          FROM unnest(%s::text[], %s::text[], %s::timestamptz[], %s::text[]) AS given (gid, party, at, encoded)
         ORDER BY 1, 2, 4 DESC
            ON CONFLICT (gid, party, signer) DO UPDATE SET at = excluded.at, encoded = excluded.encoded
         WHERE stored.at < excluded.at
    """
    rows = [(claim.gid, claim.party, claim.at.astimezone(UTC), msgspec.json.encode(claim).decode()) for claim in claims]
    if rows:
        execute(query, [signer, *map(list, zip(*rows, strict=True))])
