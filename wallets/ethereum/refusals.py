"""The error for a payment request that ends before anything is signed."""

from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

_PREFIX = "nothing was signed: "  # releases have stored this text in payments' errors


class NothingSigned(ApiError):
    """The error for a request that got no signature, for this reason."""

    def __init__(self, reason: str, *, err_type: str = "executor_result", code: ErrorCode | None = None) -> None:
        usual = ErrorCode.NOTHING_SIGNED if err_type == "executor_result" else None
        super().__init__(err_type, _PREFIX + reason, code=code or usual)


def reason_in(error: ApiError) -> str:
    """Return a new or stored error's text without the words that are false for a payment with a signed version."""
    return error.message.removeprefix(_PREFIX)
