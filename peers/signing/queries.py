"""The SQL of signatures through one vertex."""

from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from keys.accounts.queries import IN_FORCE
from keys.models import ApiUser, KeyShare, PartyIdentity
from peers.models import SigningRequest
from vertex.postgres.rows import attach, execute, execute_later, fetch, insert, select, update_statement
from vertex.queries import row_queue

_REQUESTS_LOCK = 0x7369_676E  # the first half of the number of a key's lock
_KEY = """
    SELECT {share:-sealed_share}, {identity}, {owner}%s FROM keys_keyshare AS share
      JOIN keys_partyidentity AS identity ON identity.id = share.identity_id
      JOIN keys_apiuser AS owner ON owner.id = share.user_id WHERE %s
"""
_IS_SILENT = "coalesce(silent_since > coalesce(last_contact, '-infinity'), false)"
_MODELS: dict[str, Any] = {"share": KeyShare, "identity": PartyIdentity, "owner": ApiUser}


def key_with_id(share_id: UUID) -> KeyShare:
    """Return a share with its identity and its user."""
    share: KeyShare
    [(share, identity, user)] = fetch(_KEY % ("", "share.id = %s"), [share_id], **_MODELS)
    attach(share, identity=identity, user=user)
    return share


class InvitedKey(NamedTuple):
    """The share that an invitation names, and the facts that its check needs."""

    share: KeyShare
    knows_party: bool  # whether the initiator's party is known to be this peer's
    open_sessions: int  # of this peer
    is_stopped: bool


def invited_key(party: bytes, gid: bytes, *, peer_id: UUID, peer: str, initiator: bytes) -> InvitedKey | None:
    """Return a party's share of this generation, with its identity and its user."""
    facts = """,
        EXISTS (SELECT FROM peers_peerparty WHERE party = %s AND peer_id = %s),
        (SELECT count(*) FROM keys_protocolsession WHERE kind = 'sign' AND finished_at IS NULL AND peer = %s),
        EXISTS (SELECT FROM keys_stop)
    """
    query = _KEY % (facts, "identity.public = %s AND share.gid = %s")
    for key, identity, user, *found in fetch(query, [initiator, peer_id, peer, party, gid], **_MODELS):
        attach(key, identity=identity, user=user)
        return InvitedKey(key, *found)
    return None


class PeerOfKey(NamedTuple):
    """A peer, and one of a key's parties if it holds any. It `is_down` if it has been silent for long."""

    name: str
    is_suspended: bool
    is_down: bool
    party: bytes | None


def peers_with_parties(parties: list[bytes], *, down_after: float) -> list[PeerOfKey]:
    """Return each peer with those of these parties that it holds. A silence of `down_after` seconds is long.

    Peers whose last signature succeeded come first, and then those whose failure is the oldest.
    """
    query = f"""
        SELECT name, suspended_at IS NOT NULL,
               {_IS_SILENT} AND silent_since <= statement_timestamp() - %s * interval '1 second', party
          FROM peers_peer AS peer
          JOIN peers_activity AS activity ON activity.peer_id = peer.id
          LEFT JOIN peers_peerparty AS held ON held.peer_id = peer.id AND party = ANY(%s::bytea[])
         ORDER BY failed_at NULLS FIRST, name, party
    """  # noqa: S608 - the condition is a constant
    return [PeerOfKey(*row) for row in fetch(query, [down_after, parties])]


def guard_peer_later(name: str, party: bytes, *, if_barred: Exception) -> None:
    """Let the transaction's next statement raise `if_barred` unless this peer is active and holds this party.

    Operators then can't suspend or remove the peer until the commit.
    """
    query = f"""
        SELECT {row_queue("peer.id", shared=True)} FROM peers_peer AS peer JOIN peers_peerparty ON peer_id = peer.id
         WHERE name = %s AND party = %s AND suspended_at IS NULL FOR SHARE OF peer
    """  # noqa: S608 - the queue is a constant
    execute_later(query, [name, party], if_no_row=if_barred)


# --- the initiator's requests ---------------------------------------------------------------------------------------


def lock_requests_later(share_ids: Sequence[UUID]) -> None:
    """Wait until no other transaction changes the requests of these shares' keys. Keep others out until the commit."""
    if len(share_ids) > 1:  # a fixed order of locks
        ordered = "SELECT id FROM keys_keyshare WHERE id = ANY(%s) ORDER BY uuid_hash(identity_id)"
        share_ids = [share_id for (share_id,) in fetch(ordered, [list(share_ids)])]
    query = "SELECT pg_advisory_xact_lock(%s::int, uuid_hash(identity_id)) FROM keys_keyshare WHERE id = %s"
    for share_id in share_ids:
        execute_later(query, [_REQUESTS_LOCK, share_id])


class Load(NamedTuple):
    """The rooms in which a share signs now, how many of them are young, whether a request is due, and its state."""

    rooms: int
    young_rooms: int
    has_due: bool
    now: datetime
    state: str


def load_of(share_id: UUID, *, young: float) -> Load:
    """Return a share's load. A room is young for `young` seconds."""
    query = """
        SELECT count(DISTINCT attempt),
               count(DISTINCT attempt) FILTER (WHERE began_at > statement_timestamp() - %s * interval '1 second'),
               EXISTS (SELECT FROM peers_signingrequest WHERE share_id = %s AND due_at <= statement_timestamp()),
               statement_timestamp(), (SELECT state FROM keys_keyshare WHERE id = %s)
          FROM peers_signingrequest WHERE share_id = %s AND due_at IS NULL
    """
    return Load(*fetch(query, [young, share_id, share_id, share_id])[0])


def due_requests(share_id: UUID, *, limit: int) -> list[SigningRequest]:
    """Return a share's oldest requests that are due."""
    condition = "share_id = %s AND due_at <= statement_timestamp() ORDER BY created_at, operation_id LIMIT %s"
    return select(SigningRequest, condition, [share_id, limit])


def idle_requests(share_id: UUID, *, ending_by: datetime | None = None) -> list[SigningRequest]:
    """Return a share's requests that no session has. With `ending_by`, only the cancelled and the overdue ones."""
    ends = "(deadline <= COALESCE(%s, deadline) OR history->>'cancelled_by' <> '')"
    return select(SigningRequest, f"share_id = %s AND due_at IS NOT NULL AND {ends}", [share_id, ending_by])


def requests_of_generation(gid: bytes) -> list[tuple[UUID, UUID]]:
    """Return share and id of each request about a share of this generation."""
    query = "SELECT share_id, operation_id FROM peers_signingrequest JOIN keys_keyshare ON id = share_id WHERE gid = %s"
    return fetch(query, [gid])


def requests_in(attempt: UUID) -> list[SigningRequest]:
    """Return the requests of an attempt."""
    return select(SigningRequest, "attempt = %s ORDER BY created_at, operation_id", [attempt])


def requests_in_and_beside(attempt: UUID) -> list[tuple[SigningRequest, bool]]:
    """Return each request of an attempt, and whether its share has a request that no session has."""
    query = """
        SELECT {request},
               EXISTS (SELECT FROM peers_signingrequest WHERE share_id = request.share_id AND due_at IS NOT NULL)
          FROM peers_signingrequest AS request WHERE attempt = %s
    """
    return fetch(query, [attempt], request=SigningRequest)


def share_of_attempt(attempt: UUID) -> UUID | None:
    """Return the id of the share that an attempt is about, or None if no request is in this attempt."""
    found = fetch("SELECT share_id FROM peers_signingrequest WHERE attempt = %s LIMIT 1", [attempt])
    return found[0][0] if found else None


def store_request_later(request: SigningRequest, changed: Sequence[str]) -> None:
    """Insert a request, or update these fields of it, together with the transaction's next statement."""
    if request._state.adding:
        insert(request)
    else:
        fields = {name: getattr(request, name) for name in changed}
        execute_later(*update_statement(SigningRequest, "operation_id = %s", [request.pk], fields))


def delete_request_later(operation_id: UUID) -> None:
    """Delete a request together with the transaction's next statement."""
    execute_later("DELETE FROM peers_signingrequest WHERE operation_id = %s", [operation_id])


def mark_with_peers_later(operation_id: UUID) -> None:
    """Mark a stored call as one that the app `peers` ends."""
    execute_later("UPDATE keys_operation SET with_peers = true WHERE id = %s", [operation_id])


def shares_with_due_requests(*, limit: int) -> list[UUID]:
    """Return the ids of some shares that have a due request, or that have requests and don't sign."""
    query = """
        SELECT share_id FROM peers_signingrequest WHERE due_at <= statement_timestamp()
            OR (SELECT state FROM keys_keyshare WHERE id = share_id) NOT IN ('active', 'retiring')
         GROUP BY share_id ORDER BY random() LIMIT %s
    """
    return [share_id for (share_id,) in fetch(query, [limit])]


def requests_with_revoked_tokens() -> list[tuple[UUID, UUID]]:
    """Return share and id of each request outside a session whose API key is no longer in force."""
    query = f"""
        SELECT share_id, operation_id FROM peers_signingrequest WHERE due_at IS NOT NULL AND item->>'token' <> ''
           AND NOT EXISTS (SELECT FROM keys_apikey WHERE public_id = item->>'token' AND {IN_FORCE})
    """  # noqa: S608 - a constant
    return fetch(query)


def requests_with_ended_decisions(*, rejected: bool) -> list[tuple[UUID, UUID]]:
    """Return share and id of each request whose decision at this vertex was `rejected`, or has ended otherwise."""
    query = """
        SELECT share_id, operation_id FROM peers_signingrequest LEFT JOIN audit_decision ON id = decision
         WHERE decision IS NOT NULL AND state IS DISTINCT FROM 'proposed'
           AND (state IS NOT DISTINCT FROM 'rejected') = %s
    """
    return fetch(query, [rejected])


def requests_that_await(peer: str, decisions: Collection[UUID] | None = None) -> list[tuple[UUID, UUID]]:
    """Return share and id of each request that waits for one of these decisions of a peer, or for any of them."""
    query = """
        SELECT share_id, operation_id FROM peers_signingrequest
         WHERE history->'decisions'->>%s::text IS NOT NULL AND (%s OR history->'decisions'->>%s::text = ANY(%s::text[]))
    """
    return fetch(query, [peer, decisions is None, peer, list(map(str, decisions or ()))])


def still_awaited(peer: str | None, decisions: Collection[UUID]) -> set[UUID]:
    """Return those decisions of a peer, or with None of this vertex, for which a request waits."""
    query = """
        SELECT DISTINCT awaited FROM peers_signingrequest,
               LATERAL (SELECT CASE WHEN %s THEN decision ELSE (history->'decisions'->>%s::text)::uuid END)
                    AS found (awaited)
         WHERE awaited = ANY(%s)
    """
    return {decision for (decision,) in fetch(query, [peer is None, peer or "", list(decisions)])}


def requests_with_ids(ids: Collection[UUID]) -> list[SigningRequest]:
    """Return those of these requests that are still open."""
    return select(SigningRequest, "operation_id = ANY(%s)", [list(ids)])


def requests_of_call(operation_id: UUID) -> list[tuple[UUID, UUID]]:
    """Return share and id of each open request of a call or batch."""
    query = """
        SELECT share_id, operation_id FROM peers_signingrequest
         WHERE operation_id = ANY(ARRAY(SELECT id FROM keys_operation WHERE parent_id = %s) || %s::uuid)
    """
    return fetch(query, [operation_id, operation_id])


# --- the invited vertex ---------------------------------------------------------------------------------------------


def take_due_notices(*, longest_pause: int) -> list[tuple[str, str, UUID]]:
    """Return peer, relay and id of each awaited decision that has ended and is due for a letter. Delay its next one."""
    query = """
        UPDATE peers_awaiteddecision AS awaited SET notices = least(notices + 1, 30),
               notice_at = statement_timestamp() + least(%s, 2 ^ (notices + 1)) * interval '1 second'
          FROM peers_peer AS peer WHERE peer.id = peer_id AND notice_at <= statement_timestamp()
           AND NOT EXISTS (SELECT FROM audit_decision WHERE id = awaited.decision AND state = 'proposed')
        RETURNING name, relay, decision
    """
    return fetch(query, [longest_pause])


def await_decision(decision: UUID, *, peer_id: UUID, relay: str, until: datetime) -> None:
    """Record that a peer waits for a decision until this time, or until a later one that is recorded already."""
    query = """
        INSERT INTO peers_awaiteddecision AS awaited (decision, peer_id, relay, until, notices, notice_at)
        VALUES (%s, %s, %s, %s, 0, statement_timestamp())
        ON CONFLICT (decision) DO UPDATE SET relay = excluded.relay, until = greatest(awaited.until, excluded.until)
    """
    execute(query, [decision, peer_id, relay, until])


# --- counts ---------------------------------------------------------------------------------------------------------

_OF_PEER = "peer_id = (SELECT id FROM peers_peer WHERE name = %s)"


def count_invited_later(name: str, *, done: int = 0, refused: int = 0, failed: int = 0, silent: int = 0) -> None:
    """Count requests for which this vertex has invited a peer. Unless one is done, the peer is now chosen last.

    `silent` is the number of questions that the peer has left unanswered.
    """
    query = f"""
        UPDATE peers_activity SET invited_done = invited_done + %s::int, invited_refused = invited_refused + %s::int,
               invited_failed = invited_failed + %s::int, failed_at = CASE WHEN NOT %s THEN clock_timestamp() END,
               last_contact = CASE WHEN %s THEN clock_timestamp() ELSE last_contact END,
               silent_since = CASE WHEN %s AND NOT {_IS_SILENT} THEN statement_timestamp() ELSE silent_since END
         WHERE {_OF_PEER}
    """  # noqa: S608 - the condition is a constant
    execute_later(query, [done, refused, failed, done > 0, done > 0, silent > 0, name])


def count_asked_later(name: str, *, done: int = 0, refused: int = 0, failed: int = 0) -> None:
    """Count requests that a peer has made here. If one is done, the peer has finished a session."""
    query = f"""
        UPDATE peers_activity SET asked_done = asked_done + %s::int, asked_refused = asked_refused + %s::int,
               asked_failed = asked_failed + %s::int, unfinished = greatest(0, unfinished - %s::int)
         WHERE {_OF_PEER}
    """  # noqa: S608 - the condition is a constant
    execute_later(query, [done, refused, failed, int(done > 0), name])


def count_unfinished(name: str, *, most: int) -> int:
    """Count a session that a peer has begun and not finished. Return the peer's new count, at most `most`."""
    query = f"""
        UPDATE peers_activity SET unfinished = least(%s, unfinished + 1), unfinished_at = statement_timestamp()
         WHERE {_OF_PEER} RETURNING unfinished
    """  # noqa: S608 - the condition is a constant
    return next((count for (count,) in fetch(query, [most, name])), 0)


def shares_with_requests(key_id: UUID) -> set[UUID]:
    """Return the shares of a key for which signing requests wait."""
    query = """
        SELECT share_id FROM peers_signingrequest JOIN keys_keyshare AS share ON share.id = share_id
         WHERE identity_id = %s
    """
    return {share_id for (share_id,) in fetch(query, [key_id])}
