"""The last check that a call is still allowed, made in the transaction in which the call takes effect.

An API key that its user has rotated stays valid for this check (`ApiKey.replaced_by`).
"""

from keys.accounts import queries
from keys.models import Operation
from keys.safeguards.stopping import check_running
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError


def check_caller(operation: Operation | None) -> None:
    """Raise ApiError if operators have stopped the vertex, or if the API key that made the call is no longer valid."""
    guard_api_key_later(operation)
    check_running()


def guard_api_key_later(operation: Operation | None) -> None:
    """Let the transaction's next statement raise ApiError if the API key that made the call is no longer valid.

    The API key's row stays locked until the commit, so that nobody can revoke the key meanwhile.
    """
    if operation is not None:
        guard_token_later(operation.token)


def guard_token_later(token: str) -> None:
    """Do what `guard_api_key_later` does, for the API key with this public part. Do nothing if `token` is empty."""
    if token:
        queries.lock_valid_token_later(token, if_invalid=revoked_error())


def revoked_error() -> ApiError:
    """Return the error for a call whose API key is no longer valid."""
    text = "the API key that made this request was revoked or has expired"
    return ApiError("access_denied", text, code=ErrorCode.API_KEY_REVOKED)
