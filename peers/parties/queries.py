"""The SQL by which this vertex learns which peers hold the parties of its keys."""

from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from vertex.postgres.rows import execute, execute_later, fetch

# A share counts when it is stored and again when it becomes active. An open or recent reshare counts too, because a
# leaving party gets no new share. The delays let other vertices store their shares, and earlier transactions commit.
_CHANGES = """
    (SELECT coalesce(activated_at, quarantined_at) AS at, id, chain_code, parties FROM keys_keyshare
      WHERE (coalesce(activated_at, quarantined_at), id) > ({after})
        AND coalesce(activated_at, quarantined_at) < now() - interval '2 seconds' ORDER BY 1, 2 LIMIT {limit})
    UNION ALL
    (SELECT began_at + interval '10 seconds', reshare.id, chain_code, old_parties || new_parties
       FROM reshare_reshare AS reshare JOIN keys_keyshare AS share ON share.id = coalesce(old_share_id, new_share_id)
      WHERE (reshare.state IN ('running', 'voting', 'committed')
             OR role = 'departing' AND moved_id IS NULL AND reshare.created_at > now() - interval '1 hour')
        AND (began_at + interval '10 seconds', reshare.id) > ({after})
        AND began_at + interval '10 seconds' < now() - interval '2 seconds' ORDER BY 1, 2 LIMIT {limit})
    UNION ALL
    (SELECT at, change.id, chain_code, parties FROM peers_callerschange AS change
       JOIN keys_keyshare AS share ON share.id = share_id
      WHERE (at, change.id) > ({after}) AND at < now() - interval '2 seconds' ORDER BY 1, 2 LIMIT {limit})
"""
# A cursor from the future, after the clock was set back, would hide all changes until then.
_CURSOR = """CASE WHEN named_until <= now() THEN named_until ELSE '-infinity' END,
             coalesce(named_share, '00000000-0000-0000-0000-000000000000')"""
_STORE_PARTY = """
    INSERT INTO peers_peerparty AS held (party, peer_id) SELECT %s, id FROM peers_peer
     WHERE id = %s AND identity_key = %s AND NOT EXISTS (SELECT FROM keys_partyidentity WHERE public = %s) FOR SHARE
    ON CONFLICT (party) DO UPDATE SET peer_id = excluded.peer_id, former_peer_id = NULL
     WHERE coalesce(held.peer_id, held.former_peer_id) = excluded.peer_id
"""
_MOVING = "SELECT FROM reshare_reshare JOIN peers_plannedkey USING (moved_id) WHERE state IN ('waiting', 'running')"
_FIRST_CHANGES = _CHANGES.format(after=_CURSOR, limit=1)
_MAY_ASK = (
    "peer.id = peer_id AND suspended_at IS NULL AND letterbox IS NOT NULL AND (ask_at IS NULL OR ask_at <= now())"
)
# A query that has a row if `date_callers_changes` or `take_peers_to_ask` has work.
PARTY_QUESTIONS = f"""
    SELECT FROM peers_callerschange WHERE at IS NULL AND EXISTS (SELECT FROM peers_peer) UNION ALL
    SELECT FROM peers_activity, peers_peer AS peer WHERE {_MAY_ASK} AND EXISTS ({_FIRST_CHANGES})
"""  # noqa: S608 - all parts are constants


class PartyChange(NamedTuple):
    """A new share, a reshare or a change of callers, with the parties (hex) that it names."""

    at: datetime
    id: UUID
    chain_code: bytes | None
    parties: list[str]


def date_callers_changes() -> None:
    """Give the committed changes of callers their time, and delete the earlier ones of the same shares."""
    query = """
        WITH dated AS (UPDATE peers_callerschange SET at = now() WHERE id = ANY(ARRAY(
            SELECT id FROM peers_callerschange WHERE at IS NULL LIMIT 5000 FOR UPDATE SKIP LOCKED)) RETURNING share_id)
        DELETE FROM peers_callerschange WHERE at < now() AND share_id = ANY(ARRAY(SELECT share_id FROM dated))
    """
    execute(query)


def take_peers_to_ask() -> list[str]:
    """Return the peers that have not answered about some change and may be asked now. Delay their next question.

    The pause grows with the time for which the peer has been silent, and up to a minute with the age of a question that
    it has not answered, because it may be overloaded. While the protocols of a plan's move run, changes gather for 30
    seconds, so that one letter covers many keys. The plan has named their holders already.
    """
    query = f"""
        UPDATE peers_activity SET ask_at = now() + least(interval '10 minutes', greatest(
                   interval '3 seconds', (now() - coalesce(last_contact, peer.created_at)) / 10,
                   (SELECT least(interval '1 minute', (now() - greatest(min(at), peer.created_at)) / 4)
                      FROM ({_FIRST_CHANGES}) AS change HAVING ask_at IS NOT NULL)))
          FROM peers_peer AS peer WHERE {_MAY_ASK}
           AND EXISTS (SELECT FROM ({_FIRST_CHANGES}) AS change
                        WHERE change.at < now() - interval '30 seconds' OR NOT EXISTS ({_MOVING}))
        RETURNING name
    """  # noqa: S608 - all parts are constants
    return [name for (name,) in fetch(query)]


def changes_for(peer: str, *, limit: int) -> list[PartyChange]:
    """Return the oldest changes about which a peer has not answered."""
    query = f"""
        SELECT changed.* FROM peers_activity JOIN peers_peer AS peer ON peer.id = peer_id,
               LATERAL ({_CHANGES.format(after=_CURSOR, limit=int(limit))}) AS changed
         WHERE name = %s ORDER BY 1, 2 LIMIT {int(limit)}
    """  # noqa: S608 - all parts are constants or numbers
    return [PartyChange(*row) for row in fetch(query, [peer])]


def advance_cursor(peer: str, at: datetime, change_id: UUID) -> None:
    """Record that a peer has answered about all changes up to this one, and may be asked again."""
    query = f"""
        UPDATE peers_activity SET named_until = %s, named_share = %s, ask_at = NULL
         WHERE peer_id = (SELECT id FROM peers_peer WHERE name = %s) AND ({_CURSOR}) < (%s, %s) AND %s <= now()
    """  # noqa: S608 - all parts are constants
    execute(query, [at, change_id, peer, at, change_id, at])


def unnamed_among(parties: list[bytes]) -> set[bytes]:
    """Return those parties that belong neither to a peer nor to this vertex."""
    query = """
        SELECT given FROM unnest(%s::bytea[]) AS given
         WHERE NOT EXISTS (SELECT FROM peers_peerparty WHERE party = given AND peer_id IS NOT NULL)
           AND NOT EXISTS (SELECT FROM keys_partyidentity WHERE public = given)
    """
    return {party for (party,) in fetch(query, [parties])} if parties else set()


def store_party(party: bytes, *, peer_id: UUID, identity_key: str) -> bool:
    """Record that a party belongs to a peer. Return False if it is another vertex's, or the card was replaced."""
    return bool(execute(_STORE_PARTY, [party, peer_id, identity_key, party]))


def store_party_later(party: bytes, *, peer_id: UUID, identity_key: str) -> None:
    """Do `store_party` in the transaction's next round trip."""
    execute_later(_STORE_PARTY, [party, peer_id, identity_key, party])
