"""The last check that a call is still allowed, made in the transaction in which the call takes effect."""

from keys.accounts.tokens import VALID
from keys.models import Operation
from keys.stopping import check_running
from vertex.errors import ApiError
from vertex.postgres.rows import execute_later


def check_caller(operation: Operation | None) -> None:
    """Raise ApiError if operators have stopped the vertex, or if the API key that made the call is no longer valid."""
    check_api_key(operation)
    check_running()


def check_api_key(operation: Operation | None) -> None:
    """Let the transaction's next statement raise ApiError if the API key that made the call is no longer valid.

    The API key's row stays locked until the commit, so that nobody can revoke the key meanwhile.
    """
    if operation is None or not operation.token:
        return
    revoked = ApiError("access_denied", "the API key that made this call was revoked, or has expired")
    query = f"SELECT FROM keys_apikey WHERE public_id = %s AND {VALID} FOR NO KEY UPDATE"
    execute_later(query, [operation.token], if_no_row=revoked)
