"""The SQL of the modules directly in `keys`: the clock, a user's key, the emergency stop and changes of rules."""

from collections.abc import Sequence
from datetime import datetime
from uuid import UUID

from psycopg.sql import quote

from keys.models import KeyShare, PartyIdentity
from vertex.postgres.rows import attach, database_time, execute, fetch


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
    key: KeyShare
    for key, identity in fetch(query, [key_id, user_id, scheme], share=KeyShare, identity=PartyIdentity):
        attach(key, identity=identity)
        return key
    return None


def is_stopped() -> bool:
    """Return whether this vertex is stopped."""
    return bool(execute("SELECT FROM keys_stop"))


def has_event_since(actions: Sequence[str], since: datetime) -> bool:
    """Return whether the audit log has an event with one of these actions that is later than `since`."""
    names = ", ".join(map(quote, actions))
    return bool(execute(f"SELECT FROM audit_event WHERE action IN ({names}) AND time > %s LIMIT 1", [since]))
