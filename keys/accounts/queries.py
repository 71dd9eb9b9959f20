"""The SQL about API tokens."""

from datetime import datetime, timedelta
from uuid import UUID

from keys.models import ApiKey, ApiUser
from vertex.postgres.rows import execute, execute_later, fetch
from vertex.queries import row_queue

_API_KEYS_LOCK = 0x746F_6B73  # the first half of the number of the lock of a user's API keys
_UNEXPIRED = "(expires_at IS NULL OR expires_at > statement_timestamp())"
# The conditions in SQL under which a token can make a request, and under which its earlier requests go on.
_VALID = f"revoked_at IS NULL AND {_UNEXPIRED}"
IN_FORCE = f"(revoked_at IS NULL OR replaced_by <> '') AND {_UNEXPIRED}"
_TOKEN = f"""
    SELECT {{token}}, {{owner}}, clock_timestamp() FROM keys_apikey AS token
      LEFT JOIN keys_apiuser AS owner ON owner.id = token.user_id
     WHERE public_id = %s AND {_VALID}
"""  # noqa: S608 - both parts are constants


def find_valid_token(public_id: str) -> tuple[ApiKey, ApiUser | None, datetime] | None:
    """Return a token's row, its API user and the database's time. Return None if no valid token has this id."""
    found = fetch(_TOKEN, [public_id], token=ApiKey, owner=ApiUser)
    return found[0] if found else None


def is_in_force(public_id: str) -> bool:
    """Return whether the requests that were made with a token may go on."""
    return bool(execute(f"SELECT FROM keys_apikey WHERE public_id = %s AND {IN_FORCE}", [public_id]))


def record_use(public_id: str, *, every: timedelta) -> None:
    """Record that a token was used now, unless that was done within `every`.

    Skip a locked row. Otherwise all calls with this token would wait for a release, each with a connection.
    """
    query = """
        UPDATE keys_apikey SET last_used_at = statement_timestamp()
         WHERE public_id = (SELECT public_id FROM keys_apikey
                             WHERE public_id = %s AND (last_used_at > statement_timestamp() - %s::interval) IS NOT TRUE
                               FOR NO KEY UPDATE SKIP LOCKED)
    """
    execute(query, [public_id, every])


def lock_valid_token_later(public_id: str, *, if_invalid: Exception) -> None:
    """Lock a token's row with the transaction's next query, which raises ``if_invalid`` unless it is in force."""
    queue = row_queue("public_id", shared=True)
    query = f"SELECT {queue} FROM keys_apikey WHERE public_id = %s AND {IN_FORCE} FOR SHARE"  # noqa: S608
    execute_later(query, [public_id], if_no_row=if_invalid)


def lock_api_keys_of(user_id: UUID) -> None:
    """Wait until no other transaction changes the API keys of this user, and keep others out until the commit.

    The user's row can't be this lock, because the order of locks has API keys before users.
    """
    execute("SELECT pg_advisory_xact_lock(%s::int, uuid_hash(%s::uuid))", [_API_KEYS_LOCK, user_id])
