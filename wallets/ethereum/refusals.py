"""The errors of requests for transactions."""

from typing import Any

from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

_PREFIX = "nothing was signed: "  # the stored errors of payments begin with this text
UNMATCHED = "has identical payments: resend the original batch with its ids and fees, or see GET /wallets/payments"


class NothingSigned(ApiError):
    """The error for a request that got no signature, for this reason."""

    def __init__(self, reason: str, *, err_type: str = "executor_result", code: ErrorCode | None = None) -> None:
        usual = ErrorCode.NOTHING_SIGNED if err_type == "executor_result" else None
        super().__init__(err_type, _PREFIX + reason, code=code or usual)


class PaymentError(ApiError):
    """An error with further `facts` for programs, such as the payment's nonce and the `advice`."""

    def __init__(self, err_type: str, text: str, facts: dict[str, Any], cause: ApiError, **more: Any) -> None:
        super().__init__(err_type, text, decision_id=cause.decision_id, peers=cause.peers, **more)
        self.facts = facts

    @property
    def body(self) -> dict[str, Any]:
        return super().body | ({"advice": self.facts["advice"]} if "advice" in self.facts else {})


def key_reused(reason: str) -> ApiError:
    """Return the error for an item that doesn't fit its Idempotency-Key."""
    return ApiError("bad_request_params", f"this Idempotency-Key {reason}", code=ErrorCode.IDEMPOTENCY_KEY_REUSED)


def reason_in(error: ApiError) -> str:
    """Return a new or stored error's text without the words that are false for a payment with a signed version."""
    return error.message.removeprefix(_PREFIX)
