"""The SQL that creates a key."""

from uuid import UUID

from keys.models import ApiUser, KeyShare, Operation
from vertex.postgres.rows import fetch, insert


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
