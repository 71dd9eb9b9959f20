"""The SQL of the modules directly in `keys`: the clock, a user's key, the emergency stop and changes of rules."""

from collections.abc import Iterable, Sequence
from datetime import datetime
from uuid import UUID

from keys.models import KeyShare, PartyIdentity
from keys.validation.key_ids import PublicKey
from vertex.postgres.rows import attach, database_time, execute, execute_later, fetch, fetch_each

# Two endings of a query for a key's shares. The second sorts all generations, so use it only if the first finds none.
NOT_GONE = "AND share.state NOT IN ('erased', 'discarded')"
OR_LAST_GONE = """
    ORDER BY share.state = 'discarded', share.state = 'erased',
             CASE WHEN share.state IN ('erased', 'discarded') THEN share.created_at END DESC
    FETCH FIRST ROW WITH TIES
"""


def now() -> datetime:
    """Return the database's current time, with its time zone. It advances within a transaction too."""
    return database_time()


def key_of_user(*, key_id: UUID, user_id: UUID, scheme: str | None) -> KeyShare | None:
    """Return a user's key with the party's identity, or None. If `scheme` is given, the key must have that scheme."""
    query = """
        SELECT {share}, {identity} FROM keys_keyshare AS share
          JOIN keys_partyidentity AS identity ON identity.id = share.identity_id
         WHERE share.id = %s AND share.user_id = %s AND share.scheme = COALESCE(%s, share.scheme)
    """
    share: KeyShare
    for share, identity in fetch(query, [key_id, user_id, scheme], share=KeyShare, identity=PartyIdentity):
        attach(share, identity=identity)
        return share
    return None


def shares_with(public_keys: Sequence[PublicKey], *, user_id: UUID | None, scheme: str | None) -> list[list[KeyShare]]:
    """Return for each public key its shares that are neither erased nor discarded, with the parties' identities.

    If there are none, return the newest erased share, or else the newest discarded one. `user_id` and `scheme` narrow
    the search if they are given. All public keys take one round trip together, or two in that case.
    """
    query = """
        SELECT {share}, {identity} FROM keys_keyshare AS share
          JOIN keys_partyidentity AS identity ON identity.id = share.identity_id
         WHERE share.public_key = ANY(%s) AND share.scheme = ANY(%s)
           AND share.user_id = COALESCE(%s, share.user_id) AND share.scheme = COALESCE(%s, share.scheme)
    """
    parameters = [[public_key.stored_forms, public_key.schemes, user_id, scheme] for public_key in public_keys]
    found = fetch_each(query + NOT_GONE, parameters, share=KeyShare, identity=PartyIdentity)
    if not all(found):
        found = fetch_each(query + OR_LAST_GONE, parameters, share=KeyShare, identity=PartyIdentity)
    for rows in found:
        for key, identity in rows:
            attach(key, identity=identity)
    return [[key for key, _ in rows] for rows in found]


def is_stopped() -> bool:
    """Return whether this vertex is stopped."""
    return bool(execute("SELECT FROM keys_stop"))


def fail_if_stopped_later() -> None:
    """Let the transaction's next statement or its commit raise DivisionByZero if this vertex is stopped.

    Only an error keeps PostgreSQL from a commit that is in the same packet, and plain SQL has no way to raise one.
    """
    execute_later("SELECT 1 / (count(*) = 0)::int AS is_running FROM keys_stop")


def last_event_with_time() -> tuple[int, bytes, datetime] | None:
    """Return the number, hash and time of the last event, or None if the database has none."""
    return next(iter(fetch("SELECT seq, hash, time FROM audit_event ORDER BY seq DESC LIMIT 1")), None)


def last_event_of(actions: Iterable[str]) -> tuple[int, bytes] | None:
    """Return the number and hash of the last event with one of these actions. Read one index entry for each action."""
    # With `action = kind`, PostgreSQL may walk back through the whole log. Only `event_by_action` has this order.
    query = """
        SELECT last.seq, last.hash FROM unnest(%s::text[]) AS kind, LATERAL (
            SELECT seq, hash FROM audit_event WHERE action BETWEEN kind AND kind ORDER BY action DESC, seq DESC LIMIT 1
        ) AS last ORDER BY last.seq DESC LIMIT 1
    """
    return next(iter(fetch(query, [list(actions)])), None)


def vertex_public_key() -> str | None:
    """Return the public half of this vertex's identity key (PEM), or None before a worker has made it."""
    return next((pem for (pem,) in fetch("SELECT public_pem FROM keys_node")), None)
